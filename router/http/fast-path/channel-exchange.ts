import { acknowledgedBytesMin, type Frame } from "#client/shared";
import type { OutputListener, WatchOutput } from "../handlers/watches/watch-output.ts";
import type { Target } from "../request/target.ts";
import { Exchange, type ExchangeOptions, type OpenStream, type RequestFields } from "../server/exchange.ts";
import { tokenEndProblem } from "../server/server-exchange.ts";

/** A client that has read everything leaves less than this unacknowledged, so its watch resumes. */
const drainedBytesMax = 2 * acknowledgedBytesMin;
/**
 * A larger event is sent in parts. The client sees only whole frames, and reconnects if none arrives for a
 * while, so on a slow connection it would never receive a large one.
 */
const partBytesMax = 32 * 1024;

/** What an exchange needs from its channel. */
export interface FrameSink {
  readonly shared: ExchangeOptions;
  /** The bytes of all watches that the connection has yet to send. */
  readonly bufferedBytes: number;
  send(frame: Frame): void;
  /** The exchange with this id sends nothing more. */
  remove(id: number): void;
}

/**
 * One watch on a channel. Its events count as unread until the client acknowledges them, so a slow consumer
 * pauses its own watch and never the connection.
 */
export class ChannelExchange extends Exchange implements WatchOutput, OpenStream {
  unreadBytes = 0;
  readonly #id: number;
  readonly #channel: FrameSink;
  #listener: OutputListener | undefined;
  #isClosed = false;

  constructor(fields: RequestFields, target: Target, requestId: string, id: number, channel: FrameSink) {
    super("GET", fields, target, requestId, channel.shared);
    this.#id = id;
    this.#channel = channel;
  }

  get bufferedBytes(): number {
    return Math.min(this.unreadBytes, this.#channel.bufferedBytes);
  }

  /** Runs the handler, unless the client has cancelled the watch while it waited for admission. */
  run(handler: () => void): void {
    if (this.#isClosed) this.complete();
    else handler();
  }

  listen(listener: OutputListener): void {
    this.#listener = listener;
  }

  open(head: string, event: string): boolean {
    if (this.ended || this.#isClosed) return false;
    this.#send(` 200\r\n${this.completeResponseHead(200, head)}`, "");
    this.#channel.shared.streams.add(this);
    // The token may have been revoked since the request was authenticated.
    this.checkToken();
    this.write(event);
    return !this.#isClosed;
  }

  write(event: string): void {
    if (this.#isClosed) return;
    const bytes = Buffer.byteLength(event);
    this.account?.sent(bytes);
    this.unreadBytes += bytes;
    if (bytes <= partBytesMax) return this.#send("", event);
    const encoded = Buffer.from(event);
    for (let at = 0; at < bytes; at += partBytesMax) this.#send("", encoded.subarray(at, at + partBytesMax));
  }

  heartbeat(text: string): void {
    this.unreadBytes += Buffer.byteLength(text);
    this.#send("", text);
  }

  end(event: string): void {
    this.#send(" end", event);
    this.close();
  }

  /** The client has consumed this many more bytes of events. */
  acknowledge(bytes: number): void {
    this.unreadBytes = Math.max(0, this.unreadBytes - bytes);
    if (this.unreadBytes <= drainedBytesMax) this.#listener?.drained();
  }

  checkToken(): void {
    const { tokens } = this.#channel.shared;
    const permissions = tokens.refresh(this.permissions);
    if (permissions === undefined) this.#listener?.tokenEnded(tokenEndProblem(tokens, this.permissions));
    else this.permissions = permissions;
  }

  /** Releases all that the watch holds, and sends nothing more. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#channel.remove(this.#id);
    this.#channel.shared.streams.delete(this);
    this.release();
    this.complete();
    this.#listener?.closed();
  }

  protected override get isDisconnected(): boolean {
    return this.#isClosed;
  }

  /** Only an error is sent whole. */
  protected override send(status: number, head: string, body: Uint8Array | string): void {
    this.#send(` ${status}\r\n${head}`, body);
    this.close();
  }

  #send(afterId: string, body: Frame["body"]): void {
    if (!this.#isClosed) this.#channel.send({ head: `${this.#id}${afterId}`, body });
  }
}
