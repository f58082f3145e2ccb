import { type Address, type BootId, type ByteWriter, ProtocolError, readU32 } from "#proto";
import { invariant, type Logger } from "#runtime";
import type { Sender, Transport } from "../transport.ts";
import {
  messageBytesMax,
  RowWriter,
  rowCode,
  rowEnd,
  rowHeadBytes,
  rowNumber,
  rowsMax,
  status,
  tagBytes,
  tagOf,
} from "./frames.ts";
import { Answers } from "./response-queue.ts";
import type { RpcStats } from "./stats.ts";

/** So many requests of one message that cannot be read, and the rest of it is not tried: each costs an exception (R40). */
const unreadableMax = 8;
/** Processes remembered; routers come under ever new addresses: the oldest go. */
const askersMax = 4_096;

/**
 * Takes one request: its body is `message` from `start` to `end`, which may pin a larger buffer. It is answered
 * with `asker.answer(number, …)`, now or later, once; without an answer whoever asked waits to its deadline.
 * One that cannot be read is thrown back as a `ProtocolError`: it is counted, and its sender named.
 */
export type RequestHandler = (
  asker: Asker,
  number: number,
  message: Uint8Array,
  start: number,
  end: number,
) => void;

/** A process that asks. */
export interface Asker extends Sender {
  /**
   * Answers a request with what `append` writes of `value`; it leaves with the next flush.
   * @param bytes - of the answer, roughly, where it may be large
   */
  answer<T>(number: number, value: T, append: (to: ByteWriter, value: T) => void, bytes?: number): void;
}

/** One process that asks, and the answers that wait for the next flush to it. */
class Answered implements Asker {
  readonly address: Address;
  readonly boot: BootId;
  /** Begins all that it asks and is answered. */
  readonly tag: number;
  readonly rows: RowWriter;
  /** Another process took its place: answers would mean nothing to it. */
  gone = false;
  readonly #open: (asker: Answered, bytes: number) => void;

  constructor({ address, boot }: Sender, open: (asker: Answered, bytes: number) => void) {
    this.address = address;
    this.boot = boot;
    this.tag = tagOf(boot);
    this.rows = new RowWriter(this.tag);
    this.#open = open;
  }

  answer<T>(number: number, value: T, append: (to: ByteWriter, value: T) => void, bytes = 0): void {
    this.#open(this, bytes);
    append(this.rows.begin(number, status.served), value);
  }
}

export interface RpcServerOptions {
  readonly transport: Transport;
  readonly logger: Logger;
  readonly stats: RpcStats;
}

/** The answering side of `Rpc`: all that is answered to one process between two flushes is one message. */
export class RpcServer {
  readonly #options: RpcServerOptions;
  readonly #wantFlush: () => void;
  readonly #answers: Answers;
  readonly #handlers = new Map<number, RequestHandler>();
  readonly #askers = new Map<Address, Answered>();
  #open: Answered[] = [];

  constructor(options: RpcServerOptions) {
    this.#options = options;
    this.#answers = new Answers(options.transport);
    this.#wantFlush = options.transport.onFlush(() => this.#flush());
  }

  serve(method: number, handler: RequestHandler): void {
    invariant(!this.#handlers.has(method), `method ${method} already has a handler`);
    this.#handlers.set(method, handler);
  }

  /** Hands each request of a message to its handler. @returns false when it is malformed */
  onMessage(from: Sender, message: Uint8Array): boolean {
    const asker = this.#askerOf(from);
    if (message.length < tagBytes || readU32(message, 0) !== asker.tag) return false;
    let at = tagBytes;
    let unreadable = 0;
    for (let count = 0; at < message.length; count++) {
      const end = rowEnd(message, at);
      if (end === 0 || count === rowsMax) return false;
      if (!this.#hand(asker, message, at, end) && ++unreadable === unreadableMax) return false;
      at = end;
    }
    return unreadable === 0;
  }

  /** Nobody at these addresses waits for answers any more. */
  forget(which: (to: Address) => boolean): void {
    this.#options.stats.responsesLost += this.#answers.forget(which);
  }

  /** Another process has taken the place of the one that asked. */
  replaced(address: Address): void {
    const asker = this.#askers.get(address);
    if (asker === undefined) return;
    asker.gone = true;
    this.#askers.delete(address);
  }

  /** @returns false when the request cannot be read; whoever asked hears nothing */
  #hand(asker: Answered, message: Uint8Array, at: number, end: number): boolean {
    const { stats, logger } = this.#options;
    const number = rowNumber(message, at);
    const handler = this.#handlers.get(rowCode(message, at));
    if (handler === undefined) {
      stats.unservedRequests++;
      this.#begin(asker, 0);
      asker.rows.begin(number, status.unserved);
      return true;
    }
    stats.served++;
    try {
      handler(asker, number, message, at + rowHeadBytes, end);
    } catch (error) {
      if (error instanceof ProtocolError) return false;
      logger.error({ err: error, from: asker.address }, "request handler threw");
    }
    return true;
  }

  #askerOf(from: Sender): Answered {
    const known = this.#askers.get(from.address);
    if (known !== undefined && known.boot === from.boot) return known;
    this.replaced(from.address);
    const asker = new Answered(from, (to, bytes) => this.#begin(to, bytes));
    this.#askers.set(from.address, asker);
    if (this.#askers.size > askersMax) {
      for (const oldest of this.#askers.keys()) {
        this.#askers.delete(oldest);
        break;
      }
    }
    return asker;
  }

  #begin(asker: Answered, bytes: number): void {
    const { rows } = asker;
    if (rows.length + bytes > messageBytesMax) this.#handOver(asker);
    if (rows.length > 0) return;
    this.#open.push(asker);
    this.#wantFlush();
  }

  #flush(): void {
    const askers = this.#open;
    if (askers.length === 0) return;
    this.#open = [];
    for (const asker of askers) this.#handOver(asker);
  }

  #handOver({ address, rows, gone }: Answered): void {
    if (rows.length === 0) return;
    const message = rows.take();
    if (gone) return;
    const sent = this.#answers.send(address, message);
    if (sent === "queued") return;
    const busy = new RowWriter(readU32(message, 0));
    for (let at = tagBytes; at < message.length; at = rowEnd(message, at)) {
      this.#options.stats.responsesLost++;
      busy.begin(rowNumber(message, at), status.busy);
    }
    if (sent === "window_full") this.#options.transport.send(address, "response", busy.take(), "urgent");
  }
}
