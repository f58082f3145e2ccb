import type { Agent, IncomingMessage, RequestOptions } from "node:http";
import { joined } from "../../base/chunks.ts";
import { readVariable } from "./environment.ts";
import type { ChunkReader, HttpInit, HttpResponse } from "./http.ts";

/** A connection is not reused after this idle time, or a shorter one from the server's `Keep-Alive`. */
export const idleMs = 30_000;

/** The oldest version whose sockets and `node:http` are known to behave like Node's. */
const bunVersionMin = "1.4";

interface Globals {
  readonly process?: {
    getBuiltinModule?(name: string): unknown;
    readonly versions?: Readonly<Record<string, string>>;
  };
  readonly [dispatcher: symbol]: Readonly<Record<symbol, object>> | undefined;
}

type HttpModule = Pick<typeof import("node:http"), "request" | "Agent">;

const builtins: Record<string, unknown> = {};

/** Returns a module of Node without an import, which bundlers for browsers would try to resolve. */
export function builtin<T>(name: string): T | undefined {
  builtins[name] ??= (globalThis as unknown as Globals).process?.getBuiltinModule?.(name);
  return builtins[name] as T | undefined;
}

/**
 * Judges a function that is in place when the client loads; identity reveals every later replacement. A
 * wrapper can copy every property of Node's own function except its source text. If a release of Node changes
 * that text, the client calls the function, which is only slower.
 * @returns the function if it is Node's own
 */
export function ifOriginal(candidate: unknown, source: RegExp): unknown {
  const isOriginal =
    typeof candidate === "function" && source.test(Function.prototype.toString.call(candidate));
  return isOriginal ? candidate : undefined;
}

/**
 * The runtime's own `fetch`, if sockets can take its place. In Bun they are not only cheaper. Its `fetch`
 * queues every request after the 256th, and silently resends one whose connection broke, so a refused
 * connection would not prove that nothing was sent (R24).
 */
