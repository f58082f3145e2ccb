import type { Socket } from "node:net";
import { noBytes } from "#proto";
import { operationOf, resources } from "../api/resources.ts";
import { fullPermissions, type Permissions } from "../auth/access.ts";
import { acceptsPage } from "../handlers/ranges/scan.ts";
import type { BodyLimits, Receiver } from "../request/body.ts";
import { directTarget } from "../request/direct-target.ts";
import type { Target } from "../request/target.ts";
import type { ExchangeOptions } from "../server/exchange.ts";
import { firstReadWindow, nextReadWindow } from "../server/read-window.ts";
import { countedBytesMin, stalledMs } from "../server/unread.ts";
import { type ExchangeOwner, FastExchange } from "./exchange.ts";
import { HeadParser, type ParsedFields } from "./head-parser.ts";

/** The maximum number of pipelined requests in flight. Further ones are not parsed yet. */
const pendingMax = 256;

/** What a fast-path connection needs from the server. */
export interface FastPathService {
  readonly shared: ExchangeOptions;
  limits(): BodyLimits;
  requestId(fields: ParsedFields): string;
  /**
   * Checks host, origin and token for these headers on this connection.
   * @throws Problem
   */
  admit(fields: ParsedFields, socket: Socket): Admission;
  /** Responds to the request, at once or later. Never throws. */
  serve(exchange: FastExchange, body: Uint8Array): void;
  /** Called if the client closes its side in the middle of a request. */
  onTruncated(socket: Socket): void;
}

export interface Admission {
  readonly permissions: Permissions;
  readonly allowedOrigin: string | undefined;
}

/**
 * A connection on the fast path. Parses plain requests of the common data routes and writes their responses
 * directly, without the objects and events that node:http creates per request. At any other request it sends
 * the outstanding responses and then hands the socket over to node:http permanently, so no request is
 * interpreted by two parsers that could disagree.
 */
export class FastConnection implements Receiver {
  /** Bytes reserved in the body budget for a partially received request. */
  reservedBytes = 0;
  readonly #socket: Socket;
  readonly #service: FastPathService;
  readonly #onHandOver: (rest: Buffer) => void;
  readonly #head = new HeadParser();
  /** Of the request in `#head`. */
  #admission: Admission = { permissions: fullPermissions, allowedOrigin: undefined };
  #address: string | undefined;
  /** Requests whose responses have not been sent, in order. */
  readonly #pending: FastExchange[] = [];
  /** How many requests may be in flight. */
  #window = firstReadWindow;
  /** The chunks of a partially received request. */
  #pieces: Buffer[] = [];
  #pieceBytes = 0;
  #wantedBytes = 0;
  /** The size of finished responses that wait for an earlier one. */
  #readyBytes = 0;
  /** Received bytes that must not be parsed yet. */
  #held: Buffer | undefined;
  #isHandingOver = false;
  #isFlushing = false;
  /** Held requests are being parsed. */
  #isReading = false;
  /** The client has closed its side. Its complete requests are still served. */
  #hasClientEnded = false;
  /** Sweeps since the connection became idle, or since a partial request began to arrive. */
  #quietSweeps = 0;

