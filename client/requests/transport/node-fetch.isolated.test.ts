import { once } from "node:events";
import { createServer, type RequestListener } from "node:http";
import type { AddressInfo } from "node:net";
import { afterEach, expect, it, onTestFinished, vi } from "vitest";
import { Kvorum } from "../../kvorum.ts";
import { ClientFixture } from "../../testing/fixture.ts";
import { canBypassFetch, nodeFetch, pooled } from "./node-fetch.ts";

afterEach(() => vi.unstubAllGlobals());

async function serve(listener: RequestListener): Promise<{ url: string; connections: () => number }> {
  let connections = 0;
  const server = createServer(listener).on("connection", () => connections++);
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => server.close().closeAllConnections());
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    connections: () => connections,
  };
}

let loads = 0;
const written: RequestListener = (_request, response) => response.end('{"revision":1}');

/** Instrumentation often copies the name and the length of the function that it wraps. */
function lookalike<F extends (...args: never[]) => unknown>(own: F): F {
  function wrapper(...args: never[]) {
    return own(...args);
  }
  return Object.defineProperties(wrapper as F, { name: { value: own.name }, length: { value: own.length } });
}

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

it("a replaced global fetch is used", async () => {
  vi.stubGlobal("fetch", () => Promise.resolve(new Response('{"revision":7}')));
  const { url, connections } = await serve(written);
  expect(await new Kvorum(url).put("a", 1)).toMatchObject({ revision: 7 });
  expect(connections()).toBe(0);
});

async function loadsAndBypasses(): Promise<boolean> {
  vi.resetModules();
  return (await import(/* @vite-ignore */ `./node-fetch.ts?${loads++}`)).canBypassFetch();
}

it.each([
  ["a wrapper", (own: typeof fetch) => (url: string, init: RequestInit) => own(url, init)],
  ["a wrapper of the same name and length", lookalike],
  ["a proxy", (own: typeof fetch) => new Proxy(own, {})],
  ["a spy", (own: typeof fetch) => vi.fn(own)],
])("%s that replaced fetch before the client was loaded is used too", async (_, replace) => {
  expect(await loadsAndBypasses()).toBe(true);
  vi.stubGlobal("fetch", replace(fetch));
  expect(await loadsAndBypasses()).toBe(false);
});

it("a wrapper that replaced http.request before the client was loaded sees its requests", async () => {
  const http = process.getBuiltinModule("http");
  const loadsAndIsObserved = async (): Promise<boolean> => {
    vi.resetModules();
    return (await import(/* @vite-ignore */ `./node-fetch.ts?${loads++}`)).isObserved("http://127.0.0.1");
  };
  expect(await loadsAndIsObserved()).toBe(false);
  const { request } = http;
  onTestFinished(() => void Object.assign(http, { request }));
  http.request = lookalike(request);
  expect(await loadsAndIsObserved()).toBe(true);
});

it.each([1, 2])("a global dispatcher %i with options of its own keeps fetch in use", async (version) => {
  await fetch("data:,");
  const globals = globalThis as unknown as Record<symbol, object | undefined>;
  const keyOf = (number: number) => Symbol.for(`undici.globalDispatcher.${number}`);
  const Agent = (globals[keyOf(2)] ?? globals[keyOf(1)]!).constructor;
  const original = globals[keyOf(version)];
  onTestFinished(() => {
    globals[keyOf(version)] = original;
  });
  expect(canBypassFetch()).toBe(true);
  globals[keyOf(version)] = Reflect.construct(Agent, [{ connect: { ca: "a private CA" } }]);
  expect(canBypassFetch()).toBe(false);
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

// Node takes its error listener off a socket that it returns to the pool, so an error that is still on its
// way there would end the program.
it.each(["unread", "read"])(
  "an abort after a whole response, %s, raises no error on the socket",
  async (body) => {
    const { url } = await serve(written);
    const control = new AbortController();
    const init = { method: "GET", headers: {}, body: null, signal: control.signal };
    const response = await nodeFetch(url, init, pooled(url, "GET"));
    const { socket } = response.stream;
    const closed = new Promise((resolve) => socket.on("close", resolve));
    if (body === "read") await response.arrayBuffer();
    control.abort();
    socket.destroy();
    await closed;
    expect(socket.errored).toBeNull();
  },
);

it("an abort rejects a request that has no response yet", async () => {
  const control = new AbortController();
  const { url } = await serve(() => control.abort());
  const init = { method: "GET", headers: {}, body: null, signal: control.signal };
  await expect(nodeFetch(url, init, pooled(url, "GET"))).rejects.toMatchObject({
    cause: { message: "aborted" },
  });
});

it.each([
  ["granted", "named", "Bearer secret"],
  ["prompt", "127.0.0.1", null],
  ["denied", "127.0.0.1", null],
])("Deno's permission %s decides whether the environment is read", async (state, server, authorization) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv("KVORUM_URL", "named").stubEnv("KVORUM_TOKEN", "secret");
  vi.stubGlobal("Deno", { permissions: { querySync: () => ({ state }) } });
  const { kv, received } = new ClientFixture({ urls: undefined });
  await kv.put("key", 1);
  expect([received[0]?.server, received[0]?.headers.get("authorization")]).toEqual([server, authorization]);
});

const denoSource = "function fetch(...e){return lazyFetch().fetch(...e)}";
const bunSource = "function fetch() { [native code] }";

it.each([
  [false, "bun", "1.5.0", "function fetch() {}", ""],
  [false, "deno", "2.10.0", denoSource, ""],
  [true, "bun", "1.5.0", bunSource, ""],
  [false, "bun", "1.5.0", bunSource, "HTTP_PROXY"],
  [false, "bun", "1.2.0", bunSource, ""],
])("R24: the use of sockets is %s in %s %s with %s %s", async (bypasses, runtime, version, source, proxy) => {
  const env = { [proxy]: "http://127.0.0.1" };
  const standIn = Object.assign(() => {}, { preconnect() {} });
  const sourceOf = vi.spyOn(Function.prototype, "toString").mockReturnValue(source);
  onTestFinished(() => sourceOf.mockRestore());
  vi.stubGlobal("fetch", standIn);
  vi.stubGlobal(
    "process",
    Object.create(process, { versions: { value: { [runtime]: version } }, env: { value: env } }),
  );
  expect(await loadsAndBypasses()).toBe(bypasses);
});
