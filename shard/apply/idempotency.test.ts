// @module-tag slow
import { createHash } from "node:crypto";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  batchIdempotencyKey,
  dataKey,
  decodeTxnResponse,
  decodeValueRow,
  emptyTxn,
  encodeIdempotencyLimits,
  encodeSplit,
  encodeTxn,
  escapeKey,
  idempotencyKeyOf,
  type KvCommand,
  type SplitCommand,
  type TxnOp,
  type TxnResponse,
  txnKeys,
} from "#proto";
import { idempotencyRange, usedKeysRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { ReplicaFixture, testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";

const k = Buffer.from("k");
const l = Buffer.from("l");
const second = 1_000_000;
let sequence = 0;

const increment = (key: Uint8Array, by = 1): TxnOp => ({ kind: "increment", key, by });

/** Sends it from a new router session. */
function request(id: string, ...ops: readonly TxnOp[]): KvCommand {
  const txn = { ...emptyTxn, then: ops };
  sequence += 1;
  return testCommand({
    key: txnKeys(txn)[0]!,
    attempt: { sequence, lowestUnanswered: 0, deadlineMicros: 2 ** 52 },
    operation: { kind: "txn", body: encodeTxn(txn, (key) => key), id },
  });
}

/** A UUIDv7 for that time. `salt` distinguishes ids of the same millisecond. */
function uuid7(ms: number, salt = 0): string {
  const time = Math.floor(ms).toString(16).padStart(12, "0");
  return `${time.slice(0, 8)}-${time.slice(8)}-7000-8000-${salt.toString(16).padStart(12, "0")}`;
}

interface Reply {
  readonly response: TxnResponse;
  readonly replayed: boolean;
}

function ask(replica: ReplicaFixture, stampMicros: number, command: KvCommand): Reply {
  const result = replica.one(stampMicros, command);
  if (result?.kind !== "evaluated") throw new Error(`it was not run: ${result?.kind}`);
  return { response: decodeTxnResponse(result.response), replayed: result.replayed };
}

function countAt(replica: ReplicaFixture, key: Uint8Array): number {
  const row = replica.engine.get("data", dataKey(1, key));
  return row === undefined ? 0 : Number(Buffer.from(decodeValueRow(row).value).toString());
}

function recordsIn(replica: ReplicaFixture): number {
  return [...allRows(replica.engine, idempotencyRange(testDescriptor))].length;
}

const fresh = { response: { kind: "applied" }, replayed: false };
const rejected = (reason: string): Reply =>
  ({ response: { kind: "id_rejected", reason }, replayed: false }) as Reply;

describe("large results", () => {
  const large = Buffer.alloc(200_000);
  const getLarge: TxnOp = { kind: "get", key: l };

  /** A shard that retains 1,000 records, with the record "x" and then 20 large ones. */
  function afterLargeResults(separatesResults: boolean): ReplicaFixture {
    const replica = new ReplicaFixture();
    const limits = { keepMs: 86_400_000, keepPerShard: 1_000 };
    // A leader that does not know the cluster version yet cannot undo the separation.
    replica.apply(
      1,
      encodeIdempotencyLimits({ ...limits, separatesResults }),
      encodeIdempotencyLimits(limits),
    );
    ask(replica, 2, request("put", { kind: "put", key: l, value: large, contentType: "" }));
    ask(replica, 10, request("x", increment(k)));
    for (let i = 0; i < 20; i++) {
      ask(replica, 100 + 10 * i, request(`large-${i}`, increment(Buffer.from("m")), getLarge));
      replica.reload();
    }
    return replica;
  }

  it("R69: evict no record, and their own requests are not applied again", () => {
    const replica = afterLargeResults(true);
    const m = Buffer.from("m");
    expect(ask(replica, 1_000, request("x", increment(k)))).toMatchObject({ replayed: true });
    expect(ask(replica, 1_010, request("large-19", increment(m), getLarge)).replayed).toBe(true);
    expect(ask(replica, 1_020, request("large-0", increment(m), getLarge))).toEqual(rejected("expired"));
    expect([countAt(replica, k), countAt(replica, m), recordsIn(replica)]).toEqual([1, 20, 22]);
    const rows = [...allRows(replica.engine, idempotencyRange(testDescriptor))];
    expect(rows.filter(([, value]) => value.length > large.length).length).toBeLessThanOrEqual(8);
  });

  it("R11: count as several records until the log separates them, as in cluster version 5", () => {
    const replica = afterLargeResults(false);
    expect(ask(replica, 1_000, request("x", increment(k)))).toMatchObject(fresh);
    const command = encodeIdempotencyLimits({ keepMs: 1_000, keepPerShard: 1, separatesResults: true });
    expect(Buffer.from(command).toString("hex")).toBe("9447cd03e801c3");
  });
});

describe("R69: the kinds of keys", () => {
  const now = 1_700_000_000 * second;
  const limits = { keepMs: 86_400_000, keepPerShard: 50, separatesResults: true };
  const separated = encodeIdempotencyLimits({ ...limits, separatesKeys: true });
  const kinds = {
    client: (ms: number) => uuid7(ms).replace("-7000-80", "-7c0d-8a"),
    session: (ms: number) =>
      idempotencyKeyOf({ session: "ab".repeat(8), sequence: 1, lowestUnanswered: 1, startedMs: ms }),
    "0.9.0": (ms: number) => uuid7(ms),
  };

  it.each([
    ["client", true],
    ["session", true],
    ["0.9.0", false],
  ] as const)("the generated keys of %s evict only UUIDv7s of their own kind", (kind, keepsTimed) => {
    const replica = new ReplicaFixture();
    const own = ["payment-1041", uuid7(now / 1_000, 1)];
    replica.apply(now, encodeIdempotencyLimits(limits));
    ask(replica, now + 1, request(own[0]!, increment(k)));
    replica.apply(now + 2, separated, encodeIdempotencyLimits(limits));
    ask(replica, now + 5, request(own[1]!, increment(k)));
    for (let ms = 1; ms <= 1_000; ms++) {
      ask(replica, now + 1_000 * ms, request(kinds[kind](now / 1_000 + ms), increment(l)));
      if (ms % 100 === 0) replica.reload();
    }
    const later = now + 2 * second;
    const repeat = (id: string, key = k) => ask(replica, later, request(id, increment(key)));
    expect(own.map((id) => repeat(id).replayed)).toEqual([true, keepsTimed]);
    expect(repeat(kinds[kind](now / 1_000 + 1), l)).toEqual(rejected("expired"));
    expect([countAt(replica, k), countAt(replica, l)]).toEqual([2, 1_000]);
    expect(recordsIn(replica)).toBeLessThan(200);
    expect(replica.machine.idempotency.retainedMicros(later) === 1_000 * limits.keepMs).toBe(keepsTimed);
  });

  it("R25: are swept and loaded at the latest time of a shard", () => {
    const replica = new ReplicaFixture();
    const late = 2 ** 52 - 1_000 * second;
    replica.apply(late, encodeIdempotencyLimits({ ...limits, keepMs: 1_000, separatesKeys: true }));
    const ms = Math.floor(late / 1_000);
    for (const id of ["plain", uuid7(ms), kinds.client(ms)])
      ask(replica, late + 1, request(id, increment(k)));
    ask(replica, late + 100 * second, request("next", increment(k)));
    replica.reload();
    expect(recordsIn(replica)).toBe(1);
  });
});

describe("a request with an idempotency key", () => {
  it("is applied once, and every retry gets the first response, also after a restart", () => {
    const replica = new ReplicaFixture();
    const first = ask(replica, 10, request("x", increment(k, 5)));
    expect(first).toMatchObject({ response: { kind: "applied", results: [{ value: 5 }] }, replayed: false });
    replica.reload();
    expect(ask(replica, 20, request("x", increment(k, 5)))).toEqual({ ...first, replayed: true });
    expect(countAt(replica, k)).toBe(5);
  });

  it("is not reported as a replay when its own router resends it", () => {
    const replica = new ReplicaFixture();
    const command = request("x", increment(k));
    const first = replica.one(10, command);
    expect(replica.one(20, command)).toEqual(first);
    const repeated = request("x", increment(k));
    const replay = replica.one(30, repeated);
    expect(replay).toMatchObject({ replayed: true });
    expect(replica.one(40, repeated)).toEqual(replay);
  });

  it("is looked up before its conditions, and a failure is replayed too", () => {
    const replica = new ReplicaFixture();
    const ifAbsent = request("x", {
      kind: "put",
      key: k,
      value: Buffer.from("1"),
      contentType: "",
      condition: { noneMatch: "any" },
    });
    const again = { ...ifAbsent, attempt: { ...ifAbsent.attempt, sequence: ++sequence } };
    const first = ask(replica, 10, ifAbsent);
    expect(ask(replica, 20, again)).toEqual({ ...first, replayed: true });
    const touch: TxnOp = { kind: "touch", key: l, lifetime: { kind: "for", ms: 10 } };
    const absent = ask(replica, 30, request("y", touch));
    expect(absent).toMatchObject({ response: { kind: "aborted", rejection: { reason: "not_found" } } });
    replica.one(40, request("z", increment(l)));
    expect(ask(replica, 50, request("y", touch))).toEqual({ ...absent, replayed: true });
  });

  it("is bound to its first user key and to the first transaction that used it", () => {
    const replica = new ReplicaFixture();
    ask(replica, 10, request("x", increment(k)));
    expect(ask(replica, 20, request("x", increment(k, 2)))).toEqual(rejected("conflict"));
    expect(ask(replica, 30, request("x", increment(k), increment(l)))).toEqual(rejected("conflict"));
    expect(ask(replica, 40, request("x", increment(l)))).toMatchObject(fresh);
    expect(ask(replica, 50, request(batchIdempotencyKey("x", 0), increment(k)))).toMatchObject(fresh);
    expect([countAt(replica, k), countAt(replica, l)]).toEqual([2, 1]);
  });

  it("stays rejected on its first key's shard if it spanned shards", () => {
    const replica = new ReplicaFixture();
    const far = request("x", increment(k), increment(Buffer.from("z")));
    expect(ask(replica, 10, far)).toEqual({ response: { kind: "cross_shard" }, replayed: false });
    const again = { ...far, attempt: { ...far.attempt, sequence: ++sequence } };
    expect(ask(replica, 20, again)).toEqual({ response: { kind: "cross_shard" }, replayed: true });
  });
});

const epoch = { version: 4, confVersion: 5 };
const atJ: SplitCommand = {
  expected: testDescriptor.epoch,
  partition: "range",
  boundaries: [Buffer.from("j")],
  children: [
    { id: 20, replicas: testDescriptor.replicas.map((r, i) => ({ parent: r.replicaId, child: 201 + i })) },
  ],
};

describe("R69: keys without a time", () => {
  const now = 1_700_000_000 * second;
  const before = { keepMs: 3_600_000, keepPerShard: 10, separatesResults: true, separatesKeys: true };
  const lasting = encodeIdempotencyLimits({ ...before, keysMax: 1_000 });
  const pay = (replica: ReplicaFixture, micros: number, i: number): Reply =>
    ask(replica, micros, request(`payment-${i}`, increment(k)));
  const hashesIn = ({ engine }: ReplicaFixture) => [...allRows(engine, usedKeysRange(testDescriptor))];

  /** Its first five records are those of cluster version 10. */
  function filled(keys: number, reloads = false): ReplicaFixture {
    const replica = new ReplicaFixture();
    replica.apply(now, encodeIdempotencyLimits(before));
    for (let i = 0; i < keys; i++) {
      if (i === 5) replica.apply(now + 10 * i - 5, lasting, encodeIdempotencyLimits(before));
      expect(pay(replica, now + 10 * i, i)).toMatchObject(fresh);
      if (reloads && i % 37 === 0) replica.reload();
    }
    return replica;
  }

  it("outlast their records as hashes, up to a limit that rejects new keys", () => {
    const replica = filled(1_000, true);
    expect(recordsIn(replica)).toBeLessThan(100);
    const later = now + 3_599 * second;
    for (let i = 0; i < 990; i++) expect(pay(replica, later, i)).toEqual(rejected("expired"));
    expect(pay(replica, later, 999).replayed).toBe(true);
    expect(pay(replica, later, 1_000)).toEqual(rejected("full"));
    expect(ask(replica, later, request(uuid7(later / 1_000), increment(l)))).toMatchObject(fresh);
    expect(countAt(replica, k)).toBe(1_000);

    expect(pay(replica, now + 3_601 * second, 0)).toMatchObject(fresh);
    pay(replica, now + 3_700 * second, 2);
    // The newest hashes may share a bucket of the histogram with that later key.
    expect(hashesIn(replica).length).toBeLessThan(1_000 / 32);
    pay(replica, now + 7_300 * second, 1);
    expect(hashesIn(replica).length).toBe(0);
  });

  it("R38: are stored identically on every replica", () => {
    const first = sequence;
    const replica = filled(300);
    sequence = first;
    expect(filled(300, true).machine.stateHash()).toBe(replica.machine.stateHash());
  });

  it("stay used after a split and a merge, which do not multiply their count", () => {
    const replica = filled(800);
    replica.apply(now + second, encodeSplit(atJ));
    const [init] = replica.machine.takeChildren();
    const child = new ReplicaFixture(
      { ...testDescriptor, id: 20, start: Buffer.from("j"), epoch },
      replica.engine,
    );
    writeRows(replica.engine, init!.rows);
    child.reload();
    const send = (id: string) => ask(child, now + 2 * second, { ...request(id, increment(k)), version: 4 });
    expect(send("payment-7")).toEqual(rejected("expired"));
    child.machine.idempotency.absorb(replica.machine.idempotency);
    expect(send("payment-7")).toEqual(rejected("expired"));
    let added = 0;
    while (send(`new-${added}`).response.kind === "applied") added += 1;
    // Each of the 64 buckets may be rounded up.
    expect(added).toBeGreaterThanOrEqual(200 - 64);
    expect(added).toBeLessThanOrEqual(200);
  });

  it("R11: keep their bytes", () => {
    const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");
    const replica = filled(100);
    expect(hex(lasting)).toBe("9647ce0036ee800ac3c3cd03e8");
    const hash = createHash("sha256").update("payment-5").digest("hex").slice(0, 24);
    const rows = hashesIn(replica).map(
      ([row, value]) => `${hex(row)} ${Buffer.from(value).readBigUInt64LE()}`,
    );
    expect(rows).toContain(`1600000001${hex(escapeKey(k))}${hash} ${now + 50}`);
  });
});

describe("idempotency records expire", () => {
  const now = 1_700_000_000 * second;
  const ms = now / 1_000;

  it.each([
    ["by time", { keepMs: 1_000, keepPerShard: 9 }, now + second + 1],
    ["by count", { keepMs: 60_000, keepPerShard: 1 }, now + 3],
  ])("%s: a UUIDv7 is never applied again, but any other id is", (_, limits, later) => {
    const replica = new ReplicaFixture();
    replica.apply(now, encodeIdempotencyLimits(limits));
    const ids = [uuid7(ms - 1), "x"];
    for (const [i, id] of ids.entries()) ask(replica, now + i, request(id, increment(k)));
    ask(replica, later - 1, request("another", increment(l)));
    expect(ask(replica, later, request(ids[0]!, increment(k)))).toEqual(rejected("expired"));
    expect(ask(replica, later, request("x", increment(k)))).toMatchObject(fresh);
    expect(countAt(replica, k)).toBe(3);
  });

  it.each([
    [-86_400_000, rejected("expired")],
    [-86_399_999, fresh],
    [60_000, fresh],
    [60_001, rejected("ahead")],
  ])("a UUIDv7 without a record, created %d ms from now", (offsetMs, expected) => {
    const replica = new ReplicaFixture();
    expect(ask(replica, now, request(uuid7(ms + offsetMs), increment(k)))).toMatchObject(expected);
    expect(
      ask(replica, now, request(batchIdempotencyKey(uuid7(ms + offsetMs), 7), increment(k))),
    ).toMatchObject(expected);
  });

  it("a shard clock that jumped ahead rejects no ids once the wall clocks are correct again", () => {
    const replica = new ReplicaFixture();
    ask(replica, now, request(uuid7(ms), increment(k)));
    ask(replica, now + 10 * 86_400 * second, request("x", increment(k)));
    expect(ask(replica, now + 5_000, request(uuid7(ms + 5), increment(k)))).toMatchObject(fresh);
    expect(ask(replica, now + 5_000, request(uuid7(ms), increment(k)))).toEqual(rejected("expired"));
  });

  it("deleting ids from the future does not invalidate other ids", () => {
    const replica = new ReplicaFixture();
    replica.apply(now, encodeIdempotencyLimits({ keepMs: 60_000, keepPerShard: 10 }));
    for (let i = 1; i <= 500; i++) {
      const ahead = i % 10 === 0 ? 400 : 0;
      const reply = ask(replica, now + i * 1_000, request(uuid7(ms + i + ahead, i), increment(k)));
      expect(reply).toMatchObject(fresh);
    }
  });

  it("expired rows are deleted in slices, identically on every replica", () => {
    const [replica, other] = [new ReplicaFixture(), new ReplicaFixture()];
    for (const each of [replica, other])
      each.apply(now, encodeIdempotencyLimits({ keepMs: 60_000, keepPerShard: 100 }));
    for (let i = 0; i < 1_500; i++) {
      const command = request(i % 2 === 0 ? uuid7(ms, i) : `id-${i}`, increment(i % 3 === 0 ? k : l));
      ask(replica, now + i, command);
      ask(other, now + i, command);
      if (i % 97 === 0) other.reload();
      expect(recordsIn(replica)).toBeLessThan(300);
    }
    expect(other.machine.stateHash()).toBe(replica.machine.stateHash());
    for (const i of [0, 6, 12]) {
      expect(ask(replica, now + 2_000, request(uuid7(ms, i), increment(k)))).toEqual(rejected("expired"));
    }
  });

  it("an expired id stays expired after a split or merge", () => {
    const replica = new ReplicaFixture();
    replica.apply(now, encodeIdempotencyLimits({ keepMs: 60_000, keepPerShard: 10 }));
    for (let i = 0; i < 200; i++) ask(replica, now + i, request(uuid7(ms, i), increment(k)));
    expect(recordsIn(replica)).toBeLessThan(200);
    replica.apply(now + 300, encodeSplit(atJ));
    const [init] = replica.machine.takeChildren();
    const child = new ReplicaFixture(
      { ...testDescriptor, id: 20, start: Buffer.from("j"), epoch },
      replica.engine,
    );
    writeRows(replica.engine, init!.rows);
    child.reload();
    const neighbour = new ReplicaFixture();
    neighbour.machine.idempotency.absorb(replica.machine.idempotency);
    for (const [heir, version] of [
      [child, 4],
      [neighbour, 3],
    ] as const)
      expect(ask(heir, now + 400, { ...request(uuid7(ms, 0), increment(k)), version })).toEqual(
        rejected("expired"),
      );
  });

  it("other writes delete old records when no idempotent requests arrive", () => {
    const replica = new ReplicaFixture();
    for (let i = 0; i < 300; i++) ask(replica, now + i, request(`id-${i}`, increment(k)));
    const plain = (atMicros: number): unknown =>
      replica.one(atMicros, testCommand({ attempt: { sequence: ++sequence, deadlineMicros: 2 ** 52 } }));
    plain(now + 86_000 * second);
    expect(recordsIn(replica)).toBe(300);
    for (let minute = 1; minute < 12; minute++) plain(now + (86_400 + 70 * minute) * second);
    expect(recordsIn(replica)).toBe(0);
  });
});

// Model-based test

type Act =
  | {
      readonly kind: "ask";
      readonly id: number;
      readonly key: number;
      readonly by: number;
      readonly isTimed: boolean;
      readonly offsetMs: number;
    }
  | { readonly kind: "repeat"; readonly pick: number; readonly by: number }
  | { readonly kind: "copy"; readonly pick: number }
  | { readonly kind: "wait"; readonly micros: number }
  | { readonly kind: "limit"; readonly keepMs: number; readonly keepPerShard: number }
  | { readonly kind: "reload" };

const by = fc.constantFrom(1, 1, 1, 2);
const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant("ask" as const),
      id: fc.nat({ max: 20 }),
      key: fc.nat({ max: 1 }),
      by,
      isTimed: fc.boolean(),
      offsetMs: fc.constantFrom(0, 0, 0, -500, 2_000, 61_000),
    }),
  },
  {
    weight: 8,
    arbitrary: fc.record({ kind: fc.constant("repeat" as const), pick: fc.nat({ max: 1_000 }), by }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant("copy" as const), pick: fc.nat({ max: 1_000 }) }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ kind: fc.constant("wait" as const), micros: fc.integer({ min: 0, max: second }) }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("limit" as const),
      keepMs: fc.integer({ min: 500, max: 5_000 }),
      keepPerShard: fc.integer({ min: 1, max: 30 }),
    }),
  },
  { weight: 1, arbitrary: fc.constant({ kind: "reload" as const }) },
);

