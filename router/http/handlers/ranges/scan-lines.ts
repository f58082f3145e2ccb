import type { Level, Router, ScanIntent, ScannedItem, ScanOutcome } from "#router/routing";
import { Problem, problemFields } from "../../api/problem.ts";
import { cursorOf } from "../../request/key-range.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { ServerExchange } from "../../server/server-exchange.ts";
import type { HandlerContext } from "../context.ts";
import { headOfMany, type NodeName, problemOf, servedHead } from "../failures.ts";
import { type ItemFormat, itemLines } from "./item-writer.ts";

/** The size of the chunks in which a stream is read and written. */
const chunkLimits = { limit: 1_000, maxBytes: 1024 * 1024 };
/** With heartbeats, the time limit of a chunk. The command gives a stream up after 15 s of silence. */
const heartbeatMsMax = 10_000;

/** What a stream writes for a chunk without keys, so that a long run of omitted keys is no silence (R138). */
export function heartbeatOf({ headers }: Exchange): string {
  return headers["kvorum-heartbeat"] === "1" ? "\n" : "";
}

/** The remainder of a scan, with the size of its next chunk. */
export interface ChunkIntent extends ScanIntent {
  /** Present if the scan has a delimiter. */
  readonly level?: Level | undefined;
}

/** A scan without its per-chunk limits. */
export type ScanSpec = Omit<ChunkIntent, "limit" | "maxBytes">;

export type Scanned = Exclude<ScanOutcome, { kind: "failed" }>;

export interface LinesOptions extends HandlerContext {
  readonly isClosing: () => boolean;
  readonly format: ItemFormat;
}

/**
 * Streams a scan as NDJSON. It applies backpressure: the next chunk is read only after the previous one has
 * been written, and only a key is kept in between.
 */
export class ScanLines {
  readonly #options: LinesOptions;
  readonly #exchange: ServerExchange;
  #spec: ScanSpec;
  #left: number;
  #isOpen = false;

  /** @param limit - the maximum number of items */
  constructor(options: LinesOptions, exchange: ServerExchange, spec: ScanSpec, limit: number) {
    this.#options = options;
    this.#exchange = exchange;
    const timeoutMs =
      heartbeatOf(exchange) === "" ? spec.timeoutMs : Math.min(spec.timeoutMs, heartbeatMsMax);
    this.#spec = { ...spec, timeoutMs };
    this.#left = limit;
  }

  next(): void {
    if (this.#exchange.response.destroyed) return;
    if (this.#options.isClosing())
      return this.#fail(new Problem("unavailable", "this node is shutting down"));
    const limit = Math.min(this.#left, chunkLimits.limit);
    const maxBytes = Math.min(
      chunkLimits.maxBytes,
      this.#exchange.account?.sliceBytes ?? Number.POSITIVE_INFINITY,
    );
    const intent = { ...this.#spec, limit, maxBytes };
    readChunk(this.#options.router, this.#exchange, intent, false, (outcome) => this.#take(outcome));
  }

  #take(outcome: ScanOutcome): void {
    const { nodeName, format } = this.#options;
    if (outcome.kind === "failed") return this.#fail(problemOf(outcome, servedHead(outcome, nodeName)));
    const { items, rest } = outcome;
    if (!this.#isOpen && !this.#exchange.admitRead(bytesOfItems(items))) return;
    const lines = itemLines(items, format);
    if (!this.#isOpen && !this.#open(outcome)) return;
    const { method } = this.#exchange;
    this.#left -= items.length;
    if (rest === undefined || this.#left === 0 || method === "HEAD") {
      this.#exchange.end(method === "HEAD" ? "" : lines);
      return;
    }
    const { range, reverse } = this.#spec;
    this.#spec = { ...this.#spec, range: reverse ? { ...range, end: rest } : { ...range, start: rest } };
    this.#exchange.write(items.length > 0 ? lines : heartbeatOf(this.#exchange), () => this.next());
  }

  #open(outcome: Scanned): boolean {
    const head = scannedHead(outcome, this.#options.nodeName);
    this.#isOpen = this.#exchange.open(200, `${head}Content-Type: application/x-ndjson\r\n`);
    return this.#isOpen;
  }

  /** An error before the first line is an ordinary error response. A later one becomes the last line. */
  #fail(problem: Problem): void {
    const { requestId, response } = this.#exchange;
    if (!this.#isOpen) return this.#exchange.fail(problem);
    const { range, reverse } = this.#spec;
    const error = problemFields(problem, requestId, undefined);
    response.end(`${JSON.stringify({ error, cursor: cursorOf(reverse ? range.end : range.start) })}\n`);
  }
}

/** @param isReduced - the read was smaller than the caller wanted */
type TakeChunk = (outcome: ScanOutcome, isReduced: boolean) => void;

/**
 * Reads the next keys of a scan, or the next results of its level.
 * @param isUrgent - see `ScanChunk`
 */
export function readChunk(
  router: Pick<Router, "scan">,
  exchange: Exchange,
  intent: ChunkIntent,
  isUrgent: boolean,
  take: TakeChunk,
): void {
  const { level } = intent;
  if (level === undefined) return readRows(router, exchange, intent, isUrgent, take);
  readRows(router, exchange, level.narrow(intent), isUrgent, (outcome) =>
    take(outcome.kind === "failed" ? outcome : level.collapse(outcome, intent), true),
  );
}

/** Reads through the principal's account, which under overload may delay and reduce the read (R86). */
function readRows(
  router: Pick<Router, "scan">,
  { account }: Exchange,
  intent: ScanIntent,
  isUrgent: boolean,
  take: TakeChunk,
): void {
  if (account === undefined) return router.scan(intent, (outcome) => take(outcome, false));
  account.scanChunk({
    size: intent,
    timeoutMs: intent.timeoutMs,
    isUrgent,
    read: ({ limit, maxBytes, shardsAtOnce, isPaced, requester }, done) =>
      router.scan({ shardsAtOnce, isPaced, requester, ...intent, limit, maxBytes }, (outcome) => {
        // Formatting the items is part of the chunk's work.
        take(outcome, limit < intent.limit || maxBytes < intent.maxBytes);
        done(outcome.kind === "failed" ? undefined : bytesOfItems(outcome.items));
      }),
    reject: (failure) => take(failure, false),
  });
}

/** The size of the items' keys and values. */
export function bytesOfItems(items: readonly ScannedItem[]): number {
  return items.reduce((sum, { key, stored }) => sum + key.length + stored.value.length, 0);
}

/** The headers of a scan response, except for `Content-Type`. */
export function scannedHead(
  outcome: Pick<Scanned, "shards" | "nodes"> & { readonly stalenessMs?: number | undefined },
  nodeName: NodeName,
): string {
  const { stalenessMs } = outcome;
  const staleness = stalenessMs === undefined ? "" : `Kvorum-Staleness-Ms: ${Math.ceil(stalenessMs)}\r\n`;
  return `${headOfMany(outcome, nodeName)}${staleness}Cache-Control: no-cache\r\n`;
}
