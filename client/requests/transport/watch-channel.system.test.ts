import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { describe, expect, it, onTestFinished } from "vitest";
import type { KvorumOptions } from "../../client-options.ts";
import { Kvorum } from "../../node.ts";
import {
  acknowledgedBytesMin,
  channelProtocol,
  channelWatchesMax,
  encodeFrames,
  FrameReader,
} from "./frames.ts";

const accepted = `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${channelProtocol}\r\n\r\n`;
const progress = '{"type":"progress","token":"t0"}\n';
const put = (token: string, value = "x"): string =>
  `${JSON.stringify({ type: "put", token, key: "a", value, revision: 7, content_type: "text/plain" })}\n`;

/** Each server has its own path, because the process remembers the addresses that have declined a channel. */
let servers = 0;

/** A server that starts every watch with a progress event, on a channel or plainly. */
class ScriptedServer {
  /** The requests for channels. */
  readonly upgrades: string[] = [];
  /** The plain requests. */
  readonly plain: string[] = [];
  /** The first line of each frame. */
  readonly frames: string[] = [];
  readonly channels: Socket[] = [];
  /** The channels on which the server has stopped responding. */
  readonly hung = new Set<Socket>();
  onUpgrade: (socket: Socket) => unknown = (socket) => socket.write(accepted);
  url = "";

  async listen(): Promise<this> {
    const server = createServer((socket) => {
      onTestFinished(() => void socket.destroy());
      socket.on("error", () => {}).once("data", (request) => this.#serve(socket, String(request)));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/proxy${servers++}`;
    return this;
  }

  send(head: string, body: string, socket = this.channels[0]): void {
    socket?.write(encodeFrames([{ head, body }]));
  }

  #serve(socket: Socket, request: string): void {
    if (!request.includes("upgrade")) {
      this.plain.push(request);
      socket.write(`HTTP/1.1 200 OK\r\n\r\n${progress}`);
      return;
    }
    this.upgrades.push(request);
    this.channels.push(socket);
    const reader = new FrameReader();
    socket.on("data", (chunk: Buffer) => reader.push(chunk, (head) => this.#onFrame(socket, head)));
    this.onUpgrade(socket);
  }

  #onFrame(socket: Socket, head: string): void {
    if (this.hung.has(socket)) return;
    this.frames.push(head.replace(/&timeout=.*/s, ""));
    const [id, word] = head.split(" ");
    if (word === "GET") this.send(`${id} 200\r\n`, progress, socket);
  }
}

/** Opens watches together, and returns after each is ready. */
async function open(count: number, options: KvorumOptions) {
  const kv = new Kvorum(options);
  const watches = Array.from({ length: count }, () => kv.watch({ prefix: "a" })[Symbol.asyncIterator]());
  onTestFinished(async () => void (await Promise.all(watches.map((watch) => watch.return?.()))));
  for (const { value } of await Promise.all(watches.map((watch) => watch.next())))
    expect(value).toMatchObject({ type: "ready" });
  return watches;
}

it("watches fill one channel after another, and a closed one makes room", async () => {
  const server = await new ScriptedServer().listen();
  const options = { url: server.url, token: "t" };
  const [first] = await open(2 * channelWatchesMax, options);
  await first?.return?.();
  await open(1, options);
  expect([server.upgrades.length, server.plain]).toEqual([2, []]);
  expect(server.upgrades[0]).toMatch(/^GET \/proxy\d+\/v1\/watch HTTP.*\r\nauthorization: Bearer t\r\n/s);
  expect(server.frames.slice(-2)).toEqual(["0 cancel", `${channelWatchesMax} GET /v1/watch?prefix=a`]);
});

it("watches with different tokens share no channel", async () => {
  const server = await new ScriptedServer().listen();
  for (const token of ["one", "two"]) await open(1, { url: server.url, token });
  expect(server.upgrades.map((request) => /Bearer (\w+)/.exec(request)?.[1])).toEqual(["one", "two"]);
});

it("without batching, each watch has its own connection", async () => {
  const server = await new ScriptedServer().listen();
  await open(2, { url: server.url, batching: false });
  expect([server.upgrades.length, server.plain.length]).toEqual([0, 2]);
});

it("R41: a watch acknowledges only what its consumer has read, and does not hold up another", async () => {
  const server = await new ScriptedServer().listen();
  const [slow, fast] = await open(2, { url: server.url });
  const event = put("t1", "x".repeat(acknowledgedBytesMin));
  for (let n = 0; n < 8; n++) server.send("0", event);
  server.send("1", event);
  await fast?.next();
  await slow?.next();
  const bytes = progress.length + event.length;
  await expect.poll(() => server.frames.slice(2)).toEqual([`1 read ${bytes}`, `0 read ${bytes}`]);
});

it("R27: after a channel is lost, each watch delivers what it has received, and resumes after it", async () => {
  const server = await new ScriptedServer().listen();
  const [first, second] = await open(2, { url: server.url });
  server.send("0", put("t1"));
  server.channels[0]?.end();
  expect((await first?.next())?.value).toMatchObject({ type: "put", token: "t1" });
  for (const watch of [first, second]) void watch?.next();
  await expect.poll(() => server.frames.length).toBe(4);
  expect(
    server.frames
      .map((frame) => frame.split("from=")[1])
      .slice(2)
      .sort(),
  ).toEqual(["t0", "t1"]);
  expect(server.upgrades.length).toBe(2);
});

it("an error ends one watch, and leaves the channel to the others", async () => {
  const server = await new ScriptedServer().listen();
  const [ended, other] = await open(2, { url: server.url });
  server.send("0 end", '{"type":"problem","token":"t0","code":"forbidden","status":403}\n');
  server.send("1", put("t1"));
  await expect(ended?.next()).rejects.toMatchObject({ code: "forbidden" });
  expect((await other?.next())?.value).toMatchObject({ type: "put" });
});

it("a watch that gets no response on a channel is repeated on a new one", async () => {
  const server = await new ScriptedServer().listen();
  await open(1, { url: server.url });
  for (const socket of server.channels) server.hung.add(socket);
  await open(1, { url: server.url, timeout: "3s" });
  expect([server.upgrades.length, server.plain.length]).toEqual([2, 0]);
});

describe("watches are sent plainly", () => {
  const respond = (status: number) => (socket: Socket) =>
    socket.write(`HTTP/1.1 ${status} No\r\nContent-Length: 0\r\n\r\n`);

  it.each<[string, ScriptedServer["onUpgrade"], number]>([
    ["for a while, if a proxy rejects the upgrade", respond(400), 1],
    ["for a while, if it switches to another protocol", respond(101), 1],
    ["for a while, if a proxy never responds to it", () => {}, 1],
    ["only once, if the node is starting", respond(503), 2],
    ["only once, if the connection breaks", (socket) => socket.destroy(), 2],
  ])("%s", async (_, onUpgrade, upgrades) => {
    const server = await new ScriptedServer().listen();
    server.onUpgrade = onUpgrade;
    await open(3, { url: server.url, retry: false });
    await open(1, { url: server.url, retry: false });
    expect([server.upgrades.length, server.plain.length]).toEqual([upgrades, 4]);
  });
});
