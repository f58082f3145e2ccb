import { describe, expect, it } from "vitest";
import { appendScanPage, ByteWriter, encodeKey, encodeValueRow, kvMethods, noBytes, prefixEnd } from "#proto";
import type { ScanIntent } from "../../router.ts";
import { Fixture, type SentCall, scanOf, shard } from "../../testing/fixture.ts";
import type { ScanOutcome } from "../outcome.ts";
import type { ReadPermit } from "./read-admission.ts";

const shards = 16;
/** A shard's share of a page of 1,000 values of 1 KiB takes its node this long. */
const shardPageMs = 2;

function pageWith(bytes: number): Uint8Array {
  const row = encodeValueRow({ revision: 1, contentType: "", value: Buffer.alloc(bytes) });
  const rows = [encodeKey(Buffer.from("k"), "hash", 256), row];
  const page = new ByteWriter();
  appendScanPage(page, { clockMicros: 0, stalenessMs: undefined, rows, rest: undefined, upTo: undefined });
  return new Uint8Array(page.take());
}

const pages = { large: pageWith(80_000), small: pageWith(10) };

/**
 * A router, and one thread that serves all shards as a node's throttle does: alternately the newest and the
 * oldest request, without those that have timed out. The prefix `large` has large pages, and `down` none.
 */
class Scanned extends Fixture {
  shardPages = 0;
  /** How long the thread stalls before a page. */
  stallMs: (page: number) => number = () => 0;
  readonly #queue: SentCall[] = [];
  #isBusy = false;

