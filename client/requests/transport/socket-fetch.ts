/**
 * A `fetch` on plain sockets, for keys, ranges, transactions, leases and watches. A service makes few calls
 * at a time, with cold CPU caches, and the objects and events of `node:http` would be most of their cost (ADR
 * 61).
 * @module
 */
import type { Socket } from "node:net";
import { joined } from "../../base/chunks.ts";
import type { ChunkReader, HeadFields, HttpInit, HttpResponse } from "./http.ts";
import { builtin, idleMs, isObserved, poolOf } from "./node-fetch.ts";
import { HttpResponseReader, type ResponseHandler } from "./response-reader.ts";

const dataRoutes = "kv[/?]|txn[?]|scan[?]|count[?]|leases[/?]|multiplex$|routes$|(watch)[?]";
const dataTarget = `v1(?:/ks/[^/?]+)?/(?:${dataRoutes})[!-~]*`;
/**
 * Captures the origin and the target, and whether that is a watch. The other responses are bounded, and so
 * need no backpressure. An address with credentials, or a target that needs escaping, does not match.
 */
const dataUrl = new RegExp(`^(https?://[^/@]+)((?:/[^/?]+)*?/(?:readyz|${dataTarget}))$`);
const idleConnectionsMax = 256;
/** A watch's socket is not read while this much of its body is unread. */
const unreadBytesMax = 64 * 1024;
/** A connection is not used in the last part of the server's idle time, when it could be closed meanwhile. */
const idleMarginMs = 1_000;

/** The idle connections of each origin and pool, the most recently used last. */
const pools = new Map<string, PooledConnection[]>();
/** All sockets read into this buffer, which each has consumed when its callback returns. */
let readBuffer: Buffer | undefined;

/**
 * Sends a request on a pooled socket. It does not follow redirects.
 * @returns undefined if the request must go through `node:http`
 * @throws TypeError with the socket's error as its `cause`, like the global `fetch`
 */
export function socketFetch(url: string, init: HttpInit): Promise<HttpResponse> | undefined {
  const [, origin, target, watch] = dataUrl.exec(url) ?? [];
  if (origin === undefined || init.signal.aborted || isObserved(url)) return undefined;
  const { method, headers, body } = init;
  let head = `${method} ${target} HTTP/1.1\r\nhost: ${origin.slice(origin.indexOf("/") + 2)}\r\n`;
  for (const name in headers) {
    const value = headers[name] ?? "";
    if (/[^\t -~\x80-\xff]/.test(value)) return undefined;
    head += `${name}: ${value}\r\n`;
  }
  const bytes = typeof body === "string" ? Buffer.from(body) : body;
  head += bytes === null && method === "GET" ? "\r\n" : `content-length: ${bytes?.length ?? 0}\r\n\r\n`;
  const request = bytes === null ? head : Buffer.concat([Buffer.from(head, "latin1"), bytes]);
  return new Promise((resolve, reject) => {
    const connection = connectionTo(origin, poolOf(url, method));
    const response = new SocketResponse(resolve, reject, connection, watch !== undefined);
    init.signal.addEventListener("abort", response.abort);
    connection.send(request, response);
  });
}

/** Closes the connections to the origin of `url` that carry no request. */
export function closeIdleSockets(url: string): void {
  const start = `${new URL(url).origin} `;
  for (const [name, pool] of pools)
    if (name.startsWith(start)) for (const idle of pool.splice(0)) idle.close();
}

/** @param onData - returns false to pause the socket. Its bytes are valid only during the call. */
export function connect({ protocol, hostname, port }: URL, onData: (bytes: Buffer) => boolean): Socket {
  const isSecure = protocol === "https:";
  const host = hostname.replace(/[[\]]/g, "");
  const net = builtin("net") as typeof import("node:net");
  readBuffer ??= Buffer.allocUnsafe(64 * 1024);
  const buffer = readBuffer;
  const callback = (count: number): boolean => onData(buffer.subarray(0, count));
  const options = { host, port: Number(port || (isSecure ? 443 : 80)), onread: { buffer, callback } };
  // TLS does not allow an IP address as the server's name.
  const named = net.isIP(host) === 0 ? { ...options, servername: host } : options;
  const socket = isSecure
    ? (builtin("tls") as typeof import("node:tls")).connect(named)
    : net.connect(options);
  return socket.setNoDelay().setKeepAlive(true, 1_000);
}

function connectionTo(origin: string, poolName: string): PooledConnection {
  const name = `${origin} ${poolName}`;
  let pool = pools.get(name);
  if (pool === undefined) {
    pool = [];
    pools.set(name, pool);
  }
  for (let idle = pool.pop(); idle !== undefined; idle = pool.pop()) {
    if (performance.now() < idle.expiresMs) return idle;
    idle.close();
  }
  return new PooledConnection(new URL(origin), pool);
}

/** A connection that carries one request at a time. While it is idle, it does not keep the process alive. */
class PooledConnection {
  /** While it is idle: when it may not be used any more. */
  expiresMs = 0;
  readonly #socket: Socket;
  readonly #pool: PooledConnection[];
  #response: SocketResponse | undefined;

