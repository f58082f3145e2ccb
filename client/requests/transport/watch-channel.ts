/**
 * Sends the watches of a process over shared connections (ADR 72). Each watch is an ordinary request with a
 * response of its own, so retries, timeouts and resumption stay above this layer.
 * @module
 */

import type { Socket } from "node:net";
import { joined } from "../../base/chunks.ts";
import {
  acknowledgedBytesMin,
  channelFrameBytesMax,
  channelProtocol,
  channelWatchesMax,
  encodeFrames,
  type Frame,
  FrameReader,
} from "./frames.ts";
import { type ChunkReader, HeadFields, type HttpInit, type HttpResponse } from "./http.ts";
import { isObserved } from "./node-fetch.ts";
import { connect } from "./socket-fetch.ts";

/** Captures the origin, a proxy's path prefix, and the target. */
const watchUrl = /^(https?:\/\/[^/@]+)((?:\/[!-.0->@-~]+)*?)(\/v1(?:\/ks\/[^/?]+)?\/watch\?[!-~]*)$/;
/** Half a frame, which leaves room for the rest of it. A longer request is sent plainly. */
const headLengthMax = channelFrameBytesMax / 2;
const handshakeBytesMax = 16 * 1024;
/** Some proxies never respond to an upgrade. The watches are sent plainly after this much silence. */
const handshakeMs = 1_000;
/** Servers send an event at least every 5 s, so a channel that is silent for longer is unused or hung. */
const silenceMs = 6_000;
/** How long an address gets plain requests after it has declined a channel. */
const plainMs = 30_000;

/** The channels that accept another watch, by address and token. */
const available = new Map<string, Set<Channel>>();
/** The addresses and tokens that get plain requests at present. */
const declined = new Set<string>();

/**
 * @returns undefined, at once or later, if the request must be sent plainly
 * @throws TypeError with the socket's error as its `cause`, like the global `fetch`
 */
export function channelFetch(url: string, init: HttpInit): Promise<HttpResponse | undefined> | undefined {
  const [, origin, prefix = "", target] = watchUrl.exec(url) ?? [];
  if (origin === undefined || init.method !== "GET" || init.signal.aborted || isObserved(url))
    return undefined;
  if (Object.values(init.headers).some((value) => /[^ -~]/.test(value))) return undefined;
  let head = `GET ${target}`;
  let credentials = "";
  for (const [name, value] of Object.entries(init.headers)) {
    if (name === "authorization" || name === "kvorum-masked-token") credentials += `\r\n${name}: ${value}`;
    else head += `\r\n${name}: ${value}`;
  }
  const key = `${origin} ${prefix} ${credentials}`;
  if (head.length > headLengthMax || declined.has(key)) return undefined;
  const [channel = new Channel(key, origin, prefix, credentials)] = available.get(key) ?? [];
  return channel.send(head, init.signal);
}

/** Makes later watches at the origin of `url` take new channels, because the present ones may be hung. */
export function retireChannels(url: string): void {
  const start = `${new URL(url).origin} `;
  for (const [key, channels] of available)
    if (key.startsWith(start)) for (const channel of channels) channel.retire();
}

function decline(key: string): void {
  if (declined.has(key)) return;
  declined.add(key);
  setTimeout(() => declined.delete(key), plainMs).unref();
}

type ChannelState =
  /** `received` is the start of the response to the upgrade. */
  | { readonly kind: "handshake"; received: string }
  /** A retired channel accepts no new watch, and closes after its last one. */
  | { readonly kind: "open" | "retired" | "closed" };

/** One upgraded connection. It is always read, because the server limits what each watch has unread. */
class Channel {
  readonly #key: string;
  readonly #socket: Socket;
  readonly #reader = new FrameReader();
  readonly #watches = new Map<number, ChannelResponse>();
  #state: ChannelState = { kind: "handshake", received: "" };
  #unsent: Frame[] = [];
  #nextId = 0;

