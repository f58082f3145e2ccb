import type { Address } from "#proto";
import type { Clock, Logger } from "#runtime";
import type { Transport } from "../transport.ts";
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
} from "./frames.ts";
import type { Request } from "./request.ts";
import { RequestTable } from "./request-table.ts";
import type { RpcFailure, RpcStats } from "./stats.ts";

/** What waits for the next flush to one address. */
interface Lane {
  readonly to: Address;
  readonly rows: RowWriter;
}

export interface RpcClientOptions {
  readonly transport: Transport;
  readonly tag: number;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly stats: RpcStats;
}

/**
 * The asking side of `Rpc`: all that goes to one address between two flushes is one message. Nothing is sent
 * again, and nothing times out here: a request's deadline is its maker's.
 */
export class RpcClient {
  readonly #options: RpcClientOptions;
  readonly #wantFlush: () => void;
  readonly #requests = new RequestTable();
  readonly #lanes = new Map<Address, Lane>();
  #open: Lane[] = [];

  constructor(options: RpcClientOptions) {
    this.#options = options;
    this.#wantFlush = options.transport.onFlush(() => this.#flush());
  }

  get pending(): number {
    return this.#requests.size;
  }

  /** @param bytes - of the body, roughly, where it may be large */
  send(to: Address, method: number, request: Request, bytes = 0): void {
    this.#options.stats.calls++;
    let lane = this.#lanes.get(to);
    if (lane === undefined) {
      lane = { to, rows: new RowWriter(this.#options.tag) };
      this.#lanes.set(to, lane);
    }
    if (lane.rows.length + bytes > messageBytesMax) this.#handOver(lane);
    if (lane.rows.length === 0) {
      this.#open.push(lane);
      this.#wantFlush();
    }
    request.to = to;
    request.write(lane.rows.begin(this.#requests.add(request), method));
  }

  /** The request hears nothing more. */
  forget(request: Request): boolean {
    return this.#requests.remove(request);
  }

  /** Fails what is under way to these addresses. */
  failAll(reason: RpcFailure, which: (to: Address) => boolean): void {
    for (const request of this.#requests.filter(({ to }) => which(to))) this.fail(request, reason, true);
    for (const [to, { rows }] of this.#lanes) if (which(to) && rows.length === 0) this.#lanes.delete(to);
  }

  /** Hands each answer of a message to whose it is. @returns false when it is malformed */
  onMessage(from: Address, message: Uint8Array): boolean {
    let at = tagBytes;
    for (let count = 0; at < message.length; count++) {
      const end = rowEnd(message, at);
      if (end === 0 || count === rowsMax) return false;
      const request = this.#requests.get(rowNumber(message, at));
      if (request === undefined || request.to !== from) this.#options.stats.unknownResponses++;
      else this.#answer(request, rowCode(message, at), message, at + rowHeadBytes, end);
      at = end;
    }
    return true;
  }

  #answer(request: Request, code: number, message: Uint8Array, start: number, end: number): void {
    if (code === status.busy || code === status.unserved) {
      this.fail(request, code === status.busy ? "too_busy" : "unreachable", true);
      return;
    }
    if (code !== status.served) {
      this.#options.stats.unknownResponses++;
      return;
    }
    this.forget(request);
    this.#options.stats.answered++;
    try {
      request.answered(message, start, end);
    } catch (error) {
      this.#options.logger.error({ err: error }, "response callback threw");
    }
  }

  /** Ends a request that is still under way. */
  fail(request: Request, reason: RpcFailure, sent: boolean): void {
    if (!this.forget(request)) return;
    this.#options.stats.failed[reason]++;
    try {
      request.failed(reason, sent);
    } catch (error) {
      this.#options.logger.error({ err: error, reason }, "failure callback threw");
    }
  }

  #flush(): void {
    const lanes = this.#open;
    if (lanes.length === 0) return;
    this.#open = [];
    for (const lane of lanes) this.#handOver(lane);
  }

  #handOver({ to, rows }: Lane): void {
    if (rows.length === 0) return;
    const message = rows.take();
    const sent = this.#options.transport.send(to, "request", message);
    if (sent === "queued") return;
    const reason = sent === "window_full" ? "too_busy" : sent;
    this.#options.clock.soon(() => {
      for (let at = tagBytes; at < message.length; at = rowEnd(message, at)) {
        const request = this.#requests.get(rowNumber(message, at));
        if (request !== undefined) this.fail(request, reason, false);
      }
    });
  }
}
