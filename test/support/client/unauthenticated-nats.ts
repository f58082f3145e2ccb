import { connect } from "node:net";

/**
 * Subscribes to everything and publishes junk to node 1, without credentials.
 * @returns all that the server sent before it closed the connection
 */
export function probeWithoutCredentials(port: number): Promise<string> {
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
