import { expect, it, vi } from "vitest";
import { type ExpireCommand, emptyTxn, encodeExpire, encodeTxn, encodeWatermark, type TxnOp } from "#proto";
import type { GroupView } from "#raft/host";
import { VirtualClock } from "#runtime";
import type { Engine } from "#storage";
import type { ExpireApplied } from "../apply/command.ts";
import { ttlIndexRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";
import { ShardExpiry } from "./led-shard.ts";
import { ExpirySweeper } from "./sweeper.ts";
import { UpcomingExpiries } from "./upcoming.ts";

const leader = { role: "leader" } as GroupView;
const follower = { role: "follower" } as GroupView;

class JumpingClock extends VirtualClock {
  jumpedMs = 0;

  override wallMicros(): number {
    return super.wallMicros() + this.jumpedMs * 1000;
  }
}

/** A shard led by this node, whose proposals are applied after a delay. */
class Scene extends ReplicaFixture {
  readonly time = new JumpingClock(10 ** 12);
  /** Makes proposals fail. */
  closed = false;
  readonly commands: ExpireCommand[] = [];
  /** The row count of the longest scan. */
  scanned = 0;
  scans = 0;
  readonly sweeper: ExpirySweeper;
  #sequence = 0;

  constructor(memoryBytes?: number) {
    super();
    const { time } = this;
    const engine: Pick<Engine, "getMany" | "scan" | "fetches"> = {
      fetches: this.engine.fetches,
      getMany: (family, keys) => this.engine.getMany(family, keys),
      scan: (range, options) => {
        const found = this.engine.scan(range, options);
        this.scans += 1;
        this.scanned = Math.max(this.scanned, found.rows.length / 2);
        return found;
      },
    };
    this.sweeper = new ExpirySweeper(
      engine,
      time,
      {
        expire: (_group, command, done) => {
          if (this.closed) return done(undefined);
          this.commands.push(command);
          time.after(5, () => {
            const [applied] = this.apply(this.time.wallMicros(), encodeExpire(command));
            done((applied as ExpireApplied).expired);
          });
        },
        watermark: (_group, command, done) => {
          if (this.closed) return done(undefined);
          time.after(5, () => done(this.apply(time.wallMicros(), encodeWatermark(command))[0]?.clockMicros));
        },
      },
      memoryBytes,
    );
    this.observer = this.sweeper;
    this.reload();
    this.sweeper.leadershipChanged(this.machine, leader);
  }

  run(...ops: readonly TxnOp[]): void {
    this.#sequence += 1;
    const txn = encodeTxn({ ...emptyTxn, then: ops }, (key) => key);
    const attempt = { sequence: this.#sequence, lowestUnanswered: this.#sequence, deadlineMicros: 2 ** 52 };
    this.one(
      this.time.wallMicros(),
      testCommand({ key: ops[0]!.key, attempt, operation: { kind: "txn", body: txn } }),
    );
  }

  put(key: string, ttlMs: number): void {
    this.run({
      kind: "put",
      key: Buffer.from(key),
      value: Buffer.from("v"),
      contentType: "",
      lifetime: { kind: "for", ms: ttlMs },
    });
  }

  /** Counts the stored keys and the TTL index entries. */
  get left(): readonly [keys: number, ttls: number] {
    const { keys } = this.machine.approximateSize();
    return [keys, [...allRows(this.engine, ttlIndexRange(testDescriptor))].length];
  }
}

it("a key is deleted within a second after its TTL ends, and not before", () => {
  const s = new Scene();
  s.put("k", 5_000);
  s.put("l", 60_000);
  s.time.advance(4_990);
  expect(s.left).toEqual([2, 2]);
  s.time.advance(1_000);
  expect(s.left).toEqual([1, 1]);
  expect(s.sweeper.expired).toBe(1);
});

it("a shard without a TTL is checked once, and no timer runs for it", () => {
  const s = new Scene();
  s.one(1, testCommand({ attempt: { sequence: 999 } }));
  s.time.advance(10_000);
  expect([s.scans, s.time.pending]).toEqual([1, 0]);
  s.put("k", 100);
  s.time.advance(10_000);
  expect([s.left, s.scans, s.time.pending]).toEqual([[0, 0], 1, 0]);
});

it("a touch postpones deletion, and the index entry left by a blind put is deleted", () => {
  const s = new Scene();
  s.put("k", 1_000);
  s.put("l", 1_000);
  s.time.step(s.time.nowMs() + 10_000);
  while (s.commands.length === 0) s.time.step();
  s.run({ kind: "touch", key: Buffer.from("k"), lifetime: { kind: "for", ms: 5_000 } });
  s.one(2, testCommand({ key: Buffer.from("l"), attempt: { sequence: 999, deadlineMicros: 2 ** 52 } }));
  s.time.advance(2_000);
  expect([s.left, s.sweeper.expired]).toEqual([[2, 1], 0]);
  s.time.advance(5_000);
  expect([s.left, s.sweeper.expired]).toEqual([[1, 0], 1]);
});

it("a counter that is written continuously still expires", () => {
  const s = new Scene();
  const count: TxnOp = { kind: "increment", key: Buffer.from("k"), by: 1, ttlMs: 1_000 };
  for (let n = 0; n < 2_000 && s.sweeper.expired === 0; n++) {
    s.run(count);
    s.time.advance(1);
  }
  expect(s.sweeper.expired).toBe(1);
});

it("R13: 20,000 keys that are due at once are deleted in small commands and slices", () => {
  const s = new Scene();
  s.time.advance(1);
  const keys = Array.from({ length: 20_000 }, (_, i) => Buffer.from(`k${String(i).padStart(5, "0")}`));
  for (let i = 0; i < keys.length; i += 1_000)
    s.run(
      ...keys.slice(i, i + 1_000).map((key) => ({
        kind: "put" as const,
        key,
        value: Buffer.from("v"),
        contentType: "",
        lifetime: { kind: "for" as const, ms: 60_000 - Math.floor(s.time.nowMs()) },
      })),
    );
  s.time.advance(60_000);
  expect(s.left[1]).toBe(20_000);
  s.time.advance(10_000);
  expect(s.left).toEqual([0, 0]);
  expect(Math.max(...s.commands.map((command) => command.keys.length))).toBeLessThanOrEqual(256);
  expect(s.scanned).toBeLessThanOrEqual(1_024);
  // The index is read once more, not once for each time that the cache was full.
  expect(s.scans).toBeLessThan(30);
});

it("a new leader reads TTLs from the index, and a former leader proposes nothing", () => {
  const s = new Scene();
  s.put("k", 1_000);
  s.sweeper.leadershipChanged(s.machine, follower);
  s.time.advance(5_000);
  expect([s.left, s.time.pending]).toEqual([[1, 1], 0]);
  s.put("l", 1_000);
  s.sweeper.leadershipChanged(s.reload(), leader);
  s.time.advance(900);
  expect(s.left).toEqual([1, 1]);
  s.time.advance(1_000);
  expect(s.left).toEqual([0, 0]);
});

it("R25: nothing is deleted while the node may not propose, or by a clock jump that is not yet judged", () => {
  const s = new Scene();
  s.put("k", 10_000);
  s.put("due", 2_000);
  s.time.advance(1_000);
  s.time.jumpedMs = 3_600_000;
  s.sweeper.beforeWrite(s.group);
  s.sweeper.expireNow(s.group, () => {});
  s.time.advance(2_000);
  // Expiry follows the clock from before the jump.
  expect([s.left, s.machine.watermarkMs]).toEqual([[1, 1], 0]);
  s.closed = true;
  s.time.advance(5_000);
  expect(s.left).toEqual([1, 1]);
  s.closed = false;
  s.time.advance(300);
  expect(s.left).toEqual([0, 0]);
});

it("R26: a key that is listed too early is deleted at the time in the index", () => {
  const s = new Scene();
  s.put("k", 5_000);
  s.time.advance(0);
  s.sweeper.ttlSet(s.group, Buffer.from("k"), 1);
  s.time.advance(4_000);
  expect([s.left, s.commands]).toEqual([[1, 1], []]);
  s.time.advance(2_000);
  expect(s.left).toEqual([0, 0]);
});

it("R26: reads that need the watermark in one millisecond share one entry, and its outcome", () => {
  const pending: ((clockMicros: number | undefined) => void)[] = [];
  const { machine, engine } = new ReplicaFixture();
  const shard = new ShardExpiry(
    machine,
    engine,
    { expire: () => {}, watermark: (_group, _command, done) => pending.push(done) },
    false,
    new UpcomingExpiries(() => 2 ** 20),
  );
  const outcomes: string[] = [];
  const raise = (nowMs: number) => shard.raise(nowMs, (isApplied) => outcomes.push(`${nowMs} ${isApplied}`));
  for (const nowMs of [1_000, 1_000, 1_001]) raise(nowMs);
  // The failure of the first entry must not detach later reads from the second.
  pending[0]?.(undefined);
  raise(1_001);
  pending[1]?.(1);
  expect([pending.length, ...outcomes]).toEqual([2, "1000 false", "1000 false", "1001 true", "1001 true"]);
});

it("R102: with the least memory, one pass over the TTL index deletes all due keys", () => {
  const s = new Scene(1);
  const scan = vi.spyOn(s.engine, "scan");
  for (let i = 0; i < 2_000; i++) s.put(`k${i}`, 1_000);
  s.time.advance(30_000);
  const { start } = ttlIndexRange(testDescriptor);
  const passes = scan.mock.calls.filter(([range]) => Buffer.compare(range.start, start) === 0).length;
  expect([s.left, passes]).toEqual([[0, 0], 2]);
});

it("R143: the sweeper wakes only every 2 s before a distant expiry", () => {
  const s = new Scene();
  s.put("k", 3_600_000);
  s.time.advance(1_000);
  const timers = vi.spyOn(s.time, "after");
  s.time.advance(60_000);
  expect(timers).toHaveBeenCalledTimes(30);
});

it.each([1, 100, 249, 250, 251, 1_000, 1_999])("R26: a TTL of %i ms ends that wait in time", (ttlMs) => {
  const s = new Scene();
  s.put("distant", 3_600_000);
  s.time.advance(2_010);
  s.put("near", ttlMs);
  // One period, and the delay of the proposal.
  s.time.advance(ttlMs + 250 + 5);
  expect(s.left).toEqual([1, 1]);
});
