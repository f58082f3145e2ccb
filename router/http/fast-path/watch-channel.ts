import type { Socket } from "node:net";
import {
  channelFrameBytesMax,
  channelProtocol,
  channelWatchesMax,
  encodeFrames,
  type Frame,
  FrameReader,
} from "#client/shared";
import { hasToken } from "../auth/gate.ts";
import type { Target } from "../request/target.ts";
import type { ExchangeOptions } from "../server/exchange.ts";
import { stalledMs } from "../server/unread.ts";
import { ChannelExchange, type FrameSink } from "./channel-exchange.ts";
import type { FastPathService } from "./connection.ts";
import { HeadParser, type ParsedFields, readFields } from "./head-parser.ts";

export interface ChannelService extends Pick<FastPathService, "shared" | "requestId" | "admit"> {
  /** Serves the watch, at once or later. Never throws. */
  serveWatch(exchange: ChannelExchange): void;
}

const handshake = `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${channelProtocol}\r\n\r\n`;
const watchLine = /^(\d{1,15}) GET \/v1(?:\/ks\/([!-.0->@-~]+))?\/watch(?:\?([!-~]*))?(?=\r\n|$)/;
const controlLine = /^(\d{1,15}) (?:cancel|read (\d{1,15}))$/;

/**
 * @param bytes - what a connection has received since its last request
 * @returns the headers of a request for a channel that passes all checks. node:http responds to any other.
 */
export function channelRequestIn(
  bytes: Buffer,
  socket: Socket,
  service: ChannelService,
): ParsedFields | undefined {
  const head = new HeadParser();
  if (head.read(bytes, 0) !== "complete" || head.end !== bytes.length) return undefined;
  const { method, url, fields } = head;
  const { upgrade, connection = "" } = fields.headers;
  if (method !== "GET" || url !== "/v1/watch" || fields.contentLength > 0) return undefined;
  if (upgrade !== channelProtocol || !/\bupgrade\b/i.test(connection)) return undefined;
  if (service.shared.closing || socket.readableEnded) return undefined;
  try {
    service.admit(fields, socket);
    return fields;
  } catch {
    return undefined;
  }
}

/**
 * An upgraded connection that carries several watches (ADR 72). Each is an ordinary request, with the token
 * of the upgrade. A frame that breaks the protocol ends the connection.
 */
export class WatchChannel implements FrameSink {
  readonly shared: ExchangeOptions;
  readonly #socket: Socket;
  readonly #service: ChannelService;
  /** The headers of the upgrade. */
  readonly #fields: ParsedFields;
  readonly #reader = new FrameReader();
  readonly #exchanges = new Map<number, ChannelExchange>();
  #unsent: Frame[] = [];

  constructor(socket: Socket, fields: ParsedFields, service: ChannelService) {
    this.shared = service.shared;
    this.#socket = socket;
    this.#service = service;
    this.#fields = fields;
    socket.on("data", (chunk: Buffer) => this.#onData(chunk));
    socket.on("drain", () => this.#countUnread());
    // A half-close is indistinguishable from a client that has gone, which must not keep its watches.
    for (const event of ["end", "error", "timeout"]) socket.on(event, () => socket.destroy());
    socket.once("close", () => this.#closeExchanges());
    socket.setTimeout(stalledMs);
    socket.write(handshake);
    socket.resume();
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  /** The frames of one callback of the event loop share a packet. */
  send(frame: Frame): void {
    this.#unsent.push(frame);
    if (this.#unsent.length === 1) process.nextTick(this.#flush);
  }

  remove(id: number): void {
    this.#exchanges.delete(id);
  }

  /** Closes the connection after the frames that were sent. The client resumes its watches on another. */
  end(): void {
    this.#flush();
    this.#socket.destroySoon();
    this.#closeExchanges();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  #closeExchanges(): void {
    for (const exchange of this.#exchanges.values()) exchange.close();
  }

  readonly #flush = (): void => {
    const frames = this.#unsent;
    this.#unsent = [];
    if (frames.length === 0 || !this.#socket.writable) return;
    this.#socket.write(encodeFrames(frames));
    this.#countUnread();
  };

  #countUnread(): void {
    this.shared.unread.count(this.#socket, this.bufferedBytes);
  }

  #onData(chunk: Buffer): void {
    this.#reader.push(chunk, (head, body) => {
      if (!this.#socket.writable) return;
      const isValid = body.length === 0 && head.length <= channelFrameBytesMax && this.#serve(head);
      if (!isValid) this.destroy();
    });
    if (this.#reader.partialBytes > channelFrameBytesMax) this.destroy();
  }

  /** @returns false if the frame breaks the protocol */
  #serve(head: string): boolean {
    const [control, id, bytes] = controlLine.exec(head) ?? [];
    if (control === undefined) return this.#start(head);
    // The watch may have ended after the client sent this frame.
    const exchange = this.#exchanges.get(Number(id));
    if (bytes === undefined) exchange?.close();
    else exchange?.acknowledge(Number(bytes));
    return true;
  }

  /** @returns false if the frame breaks the protocol */
  #start(head: string): boolean {
    const [line, digits, keyspace, query = ""] = watchLine.exec(head) ?? [];
    const fields = line === undefined ? undefined : readFields(head.slice(line.length));
    const id = Number(digits);
    // The token of the upgrade applies. Ignoring another one could grant more than its sender intended.
    if (fields === undefined || hasToken(fields.headers)) return false;
    if (this.#exchanges.has(id) || this.#exchanges.size === channelWatchesMax) return false;
    const target: Target = { name: "watch", captured: keyspace === undefined ? {} : { keyspace }, query };
    const exchange = new ChannelExchange(fields, target, this.#service.requestId(fields), id, this);
    exchange.address = this.#socket.remoteAddress;
    this.#exchanges.set(id, exchange);
    try {
      exchange.permissions = this.#service.admit(this.#fields, this.#socket).permissions;
    } catch (error) {
      // The token has ended since the upgrade (R83), so no later watch could start here either.
      exchange.failWith(error);
      this.end();
      return true;
    }
    this.#service.serveWatch(exchange);
    return true;
  }
}