/** An idempotency key as its clients see it. */
interface KeyState {
  readonly id: string;
  readonly key: Uint8Array;
  readonly madeMs: number | undefined;
  /** The request that was last applied under it, and the response. */
  by: number;
  first: TxnResponse | undefined;
  runs: number;
  atMicros: number;
  /** The shortest retention promised since then. */
  keepMs: number;
  keepPerShard: number;
  /** The number of requests applied since then. */
  later: number;
}

class Users {
  readonly stories: KeyState[] = [];
  readonly sent: { command: KvCommand; result: unknown }[] = [];
  readonly counts = [0, 0];
  limits = { keepMs: 86_400_000, keepPerShard: 100_000 };
  lastDoneMicros = 0;

  limit(limits: { keepMs: number; keepPerShard: number }): void {
    this.limits = limits;
    for (const state of this.stories) {
      state.keepMs = Math.min(state.keepMs, limits.keepMs);
      state.keepPerShard = Math.min(state.keepPerShard, limits.keepPerShard);
    }
  }

  /** Checks that the guarantee allows this response, and applies it to the model. */
  receive(state: KeyState, by: number, reply: Reply, clockMicros: number): void {
    const ageMicros = clockMicros - state.atMicros;
    const isKept =
      state.first !== undefined && ageMicros < state.keepMs * 1_000 && state.later < state.keepPerShard;
    // A record may be kept longer than promised.
    if (
      isKept ||
      reply.replayed ||
      (reply.response.kind === "id_rejected" && reply.response.reason === "conflict")
    ) {
      const same = { response: state.first, replayed: true };
      expect(reply).toEqual(by === state.by ? same : rejected("conflict"));
      return;
    }
    if (reply.response.kind === "id_rejected") {
      expect(state.madeMs).toBeDefined();
      const isAhead = state.madeMs! * 1_000 > clockMicros + 60 * second;
      expect(reply.response.reason).toBe(isAhead ? "ahead" : "expired");
      // An id that is newer than every applied request cannot have expired.
      const isFresh = state.madeMs! * 1_000 > Math.max(this.lastDoneMicros, clockMicros - 500_000);
      expect(isAhead || state.runs > 0 || !isFresh).toBe(true);
      return;
    }
    // A UUIDv7 must never be applied twice.
    if (state.madeMs !== undefined) expect(state.runs).toBe(0);
    this.#done(state, by, reply.response, clockMicros);
  }

