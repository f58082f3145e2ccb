import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type RequestListener, setGlobalProxyFromEnv } from "node:http";
import https from "node:https";
import { type AddressInfo, createServer as createTcpServer, type Server, type Socket } from "node:net";
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { Kvorum, type KvorumOptions, op } from "../../node.ts";
import { ClientFixture } from "../../testing/fixture.ts";

afterEach(() => vi.unstubAllGlobals());

async function serve(listener: RequestListener) {
  let connections = 0;
  const server = createServer(listener).on("connection", () => connections++);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    connections: () => connections,
    server,
  };
}

const pem = (name: string) =>
  readFileSync(new URL(`../../../transport/testing/${name}.pem`, import.meta.url));
const progress = '{"type":"progress","token":"t"}\n';
const written: RequestListener = (_request, response) => response.end('{"revision":1}');

it("in Node, calls bypass fetch, and clients that are never closed share one connection", async () => {
  const agents = new Set<string | undefined>();
  const { url, connections } = await serve((request, response) => {
    agents.add(request.headers["user-agent"]);
    written(request, response);
  });
  for (let i = 0; i < 20; i++) await new Kvorum(url).put("a", "é");
  expect([...agents]).toEqual([undefined]);
  expect(connections()).toBe(1);
});

it("a token may end in a line break, as one read from a file does", async () => {
  const { url } = await serve(({ headers }, response) =>
    response.writeHead(200, { "content-type": "text/plain" }).end(headers.authorization),
  );
  expect((await new Kvorum({ url, token: "secret\n", retry: false }).get("a"))?.value).toBe("Bearer secret");
});

it("the user and password of an address are sent, unless there is a token", async () => {
  const { url } = await serve(({ headers }, response) =>
    response.writeHead(200, { "content-type": "text/plain" }).end(headers.authorization),
  );
  const withUser = url.replace("//", "//ada:a%40b@");
  expect((await new Kvorum(withUser).get("a"))?.value).toBe(`Basic ${btoa("ada:a@b")}`);
  expect((await new Kvorum({ url: withUser, token: "t" }).get("a"))?.value).toBe("Bearer t");
});

it("Node's proxy carries calls and watches for as long as it is set", async () => {
  const respond: RequestListener = ({ url }, response) =>
    url?.includes("/watch?") ? response.write(progress) : response.end("{}");
  const [target, proxy] = [await serve(respond), await serve(respond)];
  const kv = new Kvorum({ url: target.url, retry: false });
  const restore = setGlobalProxyFromEnv({ HTTP_PROXY: proxy.url });
  onTestFinished(restore);
  await kv.put("a", 1);
  for await (const event of kv.watch({ prefix: "a" })) if (event.type === "ready") break;
  expect(target.connections()).toBe(0);
  restore();
  await kv.put("a", 1);
  expect(target.connections()).toBe(1);
});

describe("over TLS", () => {
  const own = { ca: pem("authority"), cert: pem("certificate"), key: pem("key") };

  async function listen(server: Server): Promise<string> {
    server.on("connection", (socket) => onTestFinished(() => void socket.destroy()));
    await once(server.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void server.close());
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  it("only clients with equal options share a connection", async () => {
    let connections = 0;
    const server = https.createServer({ ...own, requestCert: true }, written);
    const url = `https://${await listen(server.on("connection", () => connections++))}`;
    const put = (tls?: KvorumOptions["tls"]) => new Kvorum({ url, tls, retry: false }).put("a", 1);
    for (let i = 0; i < 3; i++) await put({ ...own, ca: pem("authority") });
    expect(connections).toBe(1);
    await expect(put()).rejects.toThrow("certificate");
    await expect(put({ ca: [own.ca] })).rejects.toMatchObject({ code: "unavailable" });
    await expect(put({ ...own, servername: "other.test" })).rejects.toThrow("altnames");
    await put({ cert: own.cert, key: own.key, rejectUnauthorized: false });
  });

  it.each([
    [{ tls: { ca: "authority.pem" } }, "tls.ca must be text or bytes in PEM"],
    [{ tls: { cert: own.cert } }, "needs both cert and key"],
    [{ tls: { cert: own.cert, key: own.cert } }, "tls cannot be used"],
    [{ tls: { caFile: "authority.pem" } }, "caFile"],
    [{ tls: own, fetch }, "no option fetch"],
  ])("unusable options are rejected: %#", (options, message) => {
    const error = expect.objectContaining({
      code: "bad_parameter",
      message: expect.stringContaining(message),
    });
    expect(() => new Kvorum(options as KvorumOptions)).toThrow(error);
  });

  it.each(["directly", "through a tunnel"])(
    "a hung handshake is hedged, and then closed: %s",
    async (path) => {
      const node = https.createServer(own, written);
      const hung = Promise.withResolvers<Socket>();
      let connections = 0;
      const accept = (socket: Socket): unknown =>
        ++connections === 1
          ? socket.once("data", () => hung.resolve(socket))
          : node.emit("connection", socket);
      const url = `https://${await listen(createTcpServer(accept))}`;
      if (path !== "directly") {
        const proxy = createServer().on("connect", (_request, socket) => {
          socket.write("HTTP/1.1 200 OK\r\n\r\n", () => accept(socket as Socket));
        });
        onTestFinished(setGlobalProxyFromEnv({ HTTPS_PROXY: `http://${await listen(proxy)}` }));
      }
      const clock = new ClientFixture();
      const seams = { nowMs: () => clock.nowMs, after: clock.after.bind(clock) };
      const put = new Kvorum({ url, seams, tls: { ca: own.ca } }).put("a", 1);
      const closed = once(await hung.promise, "end");
      clock.advance(3_400);
      expect(await put).toMatchObject({ revision: 1 });
      await closed;
    },
  );
});

it("the option fetch carries every call and watch", async () => {
  const { url, connections } = await serve(written);
  const fetch = async (target: string) =>
    new Response(target.includes("/watch?") ? progress : '{"revision":7}');
  const kv = new Kvorum({ url, fetch });
  expect(await kv.put("a", 1)).toMatchObject({ revision: 7 });
  for await (const event of kv.watch({ prefix: "a" })) if (event.type === "ready") break;
  expect(connections()).toBe(0);
});

it("an interceptor that merges equal requests of fetch merges no reads, even of two clients", async () => {
  const requests = new Set<string>();
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    requests.add(JSON.stringify([url, [...new Headers(init.headers)]]));
    return Promise.resolve(new Response("1"));
  };
  for (const _ of [1, 2]) await new Kvorum({ fetch, seams: { nowMs: () => 0 } }).get("a");
  expect(requests.size).toBe(2);
});

