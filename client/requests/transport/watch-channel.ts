/**
 * Sends the watches of a process over shared connections (ADR 72). Each watch is an ordinary request with a
 * response of its own, so retries, timeouts and resumption stay above this layer.
 * @module
 */

import type { Socket } from "node:net";
import type { Agents } from "./agents.ts";
import {
  acknowledgedBytesMin,
  channelFrameBytesMax,
  channelProtocol,
  channelWatchesMax,
  encodeFrames,
  type Frame,
  FrameReader,
} from "./frames.ts";
import { HeadFields, type HttpInit, type HttpResponse } from "./http.ts";
import { IncomingResponse } from "./incoming.ts";
import { type Upgrade, upgrade } from "./node-http.ts";
import { soon } from "./platform.ts";
import { realTime } from "./real-time.ts";

/** Captures the origin, a proxy's path prefix, and the target. */
const watchUrl = /^(https?:\/\/[^/@]+)((?:\/[!-.0->@-~]+)*?)(\/v1(?:\/ks\/[^/?]+)?\/watch\?[!-~]*)$/;
/** Half a frame, which leaves room for the rest of it. A longer request is sent plainly. */
const headLengthMax = channelFrameBytesMax / 2;
/** Some proxies never respond to an upgrade. The watches are sent plainly after this much silence. */
const handshakeMs = 1_000;
/** Servers send an event at least every 5 s, so a channel that is silent for longer is unused or hung. */
const silenceMs = 6_000;
/** How long an address gets plain requests after it has declined a channel. */
const plainMs = 30_000;

/** The channels that accept another watch, by TLS options, address and token. */
const available = new Map<string, Set<Channel>>();
/** The addresses and tokens that get plain requests at present. */
const declined = new Set<string>();

/**
 * @returns undefined, at once or later, if the request must be sent plainly
 * @throws TypeError with the socket's error as its `cause`, like `fetch`
 */
export function channelFetch(
  agents: Agents,
  url: string,
  init: HttpInit,
): Promise<HttpResponse | undefined> | undefined {
  const [, origin, prefix = "", target] = watchUrl.exec(url) ?? [];
  if (origin === undefined || init.method !== "GET" || init.signal.aborted) return undefined;
  if (Object.values(init.headers).some((value) => /[^ -~]/.test(value))) return undefined;
  let head = `GET ${target}`;
  const credentials: Record<string, string> = {};
  for (const [name, value] of Object.entries(init.headers)) {
    if (name === "authorization" || name === "kvorum-masked-token") credentials[name] = value;
    else head += `\r\n${name}: ${value}`;
  }
  const key = `${agents.keyOf(origin)}${prefix} ${JSON.stringify(credentials)}`;
  if (head.length > headLengthMax || declined.has(key)) return undefined;
  const [channel = new Channel(agents, key, origin + prefix, credentials)] = available.get(key) ?? [];
  return channel.send(head, init.signal);
}

/** Makes later watches at the origin of `url` take new channels, because the present ones may be hung. */
export function retireChannels(agents: Agents, url: string): void {
  const start = agents.keyOf(url);
  for (const [key, channels] of available)
    if (key.startsWith(start)) for (const channel of channels) channel.retire();
}

function decline(key: string): void {
  if (declined.has(key)) return;
  declined.add(key);
  afterWeakly(plainMs, () => declined.delete(key));
}

function afterWeakly(delayMs: number, run: () => void): () => void {
  return realTime.after(delayMs, run, false, true);
}

type ChannelState =
  /** `cancel` ends the request for the upgrade. */
  | { readonly kind: "handshake"; readonly cancel: () => void }
  /** A retired channel accepts no new watch, and closes after its last one. */
  | { readonly kind: "open" | "retired"; readonly socket: Socket }
  | { readonly kind: "closed" };

/** One upgraded connection. It is always read, because the server limits what each watch has unread. */
class Channel {
  readonly #key: string;
  readonly #watches = new Map<number, ChannelResponse>();
  readonly #cancelHandshakeTimer: () => void;
  #state: ChannelState;
  #unsent: Frame[] = [];
  #nextId = 0;