  /** @param credentials - the header lines of the token, each preceded by CRLF */
  constructor(key: string, origin: string, prefix: string, credentials: string) {
    this.#key = key;
    const url = new URL(origin);
    this.#socket = connect(url, (bytes) => {
      this.#onData(bytes);
      return true;
    });
    this.#socket.on("error", (error) => this.#close(error));
    this.#socket.on("end", () =>
      this.#close(Object.assign(new Error("socket hang up"), { code: "ECONNRESET" })),
    );
    this.#socket.on("timeout", () => this.retire()).setTimeout(handshakeMs);
    const lines = [
      `GET ${prefix}/v1/watch HTTP/1.1`,
      `host: ${url.host}`,
      "connection: upgrade",
      `upgrade: ${channelProtocol}`,
    ];
    this.#socket.write(`${lines.join("\r\n")}${credentials}\r\n\r\n`);
  }

  send(head: string, signal: AbortSignal): Promise<HttpResponse | undefined> {
    return new Promise((resolve, reject) => {
      const id = this.#nextId++;
      const response = new ChannelResponse(this, id, resolve, reject);
      signal.addEventListener("abort", () => void response.cancel());
      this.#watches.set(id, response);
      this.#update();
      this.#queue(`${id} ${head}`);
    });
  }

  acknowledge(id: number, bytes: number): void {
    if (this.#watches.has(id)) this.#queue(`${id} read ${bytes}`);
  }

  cancel(id: number): void {
    if (!this.#watches.delete(id)) return;
    this.#queue(`${id} cancel`);
    this.#update();
  }

  retire(): void {
    if (this.#state.kind === "handshake") {
      decline(this.#key);
      this.#close();
    } else if (this.#state.kind === "open") {
      this.#state = { kind: "retired" };
      this.#update();
    }
  }

  /** Follows a change of the state or of the watches. Only a channel with a watch keeps the process alive. */
  #update(): void {
    const { kind } = this.#state;
    const { size } = this.#watches;
    if (kind === "retired" && size === 0) return this.#close();
    if (size === 0) this.#socket.unref();
    else this.#socket.ref();
    const channels = available.get(this.#key) ?? new Set();
    const acceptsWatch = (kind === "handshake" || kind === "open") && size < channelWatchesMax;
    if (acceptsWatch) channels.add(this);
    else channels.delete(this);
    if (channels.size === 0) available.delete(this.#key);
    else available.set(this.#key, channels);
  }

  /** The frames of one iteration of the event loop share a packet. */
  #queue(head: string): void {
    this.#unsent.push({ head, body: "" });
    if (this.#unsent.length === 1) setImmediate(this.#flush);
  }

  readonly #flush = (): void => {
    const { kind } = this.#state;
    if (kind === "handshake" || kind === "closed" || this.#unsent.length === 0) return;
    this.#socket.write(encodeFrames(this.#unsent));
    this.#unsent = [];
  };

  /** @param bytes - valid only during the call */
  #onData(bytes: Buffer): void {
    const state = this.#state;
    if (state.kind !== "handshake") return this.#reader.push(new Uint8Array(bytes), this.#onFrame);
    state.received += bytes.toString("latin1");
    const end = state.received.indexOf("\r\n\r\n");
    if (end >= 0) this.#onHandshake(state.received.slice(0, end + 2));
    else if (state.received.length > handshakeBytesMax) this.retire();
  }

  #onHandshake(head: string): void {
    const status = Number(/^HTTP\/1\.[01] (\d{3})/.exec(head)?.[1]);
    // A node that is starting or stopping says nothing about the protocols of its successor.
    if (status === 503) return this.#close();
    if (status !== 101 || new HeadFields(head).get("upgrade") !== channelProtocol) return this.retire();
    this.#state = { kind: "open" };
    this.#socket.setTimeout(silenceMs);
    this.#flush();
  }

  readonly #onFrame = (head: string, body: Uint8Array): void => {
    const [, id, word] = /^(\d+)(?: (\w+))?/.exec(head) ?? [];
    const response = this.#watches.get(Number(id));
    // The watch was cancelled after the server sent this frame.
    if (response === undefined) return;
    const isLast = word !== undefined && word !== "200";
    if (word !== undefined && word !== "end") response.onHead(Number(word), new HeadFields(head));
    // The copy keeps an unread event from holding the whole chunk in memory.
    response.onBody(new Uint8Array(body), isLast);
    if (!isLast) return;
    this.#watches.delete(Number(id));
    this.#update();
  };

  /** Watches that were not sent yet continue plainly, and so get the error that a plain request gets. */
  #close(cause?: unknown): void {
    const wasSent = this.#state.kind !== "handshake";
    const responses = [...this.#watches.values()];
    this.#state = { kind: "closed" };
    this.#watches.clear();
    this.#update();
    this.#socket.destroy();
    for (const response of responses) {
      if (wasSent) response.fail(cause);
      else response.resolve(undefined);
    }
  }
}

/** The response to one watch on a channel. */
class ChannelResponse implements HttpResponse, ChunkReader {
  status = 0;
  /** The headers, which are set before the response is returned. */
  declare headers: HeadFields;
  readonly resolve: (response: HttpResponse | undefined) => void;
  readonly #reject: (error: Error) => void;
  readonly #channel: Channel;
  readonly #id: number;
  readonly #chunks: Uint8Array[] = [];
  /** Bytes that were read, but not acknowledged yet. */
  #readBytes = 0;
  /** What follows the chunks. Undefined while more may arrive. */
  #end: "complete" | Error | undefined;
  /** Resumes the pending `read`. */
  #wake: (() => void) | undefined;

  constructor(
    channel: Channel,
    id: number,
    resolve: ChannelResponse["resolve"],
    reject: (error: Error) => void,
  ) {
    this.#channel = channel;
    this.#id = id;
    this.resolve = resolve;
    this.#reject = reject;
  }

  onHead(status: number, headers: HeadFields): void {
    this.status = status;
    this.headers = headers;
    this.resolve(this);
  }

  onBody(chunk: Uint8Array, isLast: boolean): void {
    this.#chunks.push(chunk);
    if (isLast) this.#end = "complete";
    this.#wake?.();
  }

  fail(cause: unknown): void {
    if (this.#end !== undefined) return;
    this.#end = new TypeError(this.status === 0 ? "fetch failed" : "terminated", { cause });
    this.#reject(this.#end);
    this.#wake?.();
  }

  get body(): this {
    return this;
  }

  getReader(): ChunkReader {
    return this;
  }

  async read(): Promise<{ readonly value?: Uint8Array | undefined }> {
    while (this.#chunks.length === 0 && this.#end === undefined) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    const value = this.#chunks.shift();
    if (value === undefined && this.#end instanceof Error) throw this.#end;
    this.#readBytes += value?.length ?? 0;
    if (this.#readBytes >= acknowledgedBytesMin) {
      this.#channel.acknowledge(this.#id, this.#readBytes);
      this.#readBytes = 0;
    }
    return { value };
  }

  async arrayBuffer(): Promise<ArrayBuffer> {
    const chunks: Uint8Array[] = [];
    for (let part = await this.read(); part.value; part = await this.read()) chunks.push(part.value);
    return new Uint8Array(joined(chunks)).buffer;
  }

  cancel(): Promise<void> {
    this.#channel.cancel(this.#id);
    this.fail(new Error("aborted"));
    return Promise.resolve();
  }
}