it.each([
  [503, "directly", "not_applied"],
  [503, "through fetch", "unknown"],
  [429, "through a proxy", "unknown"],
  [403, "through a proxy", "not_applied"],
])("R24: a rejection with %d that comes %s has the outcome %s", async (status, path, outcome) => {
  const error = { status, code: "rejected", outcome: "not_applied", retryable: status !== 403 };
  const { url } = await serve(({ url }, response) => {
    if (path === "through a proxy") response.setHeader("via", "1.1 proxy");
    if (url?.includes("/batch")) response.end(JSON.stringify({ results: [{ error }] }));
    else response.writeHead(status).end(JSON.stringify(error));
  });
  const kv = new Kvorum({ url, retry: false, fetch: path === "through fetch" ? fetch : undefined });
  await expect(kv.put("a", 1)).rejects.toMatchObject({ outcome });
  expect(await kv.batch([op.put("a", 1)])).toMatchObject([{ outcome }]);
});

it("R24: a refused connection proves nothing through fetch, which may have sent the write before", async () => {
  const { url, server } = await serve(written);
  server.close();
  const put = (options = {}) => new Kvorum({ url, retry: false, ...options }).put("a", 1);
  await expect(put()).rejects.toMatchObject({ outcome: "not_applied" });
  await expect(put({ fetch })).rejects.toMatchObject({ outcome: "unknown" });
});

it("a redirect is followed if it keeps the method, without the token to another origin", async () => {
  const tokens: unknown[] = [];
  const target = await serve((request, response) => {
    tokens.push(request.headers.authorization);
    written(request, response);
  });
  let status = 307;
  const proxy = await serve(({ url }, response) =>
    response.writeHead(status, { location: target.url + url }).end(),
  );
  const kv = new Kvorum({ url: proxy.url, token: "t" });
  expect(await kv.put("a", 1)).toMatchObject({ revision: 1 });
  status = 303;
  await expect(kv.put("a", 1)).rejects.toThrow("HTTP 303");
  expect(tokens).toEqual([undefined]);
});

it("R24: a response that breaks off leaves the outcome unknown", async () => {
  const { url } = await serve((_request, response) => {
    response.writeHead(200, { "content-length": 99 }).write("{", () => response.destroy());
  });
  const put = new Kvorum({ url, retry: false }).put("a", 1);
  await expect(put).rejects.toMatchObject({ code: "unavailable", outcome: "unknown" });
});

it.each([
  ["granted", "named", "Bearer secret"],
  ["prompt", "127.0.0.1", null],
  ["denied", "127.0.0.1", null],
])("Deno's permission %s decides whether the environment is read", async (state, server, authorization) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("KVORUM_URL", "named").stubEnv("KVORUM_TOKEN", "secret");
  vi.stubGlobal("Deno", { permissions: { querySync: () => ({ state }) } });
  const received: Request[] = [];
  const fetch = async (url: string, init: RequestInit): Promise<Response> =>
    Response.json({ revision: received.push(new Request(url, init)) });
  await new Kvorum({ fetch }).put("key", 1);
  const sent = received.map(({ url, headers }) => [new URL(url).hostname, headers.get("authorization")]);
  expect(sent).toEqual([[server, authorization]]);
});
