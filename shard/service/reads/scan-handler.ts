import {
  appendScanPage,
  decodeScanRequest,
  type RawPage,
  type ScanRequest,
  type ShardDescriptor,
} from "#proto";
import { type Family, missed, type Range, type Rows, type ScanOptions } from "#storage";
import { pageUs } from "../../stats/work.ts";
import { readCountPage } from "../../store/count-page.ts";
import type { RowSource } from "../../store/ranges.ts";
import { earliestExpiryMs, readPage } from "../../store/scan.ts";
import { type Footprint, rangeFootprint } from "../../transactions/footprint.ts";
import type { KeyReadAhead } from "./key-read-ahead.ts";
import { type PendingRead, ReadHandler } from "./read-handler.ts";

/** The fixed costs of a page, a seek and a row, in bytes of the throttle's budget. */
const pageCostBytes = 12 * 1024;
const seekCostBytes = 4 * 1024;
const rowCostBytes = 512;

/** Serves scans and counts, one page per shard and request. */
export class ShardScanHandler extends ReadHandler<ScanRequest> {
  protected override readonly kind = "scan";
  /** Present if the engine has a cache of key order. */
  readAhead: KeyReadAhead | undefined;

  protected override parse(message: Uint8Array, start: number, end: number): ScanRequest {
    return decodeScanRequest(message.subarray(start, end));
  }

  protected override keyOf({ start }: ScanRequest): Uint8Array {
    return start;
  }

  protected override serve(
    read: PendingRead<ScanRequest>,
    descriptor: ShardDescriptor,
    stalenessMs: number | undefined,
  ): void {
    const { request, shard, responder, number } = read;
    const { rows, watermarkMs, clockMicros } = this.stateOf(read);
    const missesBefore = this.engine.caches.readMisses;
    const metered = new MeteredRows(rows);
    const order = rows === this.engine ? this.readAhead?.order : undefined;
    const readRows = request.countOnly ? readCountPage : readPage;
    const page = this.readOrFetch(read, stalenessMs, () =>
      readRows(metered, request, descriptor, watermarkMs, order),
    );
    if (page === missed) return this.throttle.spend(seekCostBytes + metered.costBytes);
    this.readAhead?.resume();
    this.throttle.spend(pageCostBytes + metered.costBytes);
    if (shard.machine.transactions.locks.size > 0) {
      // A page waits for later parts too: it could show a write that followed such a transaction without it
      // (R45).
      const range = footprintOfPage(request, { rest: undefined, upTo: page.upTo });
      if (this.waitsForLocks(read, footprintOfPage(request, page), stalenessMs, range)) return;
    }
    if (this.divertsForExpiry(read, earliestExpiryMs(page.rows), stalenessMs)) return;
    const [first] = page.rows;
    if (first !== undefined) shard.load.sample.add(first, page.rows.at(-2));
    this.countRead(read, missesBefore, pageUs(pageCostBytes + metered.costBytes));
    const sent = request.countOnly ? [] : page.rows;
    const count = request.countOnly ? page.rows.length / 2 : undefined;
    const bytes = sent.reduce((sum, { length }) => sum + length, 0);
    const response = { clockMicros, stalenessMs, rows: sent, rest: page.rest, upTo: page.upTo, count };
    responder.respond(number, response, appendScanPage, bytes);
  }
}

/** Adds up what a page reads. That can be far more than it returns, above all without values. */
class MeteredRows implements RowSource {
  costBytes = 0;
  readonly #source: RowSource;

  constructor(source: RowSource) {
    this.#source = source;
  }

  get(family: Family, key: Uint8Array): Uint8Array | undefined {
    const row = this.#source.get(family, key);
    this.costBytes += rowCostBytes + (row?.length ?? 0);
    return row;
  }

  scan(range: Range, options: ScanOptions): Rows {
    const run = this.#source.scan(range, options);
    this.costBytes += seekCostBytes + (run.rows.length / 2) * rowCostBytes;
    for (const { length } of run.rows) this.costBytes += length;
    return run;
  }
}

/** The keys that a page reports as present or absent. */
function footprintOfPage(request: ScanRequest, { rest, upTo }: Pick<RawPage, "rest" | "upTo">): Footprint {
  const read = { start: request.start, end: upTo ?? request.end };
  const { start, end } = request.keys ?? read;
  const covered = request.reverse ? { start: rest ?? start, end } : { start, end: rest ?? end };
  return rangeFootprint(request.keys === undefined ? covered : { ...read, keys: covered });
}
