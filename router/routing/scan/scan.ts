import { equalBytes, type ScanPage } from "#proto";
import type { Context } from "../calls/call.ts";
import { type Failure, failureOf, type PageOutcome, type ScanOutcome } from "../outcome.ts";
import type { KeyRange, KeyspaceRoutes } from "../routes/route-map.ts";
import { Contributions } from "./contributions.ts";
import { PageCall, type ScanSpec } from "./page-call.ts";
import { type PageSize, type Part, ScanMerge } from "./scan-merge.ts";

/** What to scan, and how much of it at once. */
export interface ScanWish extends ScanSpec, PageSize {
  /** Users' keys. */
  readonly range: KeyRange;
}

/**
 * One page over as many shards as it takes. In rounds: all parts that are in the way are asked side by side, each for
 * its share. A split, a move or a new leader on the way concerns one request, or makes two parts of one.
 */
export class Scan {
  readonly #context: Context;
  readonly #keyspace: KeyspaceRoutes;
  readonly #wish: ScanWish;
  readonly #deadlineMs: number;
  readonly #done: (outcome: ScanOutcome) => void;
  readonly #merge: ScanMerge;
  /** Of this round. */
  readonly #calls = new Set<PageCall>();
  readonly #pages = new Map<Part, ScanPage>();
  readonly #contributions = new Contributions();
  #attempts = 0;
  #stalenessMs = 0;
  #clockMicros = Number.MAX_SAFE_INTEGER;
  /** What it weighs in the router's load. */
  #bytes: number;

  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    wish: ScanWish,
    timeoutMs: number,
    bytes: number,
    done: (outcome: ScanOutcome) => void,
  ) {
    this.#context = context;
    this.#keyspace = keyspace;
    this.#wish = wish;
    this.#deadlineMs = context.clock.nowMs() + timeoutMs;
    this.#bytes = bytes;
    this.#done = done;
    const boundaries = keyspace.sorted.map(({ shard }) => shard.start);
    this.#merge = new ScanMerge(keyspace.descriptor, wish.range, wish.reverse, boundaries);
  }

  /** Begins the next round, unless the page is there. */
  go(): void {
    this.#merge.take(this.#pages);
    this.#pages.clear();
    if (this.#merge.page(this.#wish).isFull) return this.#finish();
    const { clock, load } = this.#context;
    const leftMs = this.#deadlineMs - clock.nowMs();
    for (const [part, wish] of this.#merge.wanted(this.#wish)) {
      const call = new PageCall(this.#context, this.#keyspace, this.#wish, wish, leftMs, (outcome) => {
        this.#calls.delete(call);
        this.#attempts += outcome.attempts;
        if (outcome.kind === "failed") this.#fail(outcome);
        else this.#take(part, outcome);
      });
      load.join();
      this.#calls.add(call);
    }
    // One that fails at once ends the others.
    for (const call of [...this.#calls]) if (this.#calls.has(call)) call.look();
  }

  #take(part: Part, page: Exclude<PageOutcome, Failure>): void {
    const { load, stats } = this.#context;
    const { rows, stalenessMs = 0 } = page;
    this.#contributions.add(page);
    this.#stalenessMs = Math.max(this.#stalenessMs, stalenessMs);
    this.#clockMicros = Math.min(this.#clockMicros, page.clockMicros);
    let bytes = 0;
    for (const { key, stored } of rows) bytes += key.length + stored.value.length;
    if (!load.grow(bytes, this.#bytes)) {
      const detail = "this router has too many bytes in flight";
      return this.#fail(failureOf(stats, "too_busy", detail, { attempts: this.#attempts }));
    }
    this.#bytes += bytes;
    this.#pages.set(part, page);
    if (this.#calls.size === 0) this.go();
  }

  /** What is certain by now is a page too, where it brings the caller on. */
  #fail(failure: Failure): void {
    this.#merge.take(this.#pages);
    const { range, reverse } = this.#wish;
    const { rest } = this.#merge.page(this.#wish);
    const isStuck = rest !== undefined && equalBytes(rest, reverse ? range.end : range.start);
    if (!isStuck) return this.#finish();
    this.#leave();
    this.#done({ ...failure, attempts: this.#attempts });
  }

  #finish(): void {
    const { items, rest } = this.#merge.page(this.#wish);
    this.#leave();
    this.#done({
      kind: "scanned",
      items,
      clockMicros: this.#clockMicros,
      ...(rest === undefined ? {} : { rest }),
      ...this.#contributions.all,
      ...(this.#wish.consistency === "stale" ? { stalenessMs: this.#stalenessMs } : {}),
    });
  }

  #leave(): void {
    for (const call of this.#calls) call.cancel();
    this.#calls.clear();
    this.#context.load.leave(this.#bytes);
  }
}