  constructor() {
    super(
      Array.from({ length: shards }, (_, i) => ({ shard: shard(i + 1, 16 * i, 16 * i + 16), leader: 1 })),
    );
    this.rpc.onCall = (call) => {
      if (call.method !== kvMethods.scan || this.#prefixOf(call) === "down") return;
      this.#queue.push(call);
      if (!this.#isBusy) this.#serve();
    };
  }

  scan(prefix: string, done: (outcome: ScanOutcome) => void, more: Partial<ScanIntent> = {}): void {
    const start = Buffer.from(prefix);
    const range = { start, end: prefixEnd(start) ?? noBytes };
    const page = { reverse: false, keysOnly: false, limit: 1_000, maxBytes: 2 ** 22 };
    const intent = { keyspace: "default", range, consistency: "leader", timeoutMs: 3_000, ...page } as const;
    this.router.scan({ ...intent, ...more }, done);
  }

  /** Starts clients that each request one large page after another. */
  flood(clients: number): { pages: number; readonly codes: Set<string> } {
    const result = { pages: 0, codes: new Set<string>() };
    const next = (): void =>
      this.scan("large", (outcome) => {
        if (outcome.kind === "failed") result.codes.add(outcome.code);
        else result.pages += 1;
        this.clock.after(1, next);
      });
    for (let i = 0; i < clients; i++) next();
    return result;
  }

  #prefixOf(call: SentCall): string {
    return Buffer.from(scanOf(call).keys?.start ?? noBytes).toString();
  }

  #serve(): void {
    const call = this.shardPages % 2 === 0 ? this.#queue.pop() : this.#queue.shift();
    this.#isBusy = call !== undefined;
    if (call === undefined) return;
    if (this.clock.nowMs() >= call.atMs + scanOf(call).timeoutMs) return this.clock.soon(() => this.#serve());
    const isLarge = this.#prefixOf(call) === "large";
    this.shardPages += 1;
    this.clock.after(this.stallMs(this.shardPages) + (isLarge ? shardPageMs : 0), () => {
      call.reply(isLarge ? pages.large : pages.small);
      this.#serve();
    });
  }
}

describe("R90: large reads", () => {
  it.each([
    { subject: "same", gapMs: 10, started: 32 },
    { subject: "same", gapMs: 1_000, started: 3 },
    { subject: "other", gapMs: 10, started: 3 },
  ])("start slowly, unless their subject has just been small: %o", ({ subject, gapMs, started }) => {
    const { router, clock } = new Scanned();
    const permits: ReadPermit[] = [];
    const read = { timeoutMs: 3_000, start: (permit: ReadPermit) => permits.push(permit), reject: () => {} };
    for (let i = 0; i < 8; i++) {
      router.largeReads.admit({ ...read, subject: "same" });
      permits[0]?.countPage(1, 10);
      permits.pop()?.release();
    }
    clock.advance(gapMs);
    for (let i = 0; i < 100; i++) router.largeReads.admit({ ...read, subject });
    expect(permits).toHaveLength(started);
  });

  it("serve 200 clients as many pages as 8, read no page in vain, and reject the rest as retryable", () => {
    const [few, many] = [8, 200].map((clients) => {
      const fixture = new Scanned();
      const result = fixture.flood(clients);
      fixture.clock.advance(6_000);
      return { ...result, shardPages: fixture.shardPages };
    });
    expect(few?.pages).toBeGreaterThan((0.95 * 6_000) / (shards * shardPageMs));
    expect(many?.pages).toBeGreaterThanOrEqual(0.95 * (few?.pages ?? 0));
    expect(many?.shardPages).toBeLessThan(1.05 * shards * (many?.pages ?? 0));
    expect([few?.codes, many?.codes]).toEqual([new Set(), new Set(["too_busy"])]);
  });

  it("are still served on a machine that stalls, whose silences resemble those of an election", () => {
    const fixture = new Scanned();
    fixture.stallMs = (page) => (page % 12 === 0 ? 150 : 0);
    const result = fixture.flood(200);
    fixture.clock.advance(12_000);
    expect(result.pages).toBeGreaterThan((0.7 * fixture.shardPages) / shards);
  });

  it("that fail do not make their successors seem small", () => {
    const fixture = new Scanned();
    for (let i = 0; i < 3; i++) fixture.scan("large", () => {}, { timeoutMs: 20 });
    for (let i = 0; i < 20; i++) fixture.scan("large", () => {});
    fixture.clock.advance(50);
    expect(fixture.scans.length).toBe(6 * shards);
  });

  it("R42: are hedged late once they have waited, and tell the rejected to stay away", () => {
    const fixture = new Scanned();
    const outcomes: ScanOutcome[] = [];
    for (let i = 0; i < 3; i++) fixture.scan("large", () => {});
    fixture.scan("down", () => {});
    fixture.scan("large", (outcome) => outcomes.push(outcome), { timeoutMs: 10 });
    fixture.clock.advance(1_000);
    expect([fixture.router.stats.hedges, outcomes]).toMatchObject([
      0,
      [{ retryAfterMs: 2_000, rejectedBy: "large_reads" }],
    ]);
    fixture.clock.advance(1_000);
    expect(fixture.router.stats.hedges).toBeGreaterThan(0);
  });

  it("delay a short listing only by the few that are in progress", () => {
    const fixture = new Scanned();
    fixture.flood(200);
    fixture.clock.advance(300);
    const kinds: string[] = [];
    fixture.scan("small", ({ kind }) => kinds.push(kind));
    fixture.clock.advance(5 * shards * shardPageMs);
    expect(kinds).toEqual(["scanned"]);
  });

  it("let many short listings run together, once some have shown their size", () => {
    const fixture = new Scanned();
    let most = 0;
    for (let i = 0; i < 100; i++)
      fixture.scan("small", () => {
        most = Math.max(most, fixture.scans.filter(({ answered }) => !answered).length / shards);
      });
    fixture.clock.advance(10);
    expect(most).toBeGreaterThan(30);
    expect(fixture.router.inFlight).toBe(0);
  });

  it("are dropped unread if their caller has gone, unless they have hardly waited", () => {
    const fixture = new Scanned();
    const kinds: string[] = [];
    for (let i = 0; i < 40; i++)
      fixture.scan("large", ({ kind }) => kinds.push(kind), { isAbandoned: () => true });
    fixture.clock.advance(500);
    const served = kinds.filter((kind) => kind === "scanned").length;
    expect(served).toBeGreaterThan(4);
    expect(served).toBeLessThan(14);
    expect([kinds.length, fixture.shardPages]).toEqual([40, served * shards]);
    expect([fixture.router.inFlight, fixture.router.inFlightBytes]).toEqual([0, 0]);
  });

  it("R111: leave the queue once their shard has turned out to be silent", () => {
    const fixture = new Scanned();
    const serve = fixture.rpc.onCall;
    let silent: number | undefined;
    fixture.rpc.onCall = (call) => {
      if (call.method === kvMethods.scan) silent ??= scanOf(call).shard;
      if (call.method === kvMethods.scan && scanOf(call).shard !== silent) serve?.(call);
    };
    for (let i = 0; i < 30; i++) fixture.scan(`{silent}${i}`, () => {});
    const kinds: string[] = [];
    fixture.scan("{served}", ({ kind }) => kinds.push(kind));
    fixture.clock.advance(1_000);
    expect(kinds).toEqual(["scanned"]);
  });

  it("R86: do not wait again after the queue of a limited principal", () => {
    const fixture = new Scanned();
    for (let i = 0; i < 20; i++) fixture.scan("large", () => {});
    expect(fixture.scans.length).toBe(3 * shards);
    fixture.scan("large", () => {}, { isPaced: true });
    expect(fixture.scans.length).toBe(4 * shards);
  });

  it("that wait fail once when the router closes", () => {
    const fixture = new Scanned();
    const kinds: string[] = [];
    for (let i = 0; i < 20; i++) fixture.scan("large", ({ kind }) => kinds.push(kind));
    fixture.router.close();
    expect(kinds).toEqual(Array(20).fill("failed"));
    fixture.clock.advance(5_000);
    expect([kinds.length, fixture.router.inFlight, fixture.scans.length]).toEqual([20, 0, 3 * shards]);
  });
});
