import { once } from "node:events";
import https from "node:https";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { expect, it, onTestFinished } from "vitest";
import { Kvorum } from "../../node.ts";
import { Agents } from "./agents.ts";
import { sendRequest } from "./node-http.ts";

const agents = new Agents();

/** A server that passes each request, of one packet, to `respond`. */
async function serve(respond: (socket: Socket, request: string) => void) {
  const sockets: Socket[] = [];
  const server = createServer((socket) => {
    sockets.push(socket.on("error", () => {}));
    socket.on("data", (request) => respond(socket, request.toString("latin1")));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const send = (key: string, signal = new AbortController().signal) =>
    sendRequest(agents.pooled(origin), `${origin}/v1/kv/${key}?`, {
      method: "GET",
      headers: {},
      body: null,
      signal,
    });
  const get = async (key: string, signal?: AbortSignal) =>
    Buffer.from(await (await send(key, signal)).arrayBuffer()).toString();
  return { origin, sockets, send, get };
}

const response = (body: string, fields = "") =>
  `HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\n${fields}Content-Length: ${body.length}\r\n\r\n${body}`;
const keyOf = (request: string) => /kv\/(\w+)/.exec(request)![1]!;
const echo = (socket: Socket, request: string) => socket.write(response(keyOf(request)));

it("a key request is written as one piece, with the address's path and its body's length", async () => {
  const requests: string[] = [];
  const { origin } = await serve((socket, request) => {
    requests.push(request);
    socket.write(response('{"revision":1}'));
  });
  await new Kvorum({ url: `${origin}/kv`, token: "t" }).put("a b", "é");
  expect(requests).toEqual([expect.stringMatching(/^PUT \/kv\/v1\/kv\/a%20b\?timeout=\d+ms HTTP\/1.1\r\n/)]);
  expect(requests[0]).toContain(`\r\nHost: ${origin.slice(7)}\r\n`);
  expect(requests[0]).toMatch(/authorization: Bearer t\r\n.*content-length: 2\r\n.*\r\n\xc3\xa9$/s);
});

it("only a request that leaves the server's fast path closes its connection", async () => {
  const body = '{"items":[],"count":0,"deleted":0,"cursor":null,"revision":1,"results":[]}';
  const closing: string[] = [];
  const { origin } = await serve((socket, request) => {
    if (request.includes("Connection: close")) closing.push(/ ([^?]*)/.exec(request)![1]!);
    socket.write(response(body));
  });
  const kv = new Kvorum({ url: origin, keyspace: "other" });
  await kv.put("a", "b");
  await kv.scan({ prefix: "a" }).toArray();
  await kv.count({ prefix: "a" });
  await kv.deleteRange({ prefix: "a" });
  await kv.admin.getCluster();
  expect(closing).toEqual(["/v1/admin/cluster"]);
});

it("concurrent requests get their own responses, and later ones reuse the connections", async () => {
  const value = (key: string) => key.repeat(40_000);
  const { get, sockets } = await serve((socket, request) => socket.write(response(value(keyOf(request)))));
  const keys = Array.from({ length: 8 }, (_, at) => `k${at}`);
  for (let round = 0; round < 3; round++) {
    expect(await Promise.all(keys.map((key) => get(key)))).toEqual(keys.map(value));
  }
  expect(sockets).toHaveLength(8);
});

it("the idle connections to an address can be closed, and those in use stay open", async () => {
  const { get, send, sockets, origin } = await serve((socket, request) =>
    socket.write(response(keyOf(request)).replace(/slow$/, "")),
  );
  const slow = await send("slow");
  await get("a");
  agents.closeIdle(origin);
  await once(sockets[1]!, "close");
  sockets[0]!.write("slow");
  expect(Buffer.from(await slow.arrayBuffer()).toString()).toBe("slow");
});

it("R24: a request that is aborted while it waits for its connection is never sent", async () => {
  const requests: string[] = [];
  const { get } = await serve((socket, request) => {
    requests.push(keyOf(request));
    echo(socket, request);
  });
  const control = new AbortController();
  const aborted = get("a", control.signal);
  control.abort();
  await expect(aborted).rejects.toMatchObject({ cause: { message: "aborted" } });
  await get("b");
  expect(requests).toEqual(["b"]);
});

it("R24: a write whose reused connection breaks is not sent again", async () => {
  let requests = 0;
  const { origin } = await serve((socket) =>
    ++requests < 5 ? socket.write(response('{"revision":1}')) : socket.resetAndDestroy(),
  );
  const kv = new Kvorum({ url: origin, retry: false });
  for (let n = 0; n < 4; n++) await kv.put("a", 1);
  await expect(kv.put("a", 1)).rejects.toMatchObject({ outcome: "unknown" });
  expect(requests).toBe(5);
});

it("an abort closes the connection, so a late response reaches no other request", async () => {
  const control = new AbortController();
  const { get, sockets } = await serve((socket, request) =>
    keyOf(request) === "slow" ? control.abort() : echo(socket, request),
  );
  await expect(get("slow", control.signal)).rejects.toMatchObject({ cause: { message: "aborted" } });
  sockets[0]!.write(response("slow"));
  expect(await get("b")).toBe("b");
});

it("an abort after the response leaves the connection's next request alone", async () => {
  const control = new AbortController();
  const { get, sockets } = await serve(echo);
  await get("a", control.signal);
  const next = get("b");
  control.abort();
  expect([await next, sockets.length]).toEqual(["b", 1]);
});

it("the parts of a body can be read before its end", async () => {
  const { send, sockets } = await serve((socket) => socket.write(response("ab").slice(0, -1)));
  const reader = (await send("a")).body!.getReader();
  expect((await reader.read()).value).toEqual(Buffer.of(97));
  sockets[0]!.end();
  await expect(reader.read()).rejects.toThrow("terminated");
});

it.each([
  ["no response", (socket: Socket) => socket.end()],
  ["a malformed response", (socket: Socket) => socket.write("-ERR\r\n\r\n")],
])("R24: %s leaves the outcome unknown", async (_, respond) => {
  const { origin } = await serve(respond);
  const put = new Kvorum({ url: origin, retry: false }).put("a", 1);
  await expect(put).rejects.toMatchObject({ code: "unavailable", outcome: "unknown" });
});

it("an error names a TLS handshake that the server has cut short", async () => {
  const { origin } = await serve((socket) => socket.end());
  const kv = new Kvorum({ url: origin.replace("http", "https"), retry: false });
  await expect(kv.get("a")).rejects.toThrow("before secure TLS connection was established");
});

it("a token with a line break inside is never sent", async () => {
  const { origin, sockets } = await serve(echo);
  await expect(new Kvorum({ url: origin, token: "a\r\nb: c", retry: false }).get("a")).rejects.toThrow(
    'Invalid character in header content ["authorization"]',
  );
  expect(sockets).toEqual([]);
});

it("R41: a watch's socket is paused while its events are unread, and resumed when they are read", async () => {
  const bytes = 2 ** 25;
  const { origin, sockets } = await serve((socket) => {
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    socket.end(Buffer.alloc(bytes));
  });
  const { signal } = new AbortController();
  const init = { method: "GET", headers: {}, body: null, signal };
  const stream = await sendRequest(agents.single(origin), `${origin}/v1/watch?prefix=a`, init);
  // An unpaused socket is read in every iteration of the event loop.
  for (let iteration = 0; iteration < 1_000; iteration++) await new Promise(setImmediate);
  expect(sockets[0]!.writableLength).toBeGreaterThan(0);
  const reader = stream.body!.getReader();
  let received = 0;
  for (let part = await reader.read(); part.value; part = await reader.read()) received += part.value.length;
  expect(received).toBe(bytes);
});

it.each([
  ["its own transport", {}],
  ["fetch", { fetch }],
])("the wrong scheme is reported with the URL to try, over %s", async (_, options) => {
  const secure = https.createServer().listen(0, "127.0.0.1");
  onTestFinished(() => void secure.close());
  await once(secure, "listening");
  const address = `127.0.0.1:${(secure.address() as AddressInfo).port}`;
  const open = (url: string) => new Kvorum({ url, retry: false, timeout: "60s", ...options });
  const advice = `if it uses TLS, try https://${address} `;
  await expect(open(`http://${address}`).admin.getCluster()).rejects.toThrow(advice);
  await expect(open(`http://${address}`).put("a", 1)).rejects.toMatchObject({
    message: expect.stringContaining(advice),
    outcome: "unknown",
  });
  const { origin } = await serve((socket) => socket.end(response("cut short").slice(0, -1)));
  await expect(open(origin.replace("http", "https")).get("a")).rejects.toThrow(`not use TLS: try ${origin} `);
  // A server that has begun a response speaks the right protocol.
  await expect(open(origin).get("a")).rejects.toMatchObject({ message: expect.not.stringContaining("TLS") });
});
