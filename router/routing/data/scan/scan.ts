import { equalBytes, type ScanPage } from "#proto";
import type { ReadPermit } from "../../core/admission/read-admission.ts";
import type { Context } from "../../core/calls/call.ts";
import type { InFlightPermit } from "../../core/calls/in-flight.ts";
import { type Failure, type ScanOutcome, tooBusy } from "../../core/outcome.ts";
import type { KeyRange, KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { Contributions } from "./contributions.ts";
import type { ScanSpec } from "./page-call.ts";
import { type Page, PageRound } from "./page-round.ts";
import { type MergedPage, type PageSize, type Part, ScanMerge } from "./scan-merge.ts";

/** The range to scan and the size of a page. */
export interface ScanParams extends ScanSpec, PageSize {
  /** User keys, not encoded. */
  readonly range: KeyRange;
  /** How many shards are read at a time. Default: all. */
  readonly shardsAtOnce?: number | undefined;
}

/**
 * Reads one page across shards by scatter-gather. Each round requests, in parallel, a share of the page from
 * every part that could still contribute to it. A split, move or leader change affects only one request, or
 * divides one part in two.
 */
export class Scan {
  readonly #context: Context;
  readonly #keyspace: KeyspaceRoutes;
  readonly #params: ScanParams;
  readonly #deadlineMs: number;
  readonly #readPermit: ReadPermit;
  readonly #done: (outcome: ScanOutcome) => void;
  readonly #merge: ScanMerge;
  #round: PageRound<Part> | undefined;
  #requestedPages = 0;
  readonly #pages = new Map<Part, ScanPage>();
  readonly #contributions = new Contributions();
  #attempts = 0;
  #stalenessMs = 0;
  #clockMicros = Number.MAX_SAFE_INTEGER;
  #latestMicros = 0;
  readonly #permit: InFlightPermit;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    params: ScanParams,
    timeoutMs: number,
    permit: InFlightPermit,
    readPermit: ReadPermit,
    done: (outcome: ScanOutcome) => void,
  ) {
    this.#context = context;
    this.#keyspace = keyspace;
    this.#params = { ...params, hasWaited: readPermit.hasWaited, requester: readPermit };
    this.#deadlineMs = context.clock.nowMs() + timeoutMs;
    this.#permit = permit;
    this.#readPermit = readPermit;
    this.#done = done;
    // A forward scan of consecutive shards needs no boundaries, of which there may be thousands.
    const needsBoundaries = params.reverse || keyspace.descriptor.partition === "hash";
    const boundaries = needsBoundaries ? keyspace.sorted.map(({ shard }) => shard.start) : [];
    const endOf = (key: Uint8Array) => context.cache.lookup(keyspace, key)?.shard.end;
    this.#merge = new ScanMerge(keyspace.descriptor, params.range, params.reverse, boundaries, endOf);
  }

  /** Starts the next round. */
  advance(): void {
    const requests = this.#merge.nextRequests(this.#params);
    if (requests.size === 0) return this.#finish(this.#merge.page(this.#params));
    this.#requestedPages = requests.size;
    this.#round = new PageRound(this.#context, this.#keyspace, {
      spec: this.#params,
      timeoutMs: this.#deadlineMs - this.#context.clock.nowMs(),
      shardsAtOnce: this.#params.shardsAtOnce,
      onPage: (part, page) => this.#take(part, page),
      done: (failure) => (failure === undefined ? this.#endRound() : this.#fail(failure)),
    });
    this.#round.start(requests);
  }

  #endRound(): void {
    this.#round?.cancel();
    this.#merge.take(this.#pages);
    this.#pages.clear();
    const page = this.#merge.page(this.#params);
    if (page.isFull) this.#finish(page);
    else this.advance();
  }

  #take(part: Part, page: Page): void {
    const { inFlight, stats } = this.#context;
    const { rows, stalenessMs = 0 } = page;
    this.#attempts += page.attempts;
    this.#contributions.add(page);
    this.#stalenessMs = Math.max(this.#stalenessMs, stalenessMs);
    this.#clockMicros = Math.min(this.#clockMicros, page.clockMicros);
    this.#latestMicros = Math.max(this.#latestMicros, page.clockMicros);
    let bytes = 0;
    for (const { key, stored } of rows) bytes += key.length + stored.value.length;
    this.#readPermit.countPage(rows.length, bytes);
    // Requests for another shard may have filled the budget in which this one has waited (R111).
    if (this.#pages.size + 1 === this.#requestedPages) this.#permit.reactivate();
    if (!inFlight.grow(this.#permit, bytes)) {
      const detail = "this router has too many bytes in flight";
      return this.#fail(tooBusy(stats, "router_in_flight", detail));
    }
    this.#pages.set(part, page);
    if (this.#merge.needsNoMore(this.#pages, this.#params)) this.#endRound();
  }

  /** Returns the rows that are already final as a short page, if the caller makes progress with it. */
  #fail(failure: Failure): void {
    this.#readPermit.countFailure();
    this.#merge.take(this.#pages);
    const { range, reverse } = this.#params;
    const page = this.#merge.page(this.#params);
    const { rest } = page;
    const hasProgress = rest === undefined || !equalBytes(rest, reverse ? range.end : range.start);
    if (hasProgress) return this.#finish(page);
    this.#end();
    this.#done({ ...failure, attempts: this.#attempts + failure.attempts });
  }

  #finish({ items, rest }: MergedPage): void {
    const { name } = this.#keyspace.descriptor;
    for (const { key, stored } of items)
      this.#context.traffic.countValue(name, key, stored.value.length, false);
    this.#end();
    this.#done({
      kind: "scanned",
      items,
      clockMicros: this.#clockMicros,
      ...(this.#latestMicros > this.#clockMicros ? { isMixed: true } : {}),
      ...(rest === undefined ? {} : { rest }),
      ...this.#contributions.all,
      ...(this.#params.consistency === "stale" ? { stalenessMs: this.#stalenessMs } : {}),
    });
  }

  #end(): void {
    this.#round?.cancel();
    this.#permit.release();
  }
}
