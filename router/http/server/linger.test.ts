import { once } from "node:events";
import { createServer, type Server } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { afterEach, beforeEach, expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { isBodyPending, respondAndLinger } from "./linger.ts";

const clock = new VirtualClock();
let server: Server;
let wasPending: boolean[];

beforeEach(async () => {
  wasPending = [];
  server = createServer((request, response) => {
    wasPending.push(isBodyPending(request));
    response.writeHead(413, { "Content-Length": 9, Connection: "close" });
    respondAndLinger(request, response, "too large", clock);
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
});

afterEach(() => {
  server.closeAllConnections();
  server.close();
});

/** Writes the whole body before it reads anything. */
function putAll(bytes: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
    const head = `PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: ${bytes}\r\nConnection: close\r\n\r\n`;
    socket.once("error", reject);
    socket.pause();
    socket.write(head);
    socket.write(Buffer.alloc(bytes), () => {
      let text = "";
      socket.setEncoding("utf8").on("data", (part) => {
        text += part;
      });
      socket.once("end", () => resolve(text));
      socket.resume();
    });
  });
}

it("a client that sends a large body before it reads still receives the rejection", async () => {
  for (let i = 0; i < 5; i++) expect(await putAll(8 * 1024 * 1024)).toMatch(/^HTTP\/1\.1 413 .*too large$/s);
  expect(wasPending).toEqual([true, true, true, true, true]);
});

it("no body is awaited where none was announced", async () => {
  const { port } = server.address() as AddressInfo;
  const reply = await fetch(`http://127.0.0.1:${port}/`);
  expect(await reply.text()).toBe("too large");
  expect(wasPending).toEqual([false]);
});

it("a body that never comes is awaited for two seconds", async () => {
  const socket = connect((server.address() as AddressInfo).port, "127.0.0.1");
  socket.resume().write("PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n");
  const [, response] = await once(server, "request");
  clock.advance(1_900);
  expect(response.writableEnded).toBe(false);
  clock.advance(200);
  expect(response.writableEnded).toBe(true);
  await once(socket, "close");
});
