import { itemOverheadBytes, type ScanOutcome } from "#router/routing";
import { cursorOf } from "../../request/key-range.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf, servedHead } from "../failures.ts";
import { type ItemFormat, ItemWriter } from "./item-writer.ts";
import { bytesOfItems, type ChunkIntent, readChunk, type Scanned, scannedHead } from "./scan-lines.ts";

/**
 * A level may need a read for each result. Its page starts none after this long, or after a quarter of the
 * timeout, so that it arrives before the client retries.
 */
const levelMsMax = 500;

/**
 * Responds with one page of a scan. It is one read, unless it lists a level or the principal is limited to
 * its share (R86). It is then read and formatted in chunks, between which the process serves others.
 */
export class ScanPage {
  readonly #context: HandlerContext;
  readonly #exchange: Exchange;
  readonly #deadlineMs: number;
  /** No chunk starts after this time. */
  readonly #lastStartMs: number;
  readonly #body: ItemWriter;
  #hasItems = false;
  /** The remainder of the page. */
  #intent: ChunkIntent;
  /** The chunks so far, without their items. */
  #scanned: Scanned | undefined;
  #bytes = 0;

  constructor(context: HandlerContext, exchange: Exchange, intent: ChunkIntent, format: ItemFormat) {
    this.#body = new ItemWriter(format);
    this.#context = context;
    this.#exchange = exchange;
    this.#intent = intent;
    const { level, timeoutMs } = intent;
    const nowMs = context.clock.nowMs();
    this.#deadlineMs = nowMs + timeoutMs;
    this.#lastStartMs = nowMs + (level === undefined ? timeoutMs : Math.min(levelMsMax, timeoutMs / 4));
  }

  next(): void {
    const isUrgent = this.#scanned !== undefined;
    readChunk(this.#context.router, this.#exchange, this.#intent, isUrgent, (outcome, isReduced) =>
      this.#take(outcome, isReduced),
    );
  }

  #take(outcome: ScanOutcome, isReduced: boolean): void {
    const { clock, nodeName } = this.#context;
    const earlier = this.#scanned;
    if (outcome.kind === "failed") {
      // As in the router, a failure after the first rows makes the page short.
      if (earlier !== undefined) this.#respond(earlier);
      else this.#exchange.fail(problemOf(outcome, servedHead(outcome, nodeName)));
      return;
    }
    const { items, rest } = outcome;
    const bytes = bytesOfItems(items);
    const limit = this.#intent.limit - items.length;
    const maxBytes = this.#intent.maxBytes - bytes - items.length * itemOverheadBytes;
    // The first item of a chunk may have any size, but only that of a page may exceed the page's.
    if (maxBytes < 0 && earlier !== undefined) return this.#respond(earlier);
    this.#bytes += bytes;
    if (!this.#exchange.admitRead(this.#bytes)) return;
    this.#body.expect(items);
    if (earlier === undefined) this.#body.ascii('{"items":[');
    for (const item of items) {
      if (this.#hasItems) this.#body.ascii(",");
      this.#body.item(item);
      this.#hasItems = true;
    }
    const scanned = joined(earlier, outcome);
    const mayContinue = isReduced && clock.nowMs() < this.#lastStartMs;
    const timeoutMs = mayContinue ? Math.floor(this.#deadlineMs - clock.nowMs()) : 0;
    if (rest === undefined || Math.min(limit, maxBytes, timeoutMs) <= 0) return this.#respond(scanned);
    const { range, reverse } = this.#intent;
    const remainder = reverse ? { ...range, end: rest } : { ...range, start: rest };
    this.#scanned = scanned;
    this.#intent = { ...this.#intent, range: remainder, limit, maxBytes, timeoutMs };
    this.next();
  }

  #respond(scanned: Scanned): void {
    this.#body.ascii(`],"cursor":${JSON.stringify(cursorOf(scanned.rest))}}`);
    const head = scannedHead(scanned, this.#context.nodeName);
    this.#exchange.respond(
      200,
      `${head}Kvorum-Multiplex: true\r\nContent-Type: application/json\r\n`,
      this.#body.written,
    );
  }
}

/** Describes two consecutive chunks together, without their items. */
function joined(earlier: Scanned | undefined, later: Scanned): Scanned {
  if (earlier === undefined) return { ...later, items: [] };
  const { stalenessMs } = later;
  return {
    ...later,
    items: [],
    shards: [...new Set([...earlier.shards, ...later.shards])],
    nodes: [...new Set([...earlier.nodes, ...later.nodes])],
    ...(stalenessMs === undefined ? {} : { stalenessMs: Math.max(stalenessMs, earlier.stalenessMs ?? 0) }),
  };
}
