import { describe, expect, it } from "vitest";
import {
  type CutCommand,
  decodeValueRow,
  emptyTxn,
  encodeCutCommand,
  encodeExpire,
  encodeMergeStep,
  encodeSplit,
  encodeTxn,
  encodeWatermark,
  latin1Of,
  noBytes,
  type TxnOp,
} from "#proto";
import { seededRandom } from "#runtime";
import { undoRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { readPage } from "../store/scan.ts";
import { readKey } from "../store/user-rows.ts";
import { prepareStep, putOp, stepOperation } from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import type { CutApplied } from "./cut.ts";
import { stateAtCut } from "./read-state.ts";
import type { ShardState } from "./shard-state.ts";

const bytes = (text: string): Buffer => Buffer.from(text, "latin1");
const nameOf = (n: number): string => String(n).padStart(32, "0");
const limits = { openMax: 8, keepBytes: 2 ** 30 };

class Replica extends ReplicaFixture {
  nowMs = 1_000;
  #sequence = 0;

  step(command: CutCommand): CutApplied["cut"] {
    return (this.run(encodeCutCommand(command)) as CutApplied).cut;
  }

  run(command: Uint8Array): unknown {
    return this.apply(this.nowMs * 1000, command)[0];
  }

  hold(): number {
    const held = this.step({ kind: "hold" });
    return held?.kind === "held" ? held.heldMicros : 0;
  }

  release(n: number, heldMicros = this.hold(), more: Partial<typeof limits> = {}): string | undefined {
    const cuts = [{ name: nameOf(n), ttlMs: 60_000 }];
    return this.step({ kind: "release", heldMicros, cuts, ...limits, ...more })?.kind;
  }

  close(n: number): string | undefined {
    return this.step({ kind: "close", names: [nameOf(n)] })?.kind;
  }

  write(op: TxnOp, ...more: readonly TxnOp[]): void {
    this.#sequence += 1;
    const txn = encodeTxn({ ...emptyTxn, then: [op, ...more] }, (key) => key);
    const attempt = { sequence: this.#sequence, lowestUnanswered: this.#sequence };
    this.one(this.nowMs * 1000, testCommand({ key: op.key, attempt, operation: { kind: "txn", body: txn } }));
  }

  put(key: string, value: string, ttl: { ttlMs?: number } = {}): void {
    this.write(putOp(key, value, ttl.ttlMs));
  }

  stateAt(n: number, shard: ShardState = this.machine): ReturnType<typeof stateAtCut> {
    const cut = shard.cuts.find(nameOf(n));
    if (cut === undefined) throw new Error(`cut ${n} is not open`);
    return stateAtCut(this.engine, 1, cut);
  }

  getAt(n: number, key: string, shard: ShardState = this.machine): string | undefined {
    const { rows, watermarkMs } = this.stateAt(n, shard);
    const { row } = readKey(rows, 1, bytes(key), watermarkMs);
    return row && latin1Of(decodeValueRow(row).value);
  }

  scanAt(n: number, limit: number, reverse: boolean): string[] {
    const { rows: source, watermarkMs } = this.stateAt(n);
    const { start, end } = testDescriptor;
    const common = {
      shard: 7,
      version: 3,
      keyspace: 1,
      consistency: "linearizable",
      minRevision: 0,
    } as const;
    const size = { timeoutMs: 1, limit, maxBytes: 2 ** 20, strict: false, keysOnly: false, reverse };
    const found: string[] = [];
    for (let range = { start, end }; ;) {
      const { rows, rest } = readPage(source, { ...common, ...size, ...range }, testDescriptor, watermarkMs);
      for (let i = 0; i < rows.length; i += 2)
        found.push(
          `${latin1Of(rows[i] ?? noBytes)}=${latin1Of(decodeValueRow(rows[i + 1] ?? noBytes).value)}`,
        );
      if (rest === undefined) return reverse ? found.reverse() : found;
      range = reverse ? { start, end: rest } : { start: rest, end };
    }
  }

  get undoRows(): number {
    return [...allRows(this.engine, undoRange(testDescriptor))].length;
  }
}

describe("R54: a release opens a cut only if nothing has changed since the hold", () => {
  it.each<[string, (r: Replica) => unknown]>([
    ["a put", (r) => r.put("k", "2")],
    ["a new TTL", (r) => r.write({ kind: "touch", key: bytes("k"), lifetime: { kind: "for", ms: 9 } })],
    ["an expiry", (r) => r.run(encodeExpire({ keyspace: 1, keys: [{ key: bytes("k"), expiresMs: 1_005 }] }))],
    ["a raised watermark", (r) => r.run(encodeWatermark({ kind: "raise", ms: 2_000 }))],
  ])("%s voids it, also after a restart and a repeated hold", (_, change) => {
    const r = new Replica();
    r.put("k", "1", { ttlMs: 5 });
    const held = r.hold();
    r.reload();
    change(r);
    expect(r.release(1, held)).toBe("void");
    r.hold();
    expect(r.release(1, held)).toBe("void");
    expect(r.machine.cuts.count).toBe(0);
  });

  it("overlapping barriers share a hold, and a repeated release changes nothing", () => {
    const r = new Replica();
    const [first, second] = [r.hold(), r.hold()];
    expect([r.release(1, first), r.release(2, second)]).toEqual(["done", "done"]);
    r.put("k", "later");
    expect(r.release(1, first)).toBe("done");
    expect([r.machine.cuts.count, r.getAt(1, "k")]).toEqual([2, undefined]);
  });

  it("opens none beyond max_open_snapshots", () => {
    const r = new Replica();
    expect([1, 2].map((n) => r.release(n, r.hold(), { openMax: 1 }))).toEqual(["done", "void"]);
  });
});

describe("R55: every change saves its undo row", () => {
  it.each([1, 2, 3])("cuts read as a model does, whichever others close (seed %i)", (seed) => {
    const random = seededRandom(seed);
    const r = new Replica();
    const keys = ["b", "b\0", "b\0\0", "b\x01", "ba", "c", "k1", "k2", "k3", "s\xff"];
    const live = new Map<string, string>();
    const open = new Map<number, Map<string, string>>();
    for (let n = 0; n < 500; n++) {
      const [key = "", choice] = [keys[random.below(keys.length)], random.below(20)];
      const some = [...open.keys()][random.below(Math.max(1, open.size))];
      if (choice < 8) {
        r.put(key, `v${n}`);
        live.set(key, `v${n}`);
      } else if (choice < 12) {
        r.write({ kind: "delete", key: bytes(key) });
        live.delete(key);
      } else if (choice < 13)
        r.write({ kind: "touch", key: bytes(key), lifetime: { kind: "for", ms: 9_000 } });
      else if (choice < 17) {
        if (r.release(n) === "done") open.set(n, new Map(live));
      } else if (choice < 19 && some !== undefined) {
        expect(r.close(some)).toBe("done");
        open.delete(some);
      } else r.reload();
      const expected = some === undefined ? undefined : open.get(some);
      if (some === undefined || expected === undefined) continue;
      expect(r.getAt(some, key)).toBe(expected.get(key));
      const all = keys.filter((one) => expected.has(one)).map((one) => `${one}=${expected.get(one)}`);
      expect(r.scanAt(some, 1 + random.below(4), random.below(2) === 0)).toEqual(all);
    }
    for (const n of open.keys()) r.close(n);
    expect([r.undoRows, r.machine.cuts.isClean]).toEqual([0, true]);
  });

  it("a key that expires after the cut stays in it, and one that the watermark hid stays absent", () => {
    const r = new Replica();
    r.put("hidden", "1", { ttlMs: 1 });
    r.put("later", "2", { ttlMs: 500 });
    r.run(encodeWatermark({ kind: "raise", ms: 1_001 }));
    r.release(1);
    r.run(encodeWatermark({ kind: "raise", ms: 2_000 }));
    const keys = [
      { key: bytes("hidden"), expiresMs: 1_001 },
      { key: bytes("later"), expiresMs: 1_500 },
    ];
    expect(r.run(encodeExpire({ keyspace: 1, keys }))).toMatchObject({ expired: 2 });
    expect(r.scanAt(1, 10, false)).toEqual(["later=2"]);
  });

  it("a split passes the cuts to the child, and voids the hold", () => {
    const r = new Replica();
    r.put("r", "old");
    r.release(1);
    r.put("r", "new");
    const held = r.hold();
    const replicas = [11, 12, 13].map((parent) => ({ parent, child: parent + 10 }));
    const split = { boundaries: [bytes("m")], children: [{ id: 8, replicas }], partition: "range" } as const;
    r.run(encodeSplit({ ...split, expected: testDescriptor.epoch }));
    for (const child of r.machine.takeChildren()) writeRows(r.engine, (tx) => child.rows(tx));
    const child = r.open(8, 21);
    expect(r.getAt(1, "r", child)).toBe("old");
    expect([r.release(2, held), child.cuts.isHeldSince(held)]).toEqual(["void", false]);
  });

  it("a freeze is void until the snapshot is closed", () => {
    const r = new Replica();
    const freeze = encodeMergeStep({
      kind: "freeze",
      operation: 1,
      target: 9,
      expected: testDescriptor.epoch,
    });
    r.release(1);
    expect(r.run(freeze)).toMatchObject({ merge: { kind: "void", reason: "a snapshot is open" } });
    r.close(1);
    expect(r.run(freeze)).toMatchObject({ merge: { kind: "done" } });
    expect(r.step({ kind: "hold" })).toBeUndefined();
  });
});

describe("a cut closes", () => {
  it("when it needs more than snapshot_keep_bytes, while a newer one stays", () => {
    const r = new Replica();
    const small = { keepBytes: 1_500 };
    r.put("b", "x".repeat(1_000));
    r.put("c", "x".repeat(1_000));
    r.release(1, r.hold(), small);
    for (let i = 0; i < 5; i++) r.put("b", "y".repeat(1_000));
    r.release(2, r.hold(), small);
    expect(r.machine.cuts.count).toBe(2);
    r.put("c", "y");
    expect([r.close(1), r.getAt(2, "c")?.length]).toEqual(["void", 1_000]);
  });

  it("after its TTL unless it is renewed, and its rows go in slices (R13)", () => {
    const r = new Replica();
    const renew = (): string | undefined => r.step({ kind: "renew", name: nameOf(1), ttlMs: 60_000 })?.kind;
    r.release(1);
    for (let i = 0; i < 600; i++) r.put(`k${i}`, "v");
    r.nowMs += 59_000;
    expect(renew()).toBe("done");
    expect([59_999, 60_000].map((ms) => r.machine.cuts.isCleanupDue(r.nowMs + ms))).toEqual([false, true]);
    r.nowMs += 60_000;
    expect(renew()).toBe("void");
    const left = [0, 1].map(() => r.step({ kind: "close", names: [] }) && r.undoRows);
    expect([...left, r.machine.cuts.isClean, r.machine.cuts.isActive]).toEqual([88, 0, true, false]);
  });
});

it("R54: an exclusive lock voids a hold, and a release", () => {
  const replica = new Replica();
  const heldMicros = replica.hold();
  replica.one(1, testCommand({ operation: stepOperation(prepareStep("t", { then: [putOp("k", "1")] })) }));
  expect(replica.release(1, heldMicros)).toBe("void");
  expect(replica.step({ kind: "hold" })).toEqual({ kind: "void", reason: "a transaction holds a lock" });
});

describe("a sweep of several slices", () => {
  /** Two cuts need the same 1,100 undo rows. The first has closed, and its sweep has passed one slice. */
  function sweeping(): Replica {
    const replica = new Replica();
    for (const n of [1, 2]) replica.release(n);
    for (const prefix of ["b", "c"])
      replica.write(
        putOp(prefix, "v"),
        ...Array.from({ length: 549 }, (_, i) => putOp(`${prefix}${i}`, "v")),
      );
    replica.close(1);
    replica.reload();
    return replica;
  }

  it("R55: is repeated for a cut that closes while it runs", () => {
    const replica = sweeping();
    for (let slices = 0; slices < 10; slices++) replica.close(2);
    expect([replica.undoRows, replica.machine.cuts.isClean]).toEqual([0, true]);
  });

  it("R55: starts again after a split, so that the child's sweep stays within its own rows", () => {
    const replica = sweeping();
    const replicas = [11, 12, 13].map((parent) => ({ parent, child: parent + 10 }));
    const split = {
      expected: testDescriptor.epoch,
      boundaries: [bytes("c")],
      children: [{ id: 8, replicas }],
    };
    replica.run(encodeSplit({ ...split, partition: "range" }));
    for (const { rows } of replica.machine.takeChildren()) writeRows(replica.engine, rows);
    replica.machine = replica.open(8, 21);
    for (let slices = 0; slices < 10; slices++) replica.close(2);
    expect(replica.undoRows).toBe(550);
  });
});
