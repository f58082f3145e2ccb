import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer, type RequestListener } from "node:http";
import https from "node:https";
import { type AddressInfo, connect } from "node:net";
import { pipeline } from "node:stream";
import {
  Agent,
  type Dispatcher,
  getGlobalDispatcher,
  MockAgent,
  ProxyAgent,
  RetryAgent,
  setGlobalDispatcher,
} from "undici";
import { afterEach, expect, it, onTestFinished, vi } from "vitest";
import { Kvorum } from "../../node.ts";

afterEach(() => vi.unstubAllGlobals());

function useDispatcher(dispatcher: Dispatcher): void {
  const original = getGlobalDispatcher();
  setGlobalDispatcher(dispatcher);
  onTestFinished(() => {
    setGlobalDispatcher(original);
    return dispatcher.destroy();
  });
}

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

it("in Node, calls bypass fetch and reuse their connections", async () => {
  const agents = new Set<string | undefined>();
  const { url, connections } = await serve((request, response) => {
    agents.add(request.headers["user-agent"]);
    written(request, response);
  });
  const kv = new Kvorum(url);
  for (let i = 0; i < 20; i++) await kv.put("a", "é");
  expect([...agents]).toEqual([undefined]);
  // A call can start before the previous one has returned its connection to the pool.
  expect(connections()).toBeLessThanOrEqual(2);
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

it.each([{ proxyTunnel: true }, { proxyTunnel: false }])(
  "the proxy of the global dispatcher carries calls and watches, also if it is set later: %j",
  async (options) => {
    const respond: RequestListener = ({ url }, response) =>
      url?.includes("/watch?") ? response.write(progress) : response.end("{}");
    const [target, proxy] = [await serve(respond), await serve(respond)];
    proxy.server.on("connect", (_request, socket) => {
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      pipeline(socket, connect(Number(new URL(target.url).port), "127.0.0.1"), socket, () => {});
    });
    const kv = new Kvorum({ url: target.url, retry: false });
    useDispatcher(new ProxyAgent({ uri: proxy.url, ...options }));
    await kv.put("a", 1);
    for await (const event of kv.watch({ prefix: "a" })) if (event.type === "ready") break;
    expect(target.connections() > 0).toBe(options.proxyTunnel);
    expect(proxy.connections()).toBeGreaterThanOrEqual(target.connections());
  },
);

it("the TLS options of the global dispatcher apply", async () => {
  const server = https.createServer({ key: pem("key"), cert: pem("certificate") }, written);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  const kv = new Kvorum({ url: `https://127.0.0.1:${(server.address() as AddressInfo).port}`, retry: false });
  await expect(kv.put("a", 1)).rejects.toThrow("certificate");
  useDispatcher(new Agent({ connect: { ca: pem("authority") } }));
  expect(await kv.put("a", 1)).toMatchObject({ revision: 1 });
});

it("the mocks of the global dispatcher serve calls and watches at once", async () => {
  const { url, connections } = await serve(written);
  const agent = new MockAgent();
  const original = getGlobalDispatcher();
  setGlobalDispatcher(agent);
  onTestFinished(() => setGlobalDispatcher(original));
  agent.disableNetConnect();
  agent.get(url).intercept({ method: "PUT", path: /kv/ }).reply(200, { revision: 7 });
  agent.get(url).intercept({ path: /watch/ }).reply(200, progress).times(2);
  // A handshake that failed silently would end only after a second.
  const kv = new Kvorum({ url, retry: false, timeout: 900 });
  expect(await kv.put("a", 1)).toMatchObject({ revision: 7 });
  for await (const event of kv.watch({ prefix: "a" })) if (event.type === "ready") break;
  expect(connections()).toBe(0);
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

it("no timeout of the dispatcher applies to a call or a watch", async () => {
  const limits: unknown[] = [];
  const { url } = await serve(written);
  useDispatcher(
    new Agent().compose((next) => (options, handler) => {
      limits.push(options.headersTimeout, options.bodyTimeout);
      return next(options, handler);
    }),
  );
  await new Kvorum(url).put("a", 1);
  expect(limits).toEqual([0, 0]);
});

it("R24: a refused connection proves nothing after the dispatcher has sent the write once", async () => {
  const { url, server } = await serve(() => server.close().closeAllConnections());
  const retries = { maxRetries: 1, minTimeout: 1, errorCodes: ["UND_ERR_SOCKET", "ECONNRESET"] };
  useDispatcher(new RetryAgent(new Agent(), retries));
  const kv = new Kvorum({ url, retry: false });
  const refused = { message: expect.stringContaining("ECONNREFUSED") };
  await expect(kv.put("a", 1)).rejects.toMatchObject({ ...refused, outcome: "unknown" });
  await expect(kv.put("a", 1)).rejects.toMatchObject({ ...refused, outcome: "not_applied" });
});

it("a proxy's redirect is followed", async () => {
  const target = await serve(written);
  const proxy = await serve(({ url }, response) =>
    response.writeHead(307, { location: target.url + url }).end(),
  );
  expect(await new Kvorum(proxy.url).put("a", 1)).toMatchObject({ revision: 1 });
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
