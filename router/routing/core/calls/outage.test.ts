import { describe, expect, it } from "vitest";
import { appendReadRejection, ByteWriter, cutMethod, cutRequestCodec, emptyTxn, kvMethods } from "#proto";
import {
  Fixture,
  keyspace,
  readOf,
  respondToRead,
  respondToScan,
  respondToWrite,
  type SentCall,
  scanOf,
  shard,
  shardOf,
  table,
} from "../../testing/fixture.ts";
import type { Failure } from "../outcome.ts";
import type { Requester } from "./in-flight.ts";
import type { ReadSpec } from "./replica-read-call.ts";

const middle = Buffer.from("m");
const [healthy, failing] = [1, 2];
const holder = { home: { keyspace: 1, key: Buffer.from("z") }, isStalled: true };

/** A router with limits of 100 requests and 1 MiB. Shard 2, from `m` on, has no leader while `isDown`. */
class Outage extends Fixture {
  isDown = true;
  /** The failing shard's replicas do not respond at all. */
  isSilent = false;
  rejectedSteps = 0;
  /** Set while the keys of the healthy shard are locked. */
  lock: typeof holder | undefined;
  readonly outcomes: ({ readonly kind: string } & Partial<Omit<Failure, "kind">>)[] = [];

  constructor() {
    super([], { limits: { requests: 100, bytes: 2 ** 20 } });
    const routes = [
      { shard: shard(healthy, 0, 256, { end: middle }), leader: 1 },
      { shard: shard(failing, 0, 256, { start: middle }), leader: 2 },
    ];
    this.cache.applyTable(table(1, routes, { keyspaces: [{ ...keyspace, partition: "range", slots: 0 }] }));
    this.rpc.onCall = (call) => this.clock.after(1, () => this.#respond(call));
  }

  get kinds(): string[] {
    return this.outcomes.map(({ kind }) => kind);
  }

  put(key: string, bytes = 1, requester?: Requester): void {
    const op = { kind: "put", key: Buffer.from(key), value: new Uint8Array(bytes), contentType: "" } as const;
    const txn = { ...emptyTxn, then: [op], mode: "independent" } as const;
    this.router.execute({ keyspace: "default", txn, timeoutMs: 60_000, requester }, this.#done);
  }

  get(key: string, spec: ReadSpec = { consistency: "linearizable" }): void {
    this.router.read({ keyspace: "default", key: Buffer.from(key), timeoutMs: 60_000, ...spec }, this.#done);
  }

  scan(prefix: string): void {
    const range = { start: Buffer.from(prefix), end: Buffer.from(`${prefix}~`) };
    const page = {
      consistency: "linearizable",
      reverse: false,
      keysOnly: true,
      limit: 10,
      maxBytes: 1_000,
    } as const;
    this.router.scan({ keyspace: "default", range, timeoutMs: 60_000, ...page }, this.#done);
  }

  snapshot(prefix: string): void {
    const range = { start: Buffer.from(prefix), end: Buffer.from(`${prefix}~`) };
    this.router.snapshots.open(
      { keyspaces: ["default"], range, ttlMs: 1_000, timeoutMs: 60_000 },
      this.#done,
    );
  }

  listSnapshots(): void {
    this.router.snapshots.list({ timeoutMs: 60_000 }, this.#done);
  }

  /** Lets one read wait until the outage is long. */
  lastLong(): this {
    this.get("z");
    this.clock.advance(6_000);
    return this;
  }

  readonly #done = (outcome: { readonly kind: string }): void => void this.outcomes.push(outcome);

  /** Rejects a step of a snapshot. The healthy shard does so only for a lock. */
  #rejectStep(call: SentCall): void {
    const isDown = cutRequestCodec.decode(call.body).shard === failing;
    if ((!isDown && this.lock === undefined) || ++this.rejectedSteps > 100_000) return;
    const response = new ByteWriter();
    const result = isDown ? ({ kind: "not_leader" } as const) : ({ kind: "timeout", holder } as const);
    appendReadRejection(response, { clockMicros: 0, result });
    call.reply(response.take());
  }

  #respond(call: SentCall): void {
    if (call.method === cutMethod) return this.#rejectStep(call);
    const isScan = call.method === kvMethods.scan;
    const isWrite = call.method === kvMethods.write;
    if (!isScan && !isWrite && call.method !== kvMethods.read) return;
    const id = isScan ? scanOf(call).shard : shardOf(call);
    const isStale = !isScan && !isWrite && readOf(call).consistency === "stale";
    const isDown = id === failing && this.isDown && !isStale;
    if (isDown && this.isSilent) return;
    const lock = id === healthy ? this.lock : undefined;
    if (isWrite) {
      const result = lock ? ({ kind: "locked", revision: 1, holder: lock } as const) : undefined;
      return respondToWrite(call, isDown ? { kind: "not_leader" } : (result ?? { kind: "put", revision: 1 }));
    }
    // A replica reports a lock that is not stalled only on request.
    if (lock?.isStalled === false && !(isScan && scanOf(call).reportsLock)) return;
    const refusal = isDown
      ? ({ kind: "not_leader" } as const)
      : lock && ({ kind: "timeout", holder: lock } as const);
    if (isScan) respondToScan(call, refusal ? { refusal } : {});
    else respondToRead(call, refusal ?? { kind: "absent" });
  }
}

const overBudget = { kind: "failed", code: "unavailable", unavailableShard: failing, attempts: 0 };

describe("R111: requests for a shard without a leader", () => {
  it("all wait during a short outage, hold none of the router's limits, and succeed after it", () => {
    const f = new Outage();
    for (let round = 0; round < 2; round++) {
      for (let i = 0; i < 100; i++) f.put("z", 5_000);
      f.clock.advance(1_000);
    }
    for (let i = 0; i < 100; i++) f.put("a", 5_000);
    f.clock.advance(10);
    expect(f.kinds).toEqual(Array(100).fill("applied"));
    f.isDown = false;
    f.clock.advance(1_000);
    expect([f.kinds, f.router.inFlight, f.router.inFlightBytes]).toEqual([Array(300).fill("applied"), 0, 0]);
  });

  it("fail at once beyond the budget of a long outage, as not applied, and name the shard", () => {
    const f = new Outage().lastLong();
    for (let i = 0; i < 32; i++) f.put("z");
    expect(f.outcomes).toMatchObject([{ ...overBudget, outcome: "not_applied" }]);
    expect(f.outcomes[0]?.detail).toContain("shard 2 is unavailable");
  });

  it("have a small budget of bytes too", () => {
    const f = new Outage().lastLong();
    f.put("z", 60_000);
    f.put("z", 60_000);
    expect(f.outcomes).toMatchObject([overBudget]);
  });

  it("fail if their requester has no room, and then hold nothing", () => {
    const f = new Outage().lastLong();
    f.put("z", 1, { beginWait: () => false });
    expect([f.outcomes, f.router.inFlight]).toMatchObject([[overBudget], 1]);
  });

  it("R42: send as many probes as a single one does", () => {
    const sentBy = (reads: number): number => {
      const f = new Outage();
      for (let i = 0; i < reads; i++) f.get("z");
      f.clock.advance(1_000);
      const before = f.reads.length;
      f.clock.advance(3_000);
      return f.reads.length - before;
    };
    expect(sentBy(90)).toBeLessThanOrEqual(3 * 31);
  });

  it("are served if they need no quorum, which does not end the outage", () => {
    const f = new Outage().lastLong();
    for (let i = 0; i < 31; i++) f.put("z");
    f.get("z", { consistency: "stale" });
    f.clock.advance(10);
    f.put("z");
    expect(f.outcomes).toMatchObject([{ kind: "absent" }, overBudget]);
  });

  it("are not rejected for an outage that no call has seen lately", () => {
    const f = new Outage().lastLong();
    f.clock.advance(60_000);
    f.outcomes.length = 0;
    f.isDown = false;
    for (let i = 0; i < 100; i++) f.put("z");
    f.clock.advance(1_000);
    expect(f.kinds).toEqual(Array(100).fill("applied"));
  });

  it("R90: leave the queue of scans, and enter it again after the outage", () => {
    const f = new Outage();
    for (let i = 0; i < 40; i++) f.scan(`z${i}`);
    f.scan("a");
    f.clock.advance(300);
    expect(f.kinds).toEqual(["scanned"]);
    const before = f.scans.length;
    f.isDown = false;
    f.cache.setLeader(failing, 3);
    expect(f.scans.length - before).toBeLessThanOrEqual(3);
    f.clock.advance(1_000);
    expect([f.kinds, f.router.inFlight]).toEqual([Array(41).fill("scanned"), 0]);
  });

  it("R90: notice silent replicas as soon if they are scans that have queued", () => {
    const f = new Outage();
    f.isSilent = true;
    for (let i = 0; i < 3; i++) f.scan("a");
    f.scan("z");
    f.clock.advance(3_000);
    expect(f.router.context.shards.isUnavailable(failing, f.clock.nowMs())).toBe(true);
  });

  it("a stale name of a leader does not end the outage, but that leader's response does", () => {
    const f = new Outage().lastLong();
    const isUnavailable = () => f.router.context.shards.isUnavailable(failing, f.clock.nowMs());
    expect(f.cache.setLeader(failing, 2)).toBe(true);
    expect(isUnavailable()).toBe(true);
    f.clock.advance(500);
    f.isDown = false;
    expect(f.cache.setLeader(failing, 3)).toBe(true);
    f.clock.advance(300);
    expect(isUnavailable()).toBe(false);
    expect(f.outcomes).toHaveLength(1);
  });

  it("do not repeat a snapshot's step without a pause when a lock leaves it no time", () => {
    const f = new Outage();
    f.lock = holder;
    const range = { start: Buffer.from("a"), end: Buffer.from("b") };
    const outcomes: unknown[] = [];
    f.router.snapshots.open({ keyspaces: ["default"], range, ttlMs: 1_000, timeoutMs: 90 }, (outcome) =>
      outcomes.push(outcome),
    );
    f.clock.advance(100);
    expect(outcomes).toMatchObject([{ kind: "failed" }]);
    expect(f.rejectedSteps).toBeLessThan(10);
  });

  it("hold none of the router's limits while they list snapshots", () => {
    const f = new Outage();
    f.lock = holder;
    for (let i = 0; i < 30; i++) f.listSnapshots();
    f.clock.advance(500);
    f.lock = undefined;
    for (let i = 0; i < 100; i++) f.put("a");
    f.clock.advance(10);
    expect(f.kinds).toEqual(Array(100).fill("applied"));
  });

  it("end once each when the router closes", () => {
    const f = new Outage();
    for (let i = 0; i < 10; i++) f.scan(`z${i}`);
    f.put("z");
    f.clock.advance(300);
    f.router.close();
    f.clock.advance(5_000);
    expect([f.kinds, f.router.inFlight]).toEqual([Array(11).fill("failed"), 0]);
  });
});

describe("R111: requests for a locked key", () => {
  it("wait for the home of a stalled transaction within the same budget, and succeed afterwards", () => {
    const f = new Outage().lastLong();
    f.lock = holder;
    for (let i = 0; i < 20; i++) f.put("a");
    for (let i = 0; i < 20; i++) f.get("a");
    f.clock.advance(500);
    const failed = f.outcomes.splice(0);
    expect(failed.length).toBeGreaterThan(8);
    for (const outcome of failed) expect(outcome).toMatchObject({ unavailableShard: failing });
    f.isDown = false;
    f.lock = undefined;
    f.clock.advance(1_000);
    expect([f.kinds.length + failed.length, f.kinds.includes("failed"), f.router.inFlight]).toEqual([
      41,
      false,
      0,
    ]);
  });

  it("wait within that budget too if they open a snapshot, although they share their barrier", () => {
    const f = new Outage().lastLong();
    f.lock = holder;
    for (let i = 0; i < 90; i++) f.snapshot("a");
    f.clock.advance(100);
    const failed = f.outcomes.splice(0);
    expect(failed.length).toBe(75);
    for (const outcome of failed) expect(outcome).toMatchObject({ unavailableShard: failing });
    f.lock = undefined;
    for (let i = 0; i < 100; i++) f.put("a");
    f.clock.advance(10);
    expect(f.kinds).toEqual(Array(100).fill("applied"));
  });

  it("return their rows afterwards, although the writes of another shard have filled the budget", () => {
    const f = new Outage();
    f.put("z");
    f.clock.advance(300);
    for (let i = 0; i < 8; i++) f.put("z", 140_000);
    f.lock = { ...holder, isStalled: false };
    f.scan("a");
    f.clock.advance(1);
    f.lock = undefined;
    f.clock.advance(1_000);
    expect(f.kinds).toEqual(["scanned"]);
  });

  it("R90: leave the queue of scans", () => {
    const f = new Outage();
    f.isDown = false;
    f.lock = { ...holder, isStalled: false };
    for (let i = 0; i < 10; i++) f.scan(`a${i}`);
    f.scan("z");
    f.clock.advance(50);
    expect(f.kinds).toEqual(["scanned"]);
  });
});