  /** @param credentials - the headers of the token */
  constructor(agents: Agents, key: string, address: string, credentials: HttpInit["headers"]) {
    this.#key = key;
    // A server upgrades only a connection on its fast path (ADR 6). An idle one may have left that, at a
    // rejected token.
    const agent = agents.single(address);
    const cancel = upgrade(agent, `${address}/v1/watch`, channelProtocol, credentials, this.#onHandshake);
    this.#state = { kind: "handshake", cancel };
    this.#cancelHandshakeTimer = afterWeakly(handshakeMs, () => this.retire());
  }

  send(head: string, signal: HttpInit["signal"]): Promise<HttpResponse | undefined> {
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
      this.#state = { kind: "retired", socket: this.#state.socket };
      this.#update();
    }
  }

  /** Follows a change of the state or of the watches. Only a channel with a watch keeps the process alive. */
  #update(): void {
    const state = this.#state;
    const { kind } = state;
    const { size } = this.#watches;
    if (size === 0 && (kind === "handshake" || kind === "retired")) return this.#close();
    if (kind === "open" && size === 0) state.socket.unref();
    else if (kind === "open") state.socket.ref();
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
    if (this.#unsent.length === 1) soon?.(this.#flush);
  }

  readonly #flush = (): void => {
    const state = this.#state;
    if (state.kind === "handshake" || state.kind === "closed" || this.#unsent.length === 0) return;
    state.socket.write(encodeFrames(this.#unsent));
    this.#unsent = [];
  };

  readonly #onHandshake = (result: Upgrade): void => {
    if ("socket" in result) this.#open(result.socket);
    // A node that is starting or stopping says nothing about the protocols of its successor.
    else if ("error" in result || result.status === 503) this.#close();
    else this.retire();
  };

  #open(socket: Socket): void {
    this.#cancelHandshakeTimer();
    this.#state = { kind: "open", socket };
    const reader = new FrameReader();
    socket.on("data", (chunk: Buffer) => reader.push(chunk, this.#onFrame));
    socket.on("error", (error) => this.#close(error));
    socket.on("end", () => this.#close(Object.assign(new Error("socket hang up"), { code: "ECONNRESET" })));
    socket.on("timeout", () => this.retire()).setTimeout(silenceMs);
    this.#flush();
  }

  readonly #onFrame = (head: string, body: Uint8Array): void => {
    const [, id, word] = /^(\d+)(?: (\w+))?/.exec(head) ?? [];
    const response = this.#watches.get(Number(id));
    // The watch was cancelled after the server sent this frame.
    if (response === undefined) return;
    const isLast = word !== undefined && word !== "200";
    if (word !== undefined && word !== "end") response.begin(Number(word), new HeadFields(head));
    // The copy keeps an unread event from holding the whole chunk in memory.
    response.push(new Uint8Array(body));
    if (!isLast) return;
    response.complete();
    this.#watches.delete(Number(id));
    this.#update();
  };

  /** Watches that were not sent yet continue plainly, and so get the error that a plain request gets. */
  #close(cause?: unknown): void {
    const state = this.#state;
    const responses = [...this.#watches.values()];
    this.#state = { kind: "closed" };
    this.#watches.clear();
    this.#update();
    if (state.kind === "handshake") {
      this.#cancelHandshakeTimer();
      state.cancel();
      for (const response of responses) response.sendPlainly();
    } else if (state.kind !== "closed") {
      state.socket.destroy();
      for (const response of responses) response.fail(cause);
    }
  }
}

/** The response to one watch on a channel. */
class ChannelResponse extends IncomingResponse {
  /** Returns the request to its caller unsent. */
  readonly sendPlainly: () => void;
  readonly #channel: Channel;
  readonly #id: number;
  /** Bytes that were read, but not acknowledged yet. */
  #readBytes = 0;

  constructor(
    channel: Channel,
    id: number,
    resolve: (response: HttpResponse | undefined) => void,
    reject: (error: Error) => void,
  ) {
    super(resolve, reject);
    this.sendPlainly = () => resolve(undefined);
    this.#channel = channel;
    this.#id = id;
  }

  protected onRead(bytes: number): void {
    this.#readBytes += bytes;
    if (this.#readBytes < acknowledgedBytesMin) return;
    this.#channel.acknowledge(this.#id, this.#readBytes);
    this.#readBytes = 0;
  }

  protected onCancel(): void {
    this.#channel.cancel(this.#id);
  }
}
