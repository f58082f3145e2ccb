import type { Socket } from "node:net";
import { noBytes } from "#proto";
import { resources } from "../api/resources.ts";
import { fullGrant, type Grant } from "../auth/access.ts";
import type { BodyLimits, Receiver } from "../request/body.ts";
import { keyTarget, type Target } from "../request/target.ts";
import type { Exchange, ExchangeOptions } from "../server/exchange.ts";
import { firstReadWindow, nextReadWindow } from "../server/read-window.ts";
import { countedBytesMin, stalledMs } from "../server/unread.ts";
import { DirectExchange } from "./exchange.ts";
import { type DirectFields, DirectHead } from "./head-parser.ts";

/** So many requests may wait for their answers before more are read. */
const waitingMax = 256;

/** What the server does for its direct connections. */
export interface DirectService {
  readonly shared: ExchangeOptions;
  limits(): BodyLimits;
  requestId(fields: DirectFields): string;
  /** What the fields entitle to, on this connection. @throws Problem */
  admit(fields: DirectFields, socket: Socket): Admission;
  /** Answers the exchange, now or later, whatever goes wrong. */
  serve(exchange: Exchange, body: Uint8Array): void;
  /** The client has ended in the middle of a request. */
  cutShort(socket: Socket): void;
}

export interface Admission {
  readonly grant: Grant;
  readonly allowedOrigin: string | undefined;
}

/**
 * A client's connection as long as it sends nothing but plain requests for keys: read and answered here, without
 * node:http's objects and events for each. What is anything else is left to node:http, with the connection, once
 * all before it is answered; so nothing has two readers that could understand it differently.
 */
export class DirectConnection implements Receiver {
  /** Bytes taken from the budget for a request that is not whole yet. */
  reservedBytes = 0;
  readonly #socket: Socket;
  readonly #service: DirectService;
  readonly #onLeave: (rest: Buffer) => void;
  readonly #head = new DirectHead();
  #admission: Admission = { grant: fullGrant, allowedOrigin: undefined };
  /** Those that `#admission` was given for. */
  #admitted: DirectFields | undefined;
  /** In the order of their answers. */
  readonly #waiting: DirectExchange[] = [];
  /** How many requests may be in flight. */
  #window = firstReadWindow;
  /** A request that is not whole yet. */
  #pieces: Buffer[] = [];
  #pieceBytes = 0;
  #wantedBytes = 0;
  /** Of answers that wait for those before them. */
  #readyBytes = 0;
  /** What came and must not be read yet. */
  #held: Buffer | undefined;
  #isLeaving = false;
  #isFlushing = false;
  /** Held requests are being parsed. */
  #isReading = false;
  /** The client has closed its side. Its complete requests are still served. */
  #hasClientEnded = false;
  /** Looks at this connection since it became idle, or since a request began to come that is not whole yet. */
  #quietLooks = 0;