  /** @param onHandOver - called at most once, to give node:http the socket and the unparsed bytes */
  constructor(socket: Socket, service: FastPathService, onHandOver: (rest: Buffer) => void) {
    this.#socket = socket;
    this.#service = service;
    this.#onHandOver = onHandOver;
    socket.on("data", this.#onData);
    socket.on("drain", this.#onDrain);
    socket.on("timeout", this.#onStalled);
    socket.on("end", this.#onEnd);
    socket.on("error", ignore);
    socket.on("close", this.#onClose);
  }

  get isIdle(): boolean {
    return this.#pending.length === 0 && this.#pieces.length === 0 && this.#held === undefined;
  }

  /**
   * Enforces timeouts. Called periodically.
   * @param idleSweepsMax - a connection that is idle for more sweeps than this is closed
   * @param partialSweepsMax - a request that is incomplete for more sweeps than this is handed over to
   *   node:http
   */
  sweep(idleSweepsMax: number, partialSweepsMax: number): void {
    this.#quietSweeps += 1;
    if (this.#socket.writableNeedDrain && !this.#socket.timeout) this.#socket.setTimeout(stalledMs);
    this.#countUnread();
    if (this.#pieces.length > 0) {
      if (this.#quietSweeps > partialSweepsMax) this.#startHandOver(this.#join());
    } else if (!this.isIdle) this.#quietSweeps = 0;
    else if (this.#quietSweeps > idleSweepsMax) this.#socket.destroy();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  readonly #onData = (chunk: Buffer): void => {
    if (this.#pieces.length === 0) {
      this.#quietSweeps = 0;
      this.#read(chunk, false);
      return;
    }
    this.#buffer(chunk);
    if (this.#pieceBytes >= this.#wantedBytes) this.#read(this.#join(), true);
  };

  /** @param isJoined - whether the first request in `bytes` arrived in several chunks */
  #read(bytes: Buffer, isJoined: boolean): void {
    const head = this.#head;
    let at = 0;
    while (at < bytes.length) {
      if (this.#pending.length >= this.#window || this.#socket.writableNeedDrain) {
        this.#hold(bytes.subarray(at));
        return;
      }
      const parsed = head.read(bytes, at);
      const target = parsed === "complete" ? this.#target() : undefined;
      // Hand over a head that is still incomplete after one join: joining it repeatedly would take quadratic
      // time.
      if (target === undefined && (parsed !== "partial" || (isJoined && at === 0))) {
        this.#startHandOver(bytes.subarray(at));
        return;
      }
      const end = target === undefined ? bytes.length + 1 : head.end + head.fields.contentLength;
      if (target === undefined || end > bytes.length) {
        this.#wantedBytes = end - at;
        this.#buffer(bytes.subarray(at));
        return;
      }
      if (this.#mustWait()) {
        this.#hold(bytes.subarray(at));
        return;
      }
      this.#serve(target, end === head.end ? noBytes : bytes.subarray(head.end, end));
      at = end;
    }
  }

  /** Only reads run concurrently, because a request after a write may depend on it (RFC 9112, 9.3.2). */
  #mustWait(): boolean {
    const [first] = this.#pending;
    return first !== undefined && !(isRead(first.method) && isRead(this.#head.method));
  }

  /** @returns undefined if the fast path does not serve this request */
  #target(): Target | undefined {
    const { method, url, fields } = this.#head;
    const target = directTarget(url);
    const operation = target?.name && operationOf(resources[target.name], method);
    if (target === undefined || operation === undefined) return undefined;
    // Only node:http applies backpressure to a stream.
    if (target.name === "scan" && !acceptsPage(fields.headers.accept)) return undefined;
    const { shared, limits } = this.#service;
    const bodyBytesMax = operation.body === undefined ? 0 : limits().bodyBytes;
    if (shared.closing || fields.contentLength > bodyBytesMax) return undefined;
    return this.#isAdmitted(fields) ? target : undefined;
  }

  #isAdmitted(fields: ParsedFields): boolean {
    try {
      this.#admission = this.#service.admit(fields, this.#socket);
    } catch {
      return false;
    }
    return true;
  }

  #serve(target: Target, body: Uint8Array): void {
    const { method, fields } = this.#head;
    const service = this.#service;
    const id = service.requestId(fields);
    const exchange = new FastExchange(method, fields, target, id, service.shared, this.#owner);
    exchange.permissions = this.#admission.permissions;
    this.#address ??= this.#socket.remoteAddress;
    exchange.address = this.#address;
    exchange.allowedOrigin = this.#admission.allowedOrigin;
    exchange.isBlocking = this.#hasBlockedResponses;
    this.#pending.push(exchange);
    service.serve(exchange, body);
  }

  readonly #hasBlockedResponses = (): boolean => this.#readyBytes >= countedBytesMin;

  #buffer(piece: Buffer): void {
    this.#pieces.push(piece);
    this.#pieceBytes += piece.length;
    const { shared, limits } = this.#service;
    if (!shared.budget.receive(this, piece.length, limits().inflightBytes)) this.evict();
  }

  /** Hands the connection over, so that node:http's path sends the error response. */
  evict(): void {
    this.#startHandOver(this.#join());
  }

  #join(): Buffer {
    const bytes = Buffer.concat(this.#pieces, this.#pieceBytes);
    this.#pieces = [];
    this.#pieceBytes = 0;
    this.#service.shared.budget.received(this);
    return bytes;
  }

  #hold(bytes: Buffer): void {
    this.#held = bytes;
    this.#socket.pause();
  }

  #startHandOver(rest: Buffer): void {
    this.#isHandingOver = true;
    this.#hold(rest);
    this.#resume();
  }

  /** Resumes parsing, or the handover, if it was waiting for responses to be sent. */
  readonly #resume = (): void => {
    const held = this.#held;
    if (held === undefined || !this.#socket.writable || this.#socket.writableNeedDrain) return;
    if (this.#isHandingOver) {
      // Wait until the current read has been delivered, because node:http bypasses the socket's own buffer.
      if (this.#pending.length === 0) this.#service.shared.clock.soon(this.#handOver);
    } else if (this.#pending.length < this.#window) {
      this.#held = undefined;
      this.#socket.resume();
      // A request that is rejected at once is flushed from within `#read`, while later ones are still
      // unparsed.
      this.#isReading = true;
      this.#read(held, false);
      this.#isReading = false;
    }
  };

  readonly #handOver = (): void => {
    const rest = this.#held;
    const socket = this.#socket;
    if (rest === undefined || socket.destroyed) return;
    this.#held = undefined;
    socket.off("data", this.#onData);
    socket.off("drain", this.#onDrain);
    socket.off("timeout", this.#onStalled);
    socket.off("end", this.#onEnd);
    socket.off("error", ignore);
    socket.off("close", this.#onClose);
    const buffered = socket.read() as Buffer | null;
    this.#onHandOver(buffered === null ? rest : Buffer.concat([rest, buffered]));
  };

  readonly #onDrain = (): void => {
    if (this.#socket.timeout) this.#socket.setTimeout(0);
    this.#countUnread();
    this.#resume();
    this.#endIfDone();
  };

  /** The client has read nothing for too long. */
  readonly #onStalled = (): void => {
    this.#socket.destroy();
  };

  /** Responses that finish in the same iteration of the event loop are sent in one write. */
  readonly #onResponse = ({ isOverload }: FastExchange, bytes: number): void => {
    this.#readyBytes += bytes;
    this.#window = isOverload ? 1 : nextReadWindow(this.#window, bytes, pendingMax);
    if (this.#pending.length === 1) this.#flush();
    else if (!this.#isFlushing) {
      this.#isFlushing = true;
      process.nextTick(this.#flush);
    }
  };

  readonly #owner: ExchangeOwner = {
    onResponse: this.#onResponse,
    isDisconnected: () => this.#socket.destroyed,
    hasClientEnded: () => this.#hasClientEnded,
    disconnect: () => this.destroy(),
  };

  readonly #flush = (): void => {
    this.#isFlushing = false;
    this.#sendReady();
    this.#countUnread();
    this.#resume();
    this.#endIfDone();
  };

  #countUnread(): void {
    const bytes = this.#readyBytes + this.#socket.writableLength + (this.#held?.length ?? 0);
    this.#service.shared.unread.count(this.#socket, bytes);
  }

  /** Sends what is ready of the responses at the front of the queue. */
  #sendReady(): void {
    const socket = this.#socket;
    let text = "";
    let isCorked = false;
    let isLast = false;
    while (!isLast) {
      const next = this.#pending[0];
      if (next === undefined || next.bytes === 0 || !socket.writable) break;
      this.#readyBytes -= next.bytes;
      for (const piece of next.unsent) {
        if (typeof piece === "string") {
          text += piece;
          continue;
        }
        if (!isCorked) socket.cork();
        isCorked = true;
        socket.write(text, "latin1");
        socket.write(piece);
        text = "";
      }
      next.markSent();
      if (!next.isComplete) break;
      this.#pending.shift();
      isLast = next.isLast;
    }
    if (text !== "") socket.write(text, "latin1");
    if (isCorked) socket.uncork();
    if (isLast) socket.destroySoon();
  }

  readonly #onEnd = (): void => {
    this.#hasClientEnded = true;
    this.#endIfDone();
  };

  /** Closes a half-closed connection after its last response. */
  #endIfDone(): void {
    if (!this.#hasClientEnded || this.#isHandingOver || this.#isReading || !this.#socket.writable) return;
    if (this.#pending.length > 0 || this.#held !== undefined) return;
    if (this.#pieces.length > 0) this.#service.onTruncated(this.#socket);
    else this.#socket.end();
  }

  readonly #onClose = (): void => {
    this.#service.shared.budget.received(this);
    for (const exchange of this.#pending.splice(0)) exchange.release();
  };
}

function isRead(method: string): boolean {
  return method === "GET" || method === "HEAD";
}

/** A socket error is always followed by `close`, which cleans up. */
function ignore(): void {}