  constructor(url: URL, pool: PooledConnection[]) {
    this.#pool = pool;
    this.#socket = connect(url, (bytes) => this.#onData(bytes));
    this.#socket.on("error", (error) => this.close(error));
    this.#socket.on("end", () => {
      this.#response?.reader.end();
      this.#finish();
      // During a handshake, TLS has already set an error that says so.
      this.close(this.#socket.errored ?? Object.assign(new Error("socket hang up"), { code: "ECONNRESET" }));
    });
  }

  send(request: string | Uint8Array, response: SocketResponse): void {
    this.#response = response;
    this.#socket.ref().write(request, "latin1");
  }

  /** Does nothing once the response is complete, because the connection may carry another request. */
  abort(response: SocketResponse): void {
    if (this.#response === response) this.close(new Error("aborted"));
  }

  resume(): void {
    this.#socket.resume();
  }

  close(cause?: unknown): void {
    const at = this.#pool.indexOf(this);
    if (at >= 0) this.#pool.splice(at, 1);
    this.#socket.destroy();
    this.#response?.fail(cause);
    this.#response = undefined;
  }

  /** @returns false to pause the socket */
  #onData(bytes: Buffer): boolean {
    try {
      if (this.#response === undefined) this.close();
      else this.#response.reader.push(bytes);
      this.#finish();
    } catch (error) {
      this.close(error);
    }
    return this.#response?.isFull !== true;
  }

  /** Releases the connection if its response is complete. */
  #finish(): void {
    const response = this.#response;
    if (response?.reader.isComplete !== true) return;
    this.#response = undefined;
    response.wake?.();
    // A server may respond before it has received the whole request.
    const isReusable = response.reader.isReusable && this.#socket.writableLength === 0;
    if (!isReusable || this.#pool.length >= idleConnectionsMax) return this.close();
    const seconds = /timeout=(\d+)/.exec(response.headers.get("keep-alive") ?? "")?.[1];
    const allowedMs = seconds === undefined ? idleMs : Number(seconds) * 1_000 - idleMarginMs;
    this.expiresMs = performance.now() + Math.min(idleMs, allowedMs);
    // TLS may complete a response after the socket was paused, from records that it had already received.
    if (response.isFull) this.resume();
    this.#socket.unref();
    this.#pool.push(this);
  }
}

class SocketResponse implements HttpResponse, ChunkReader, ResponseHandler {
  status = 0;
  /** The headers, which are set before the response is returned. */
  declare headers: HeadFields;
  readonly reader: HttpResponseReader = new HttpResponseReader(this);
  readonly abort = (): void => this.#connection.abort(this);
  /** Resumes the pending `read`. */
  wake: (() => void) | undefined;
  readonly #resolve: (response: HttpResponse) => void;
  readonly #reject: (error: Error) => void;
  /** The unread parts of the body. Each has a buffer of its own. */
  readonly #chunks: Uint8Array<ArrayBuffer>[] = [];
  readonly #connection: PooledConnection;
  readonly #isEndless: boolean;
  #unreadBytes = 0;
  #error: Error | undefined;

  constructor(
    resolve: (response: HttpResponse) => void,
    reject: (error: Error) => void,
    connection: PooledConnection,
    isEndless: boolean,
  ) {
    this.#resolve = resolve;
    this.#reject = reject;
    this.#connection = connection;
    this.#isEndless = isEndless;
  }

  /** An error response is read whole, so it must not be paused. */
  get isFull(): boolean {
    return this.#isEndless && this.status === 200 && this.#unreadBytes >= unreadBytesMax;
  }

  onHead(status: number, headers: HeadFields): void {
    this.status = status;
    this.headers = headers;
    this.#resolve(this);
  }

  onBody(bytes: Uint8Array): void {
    this.#chunks.push(new Uint8Array(bytes));
    this.#unreadBytes += bytes.length;
    this.wake?.();
  }

  fail(cause: unknown): void {
    this.#error = new TypeError(this.status === 0 ? "fetch failed" : "terminated", { cause });
    this.#reject(this.#error);
    this.wake?.();
  }

  get body(): this {
    return this;
  }

  getReader(): ChunkReader {
    return this;
  }

  async read(): Promise<{ readonly value?: Uint8Array | undefined }> {
    while (this.#chunks.length === 0 && !this.reader.isComplete) await this.#more();
    const wasFull = this.isFull;
    const value = this.#chunks.shift();
    this.#unreadBytes -= value?.length ?? 0;
    if (wasFull && !this.isFull) this.#connection.resume();
    return { value };
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    while (!this.reader.isComplete) await this.#more();
    const chunks = this.#chunks.splice(0);
    return ((chunks.length === 1 && chunks[0]) || new Uint8Array(joined(chunks))).buffer;
  }

  cancel(): Promise<void> {
    this.abort();
    return Promise.resolve();
  }

  #more(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#error) reject(this.#error);
      else this.wake = resolve;
    });
  }
}