  /** @param onLeave - called at most once: node:http goes on with the socket, beginning with `rest` */
  constructor(socket: Socket, service: DirectService, onLeave: (rest: Buffer) => void) {
    this.#socket = socket;
    this.#service = service;
    this.#onLeave = onLeave;
    socket.on("data", this.#onData);
    socket.on("drain", this.#onDrain);
    socket.on("timeout", this.#onStalled);
    socket.on("end", this.#onEnd);
    socket.on("error", ignore);
    socket.on("close", this.#onClose);
  }

  get isIdle(): boolean {
    return this.#waiting.length === 0 && this.#pieces.length === 0 && this.#held === undefined;
  }

  /**
   * To be called every now and then.
   * @param looksMax - a connection that was idle for so many is closed
   * @param looksOfRequestMax - a request that has been coming for so many is left to node:http, which has limits
   */
  look(looksMax: number, looksOfRequestMax: number): void {
    this.#quietLooks += 1;
    if (this.#socket.writableNeedDrain && !this.#socket.timeout) this.#socket.setTimeout(stalledMs);
    this.#countUnread();
    if (this.#pieces.length > 0) {
      if (this.#quietLooks > looksOfRequestMax) this.#leave(this.#join());
    } else if (!this.isIdle) this.#quietLooks = 0;
    else if (this.#quietLooks > looksMax) this.#socket.destroy();
  }

  /** The next request is asked again what it is entitled to. */
  admitAnew(): void {
    this.#admitted = undefined;
  }

  destroy(): void {
    this.#socket.destroy();
  }

  readonly #onData = (chunk: Buffer): void => {
    if (this.#pieces.length === 0) {
      this.#quietLooks = 0;
      this.#read(chunk, false);
      return;
    }
    this.#keep(chunk);
    if (this.#pieceBytes >= this.#wantedBytes) this.#read(this.#join(), true);
  };

  /** @param isJoined - its first request came in pieces */
  #read(bytes: Buffer, isJoined: boolean): void {
    const head = this.#head;
    let at = 0;
    while (at < bytes.length) {
      if (this.#waiting.length >= this.#window || this.#socket.writableNeedDrain) {
        this.#hold(bytes.subarray(at));
        return;
      }
      const verdict = head.read(bytes, at);
      const target = verdict === "whole" ? this.#target() : undefined;
      // A head that is still not whole is no longer a plain one: joining it again and again would take long.
      if (target === undefined && (verdict !== "part" || (isJoined && at === 0))) {
        this.#leave(bytes.subarray(at));
        return;
      }
      const end = target === undefined ? bytes.length + 1 : head.end + head.fields.contentLength;
      if (target === undefined || end > bytes.length) {
        this.#wantedBytes = end - at;
        this.#keep(bytes.subarray(at));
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

  /** Only reads are done side by side: what comes behind a write may count on it (RFC 9112, 9.3.2). */
  #mustWait(): boolean {
    const [first] = this.#waiting;
    return first !== undefined && !(isRead(first.method) && isRead(this.#head.method));
  }

  /** @returns undefined: not for this way */
  #target(): Target | undefined {
    const { method, url, fields } = this.#head;
    const target = keyTarget(url);
    if (target === undefined || !resources.key.methods.includes(method)) return undefined;
    const { shared, limits } = this.#service;
    if (shared.closing || fields.contentLength > (method === "PUT" ? limits().bodyBytes : 0))
      return undefined;
    return this.#isAdmitted(fields) ? target : undefined;
  }

  /** All that depends on the fields and the connection alone is found out when they are first seen. */
  #isAdmitted(fields: DirectFields): boolean {
    if (fields === this.#admitted) return true;
    try {
      this.#admission = this.#service.admit(fields, this.#socket);
    } catch {
      return false;
    }
    this.#admitted = fields;
    return true;
  }

  #serve(target: Target, body: Uint8Array): void {
    const { method, fields } = this.#head;
    const service = this.#service;
    const id = service.requestId(fields);
    const exchange = new DirectExchange(method, fields, target, id, service.shared, this.#onAnswer);
    exchange.grant = this.#admission.grant;
    exchange.allowedOrigin = this.#admission.allowedOrigin;
    exchange.isBlocking = this.#hasBlockedResponses;
    this.#waiting.push(exchange);
    service.serve(exchange, body);
  }

  readonly #hasBlockedResponses = (): boolean => this.#readyBytes >= countedBytesMin;

  #keep(piece: Buffer): void {
    this.#pieces.push(piece);
    this.#pieceBytes += piece.length;
    const { shared, limits } = this.#service;
    if (!shared.budget.receive(this, piece.length, limits().inflightBytes)) this.giveWay();
  }

  /** To be told there why. */
  giveWay(): void {
    this.#leave(this.#join());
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

  #leave(rest: Buffer): void {
    this.#isLeaving = true;
    this.#hold(rest);
    this.#goOn();
  }

  /** Reads on, or leaves, where that had to wait for answers. */
  readonly #goOn = (): void => {
    const held = this.#held;
    if (held === undefined || !this.#socket.writable || this.#socket.writableNeedDrain) return;
    if (this.#isLeaving) {
      // All that is being read now must have come: what node:http reads goes past the socket's own buffer.
      if (this.#waiting.length === 0) this.#service.shared.clock.soon(this.#handOver);
    } else if (this.#waiting.length < this.#window) {
      this.#held = undefined;
      this.#socket.resume();
      // A request that is rejected at once is flushed from within `#read`, while later ones are still unparsed.
      this.#isReading = true;
      this.#read(held, false);
      this.#isReading = false;
    }
  };

  readonly #handOver = (): void => {
    const [rest, socket] = [this.#held, this.#socket];
    if (rest === undefined || socket.destroyed) return;
    this.#held = undefined;
    socket.off("data", this.#onData);
    socket.off("drain", this.#onDrain);
    socket.off("timeout", this.#onStalled);
    socket.off("end", this.#onEnd);
    socket.off("error", ignore);
    socket.off("close", this.#onClose);
    const buffered = socket.read() as Buffer | null;
    this.#onLeave(buffered === null ? rest : Buffer.concat([rest, buffered]));
  };

  readonly #onDrain = (): void => {
    if (this.#socket.timeout) this.#socket.setTimeout(0);
    this.#countUnread();
    this.#goOn();
    this.#endIfDone();
  };

  /** Nothing was read for too long. */
  readonly #onStalled = (): void => {
    this.#socket.destroy();
  };

  /** Where others may be answered in this turn, too, they go out together. */
  readonly #onAnswer = ({ bytes, isOverload }: DirectExchange): void => {
    this.#readyBytes += bytes;
    this.#window = isOverload ? 1 : nextReadWindow(this.#window, bytes, waitingMax);
    if (this.#waiting.length === 1) this.#flush();
    else if (!this.#isFlushing) {
      this.#isFlushing = true;
      process.nextTick(this.#flush);
    }
  };

  readonly #flush = (): void => {
    this.#isFlushing = false;
    this.#sendReady();
    this.#countUnread();
    this.#goOn();
    this.#endIfDone();
  };

  #countUnread(): void {
    const bytes = this.#readyBytes + this.#socket.writableLength + (this.#held?.length ?? 0);
    this.#service.shared.unread.count(this.#socket, bytes);
  }

  /** Sends the answers whose turn it is. */
  #sendReady(): void {
    const socket = this.#socket;
    let text = "";
    for (;;) {
      const next = this.#waiting[0];
      if (next?.text === undefined || !socket.writable) break;
      this.#waiting.shift();
      this.#readyBytes -= next.bytes;
      text += next.text;
      const { body } = next;
      if (body !== undefined) {
        socket.cork();
        socket.write(text, "latin1");
        socket.write(body);
        socket.uncork();
        text = "";
      }
      if (next.isLast) {
        if (text !== "") socket.write(text, "latin1");
        socket.destroySoon();
        return;
      }
    }
    if (text !== "") socket.write(text, "latin1");
  }

  readonly #onEnd = (): void => {
    this.#hasClientEnded = true;
    this.#endIfDone();
  };

  /** Closes a half-closed connection after its last response. */
  #endIfDone(): void {
    if (!this.#hasClientEnded || this.#isLeaving || this.#isReading || !this.#socket.writable) return;
    if (this.#waiting.length > 0 || this.#held !== undefined) return;
    if (this.#pieces.length > 0) this.#service.cutShort(this.#socket);
    else this.#socket.end();
  }

  readonly #onClose = (): void => {
    this.#service.shared.budget.received(this);
    for (const exchange of this.#waiting.splice(0)) exchange.release();
  };
}

function isRead(method: string): boolean {
  return method === "GET" || method === "HEAD";
}

/** What is wrong with a socket ends it: `close` follows. */
function ignore(): void {}
