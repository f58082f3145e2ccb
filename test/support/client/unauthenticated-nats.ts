import { connect } from "node:net";

/** Listens to everything and sends rubbish to node 1, without a login; @returns all it got until it was cut off */
export function natsStranger(port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1");
    let got = "";
    socket.setEncoding("latin1").on("data", (data: string) => {
      if (got === "") {
        socket.write('CONNECT {"verbose":false}\r\nSUB > 1\r\nPUB kvorum.dev.1.2 7\r\nrubbish\r\nPING\r\n');
      }
      got += data;
    });
    socket.once("error", reject).once("close", () => resolve(got));
  });
}