function replaceableFetch(): unknown {
  const { fetch } = globalThis;
  if (!isRecentBun) return ifOriginal(fetch, /internal\/deps\/undici/);
  // Bun's spies and bound functions are native code too.
  const isWrapper = !("preconnect" in Object(fetch)) || "mock" in fetch;
  return isWrapper ? undefined : ifOriginal(fetch, /^function fetch\(\) \{\s+\[native code\]/);
}

/** Whether the program runs in this runtime, at this version or a later one. */
export function isAtLeast(runtime: "bun" | "deno", least: string): boolean {
  const version = (globalThis as unknown as Globals).process?.versions?.[runtime];
  return version !== undefined && version.localeCompare(least, "en", { numeric: true }) >= 0;
}

const isRecentBun = isAtLeast("bun", bunVersionMin);
const originalFetch = builtin("http") && replaceableFetch();
/** Bun's `fetch` reads its proxy from the environment for each request. */
const proxyVariables = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy", "all_proxy"];

let checkedDispatchers: readonly unknown[] = [];
let isDefaultDispatcher = true;

/**
 * Whether `node:http` would do what the global `fetch` does. It would not if a program has replaced `fetch`,
 * as tests and instrumentation do, or has given it a dispatcher with a proxy or TLS options. Both can happen
 * at any time.
 */
export function canBypassFetch(): boolean {
  if (isRecentBun && proxyVariables.some(readVariable)) return false;
  if (originalFetch === undefined || globalThis.fetch !== originalFetch) return false;
  const first = (globalThis as unknown as Globals)[Symbol.for("undici.globalDispatcher.1")];
  const second = (globalThis as unknown as Globals)[Symbol.for("undici.globalDispatcher.2")];
  if (first !== checkedDispatchers[0] || second !== checkedDispatchers[1]) {
    checkedDispatchers = [first, second];
    // From Node 26, `fetch` uses the second, and the first is only an adapter for it.
    const isAdapter = second !== undefined && first?.constructor.name === "Dispatcher1Wrapper";
    isDefaultDispatcher = (isAdapter || isPlainAgent(first)) && isPlainAgent(second);
  }
  return isDefaultDispatcher;
}

function isPlainAgent(dispatcher: Globals[symbol]): boolean {
  if (dispatcher === undefined) return true;
  const options = Object.getOwnPropertySymbols(dispatcher).find((key) => key.description === "options");
  if (dispatcher.constructor.name !== "Agent" || options === undefined) return false;
  return Object.values(dispatcher[options] ?? {}).every((value) => value === undefined || value === Infinity);
}

/** The diagnostics channels on which `node:http` reports a client's requests. */
let channels: readonly { readonly hasSubscribers: boolean }[] | undefined;
const originalRequests = ["http", "https"].map((protocol) =>
  ifOriginal(builtin<HttpModule>(protocol)?.request, /^function request\(.*\bClientRequest\b/s),
);

/** Whether the program intercepts or traces the requests of `node:http`, as mocks and instrumentation do. */
export function isObserved(url: string): boolean {
  const { request } = builtin(protocolOf(url)) as HttpModule;
  channels ??= ["request.created", "request.start", "response.finish"].map((name) =>
    (builtin("diagnostics_channel") as typeof import("node:diagnostics_channel")).channel(
      `http.client.${name}`,
    ),
  );
  return !originalRequests.includes(request) || channels.some(({ hasSubscribers }) => hasSubscribers);
}

/**
 * Names the pool of a request's connection. A connection leaves the server's fast path at its first other
 * request (ADR 6), so those have their own pool.
 */
export function poolOf(url: string, method: string): string {
  return method !== "POST" && /\/(?:kv\/|scan\?|count\?)/.test(url) ? "keys" : "other";
}

const agents = new Map<string, Agent>();

/** The options that reuse connections. Idle connections do not keep the process alive. */
export function pooled(url: string, method: string): RequestOptions {
  const protocol = protocolOf(url);
  const pool = protocol + poolOf(url, method);
  let agent = agents.get(pool);
  if (agent === undefined) {
    agent = new (builtin(protocol) as HttpModule).Agent({ keepAlive: true, timeout: idleMs });
    agents.set(pool, agent);
  }
  return { agent };
}

/** Closes the pooled connections to the host and port of `url` that carry no request. */
export function closeIdle(url: string): void {
  const { hostname, port } = new URL(url);
  const name = `${hostname.replace(/[[\]]/g, "")}:${port || (protocolOf(url) === "http" ? 80 : 443)}:`;
  for (const { freeSockets } of agents.values())
    for (const [key, sockets = []] of Object.entries(freeSockets))
      if (key.startsWith(name)) for (const socket of [...sockets]) socket.destroy();
}

function protocolOf(url: string): string {
  return url.startsWith("https:") ? "https" : "http";
}

/**
 * A `fetch` on `node:http`, which takes a fraction of the CPU time of the global one. It does not follow
 * redirects.
 * @param onConnect - called when a new connection is established, after which the request may have reached
 *   the server
 * @throws TypeError with the socket's error as its `cause`, like the global `fetch`
 */
export function nodeFetch(
  url: string,
  { method, headers, body, signal }: HttpInit,
  options: RequestOptions,
  onConnect?: () => void,
): Promise<NodeResponse> {
  const protocol = protocolOf(url);
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const request = (builtin(protocol) as HttpModule).request(
      url,
      { ...options, method, headers },
      (stream) => resolve(new NodeResponse(stream)),
    );
    const fail = (cause: Error): void => reject(new TypeError("fetch failed", { cause }));
    signal.addEventListener("abort", () => {
      fail(new Error("aborted"));
      // An error would go to the socket, which loses its listener if the response has just been completed.
      request.destroy();
    });
    if (onConnect) {
      const event = protocol === "http" ? "connect" : "secureConnect";
      request.once("socket", (socket) => socket.once(event, onConnect));
    }
    request.on("error", fail);
    // node:http frames the body of a DELETE only if it is told the length.
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    if (bytes !== null) request.setHeader("content-length", bytes.length);
    request.end(bytes);
  });
}

export class NodeResponse implements HttpResponse, ChunkReader {
  declare readonly status: number;
  declare readonly headers: HttpResponse["headers"];
  /** The body, unread. Destroying it closes the connection. */
  declare readonly stream: IncomingMessage;
  #wake: (() => void) | undefined;

  constructor(stream: IncomingMessage) {
    this.status = stream.statusCode ?? 0;
    this.headers = { get: (name) => stream.headers[name]?.toString() ?? null };
    this.stream = stream;
  }

  get body(): this {
    return this;
  }

  getReader(): ChunkReader {
    const wake = (): void => this.#wake?.();
    this.stream.on("readable", wake).on("error", wake).on("close", wake);
    return this;
  }

  async read(): Promise<{ readonly value?: Uint8Array }> {
    const { stream } = this;
    for (;;) {
      const value: Uint8Array | null = stream.read();
      if (value !== null) return { value };
      if (stream.complete) return {};
      if (stream.destroyed) throw new TypeError("terminated", { cause: stream.errored });
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
  }

  cancel(): Promise<void> {
    this.stream.destroy();
    return Promise.resolve();
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    const reader = this.getReader();
    const chunks: Uint8Array[] = [];
    for (let part = await reader.read(); part.value; part = await reader.read()) chunks.push(part.value);
    return new Uint8Array(joined(chunks)).buffer;
  }
}