  #done(state: KeyState, by: number, response: TxnResponse, clockMicros: number): void {
    for (const other of this.stories) other.later += 1;
    Object.assign(state, { ...this.limits, by, first: response, atMicros: clockMicros, later: 0 });
    state.runs += 1;
    this.lastDoneMicros = clockMicros;
  }
}

/** The last request is 1 µs too far ahead of the shard's clock, and its duplicate is not. */
const atTheLimitOfAhead = [
  { kind: "ask" as const, id: 0, key: 0, by: 1, isTimed: true, offsetMs: 61_000 },
  { kind: "wait" as const, micros: 999_995 },
  ...Array.from({ length: 3 }, () => ({ kind: "repeat" as const, pick: 0, by: 1 })),
];

it("each id is applied once across retries, duplicates, reloads and expiry, on every replica (R22, R38)", async () => {
  await fc.assert(
    fc.property(fc.array(act, { maxLength: 90, size: "max" }), (acts) => {
      const users = new Users();
      const [replica, other] = [new ReplicaFixture(), new ReplicaFixture()];
      let wall = 1_700_000_000 * second;
      const send = (state: KeyState, amount: number): void => {
        const command = request(state.id, increment(state.key, amount));
        const reply = ask(replica, wall, command);
        // The duplicate below advances the clock.
        const { clockMicros } = replica.machine;
        const result = replica.one(wall, command);
        other.one(wall, command);
        expect(other.one(wall, command)).toEqual(result);
        users.sent.push({ command, result });
        const runs = state.runs;
        users.receive(state, amount, reply, clockMicros);
        if (state.runs > runs) users.counts[state.key === k ? 0 : 1]! += amount;
      };
      for (const now of acts) {
        if (now.kind === "wait") wall += now.micros;
        else if (now.kind === "reload") other.reload();
        else if (now.kind === "limit") {
          users.limit(now);
          for (const each of [replica, other])
            each.apply(wall, encodeIdempotencyLimits({ ...now, separatesKeys: now.keepPerShard % 2 === 0 }));
        } else if (now.kind === "ask") {
          const madeMs = now.isTimed
            ? Math.ceil(Math.max(wall, replica.machine.clockMicros) / 1_000) + now.offsetMs
            : undefined;
          const id = madeMs === undefined ? `plain-${now.id}` : uuid7(madeMs, now.id);
          const key = now.key === 0 ? k : l;
          let state = users.stories.find((s) => s.id === id && s.key === key);
          if (state === undefined) {
            const none = { first: undefined, runs: 0, atMicros: 0, later: 0, ...users.limits };
            state = { id, key, by: now.by, madeMs, ...none };
            users.stories.push(state);
          }
          send(state, state.by);
        } else if (now.kind === "repeat" && users.stories.length > 0)
          send(users.stories[now.pick % users.stories.length]!, now.by);
        else if (now.kind === "copy" && users.sent.length > 0) {
          const { command, result } = users.sent[now.pick % users.sent.length]!;
          expect(replica.one(wall, command)).toEqual(result);
          other.one(wall, command);
        }
      }
      expect([countAt(replica, k), countAt(replica, l)]).toEqual(users.counts);
      expect(other.machine.stateHash()).toBe(replica.machine.stateHash());
    }),
    { numRuns: 200, examples: [[atTheLimitOfAhead]] },
  );
});
