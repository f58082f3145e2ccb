import { afterEach, describe, expect, it } from "vitest";
import {
  type ClientWrite,
  dataKey,
  decodeCommand,
  decodeCommitResponse,
  decodeTxnResponse,
  decodeValueRow,
  decodeWrite,
  emptyTxn,
  encodeCommand,
  encodeCommitStep,
  encodeSplit,
  encodeTxn,
  fingerprintOf,
  type KvCommand,
  type KvOperation,
  type Txn,
  type TxnOp,
} from "#proto";
import { seededRandom } from "#runtime";
import { clientLimits } from "../dedup/clients/clients.ts";
import { idempotencyRange } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { stateParts, stateRange, stateRow } from "../store/state-rows.ts";
import { ReplicaFixture, testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";

const k = Buffer.from("k");
const nowMs = 1_800_000_000_000;
const minuteMs = 60_000;
const value = Buffer.from("v");
const independent = (...ops: readonly TxnOp[]): Txn => ({ ...emptyTxn, then: ops, mode: "independent" });
const encoded = (txn: Txn): KvOperation => ({ kind: "txn", body: encodeTxn(txn, (key) => key) });
const increment = encoded(independent({ kind: "increment", key: k, by: 1 }));
const putIfAbsent = { kind: "put", value, contentType: "", condition: { noneMatch: "any" } } as const;

const limits = { ...clientLimits };
afterEach(() => void Object.assign(clientLimits, limits));

let routerSequence = 0;
/** A router's command that no shard has seen, as when a client retries through another router. */
function sent(operation: KvOperation, key: Uint8Array = k): KvCommand {
  const sequence = ++routerSequence;
  return testCommand({
    key,
    operation,
    attempt: { sequence, lowestUnanswered: sequence, deadlineMicros: 2 ** 52 },
  });
}

function write(session: number, sequence: number, lowestUnanswered = 1, startedMs = nowMs): ClientWrite {
  return { session: session.toString(16).padStart(16, "0"), sequence, lowestUnanswered, startedMs };
}

/** @returns the shard's response, in the form of a transaction's */
function send(
  replica: ReplicaFixture,
  operation: KvOperation,
  atMs = nowMs,
): { response: unknown; replayed: boolean } {
  const { version } = replica.machine.currentDescriptor.epoch;
  const result = replica.one(atMs * 1_000, { ...sent(operation), version });
  if (result?.kind === "evaluated")
    return { response: decodeTxnResponse(result.response), replayed: result.replayed };
  return { response: { kind: "applied", succeeded: true, results: [result] }, replayed: false };
}

const add = (replica: ReplicaFixture, client: ClientWrite, atMs = nowMs) =>
  send(replica, { ...increment, client }, atMs);
const rejected = (reason: string) => ({ response: { kind: "id_rejected", reason }, replayed: false });
const rowsOf = ({ engine }: ReplicaFixture) => [...allRows(engine, idempotencyRange(testDescriptor))];

function counter({ engine }: ReplicaFixture): number {
  const row = engine.get("data", dataKey(1, k));
  return row === undefined ? 0 : Number(Buffer.from(decodeValueRow(row).value).toString());
}

describe("a write of a client session (R59)", () => {
  it.each<[string, KvOperation]>([
    ["an increment", increment],
    ["a conditional put", putIfAbsent],
    ["a delete", { kind: "delete" }],
    ["a failed condition", { kind: "delete", condition: { match: [5] } }],
  ])("has one result through any router and after a restart: %s", (_, operation) => {
    const replica = new ReplicaFixture();
    const numbered = { ...operation, client: write(1, 1) };
    const first = send(replica, numbered);
    expect(first.replayed).toBe(false);
    expect(send(replica, numbered)).toEqual({ ...first, replayed: true });
    replica.reload();
    expect(send(replica, numbered)).toEqual({ ...first, replayed: true });
    expect(rowsOf(replica)).toEqual([]);
  });

  it("that a split has divided is decided under the same number, and replayed to either form", () => {
    const replica = new ReplicaFixture();
    const client = write(1, 1);
    const own = { ...emptyTxn, then: [{ kind: "increment", key: k, by: 1 }] } as const;
    const whole = encoded({
      ...own,
      then: [...own.then, { kind: "increment", key: Buffer.from("z"), by: 1 }],
    });
    replica.machine.holds = (_, key) => Buffer.compare(key, k) <= 0;
    expect(send(replica, { ...whole, client }).response).toEqual({ kind: "cross_shard" });
    const decide = (txnId: string): KvOperation => ({
      kind: "step",
      client,
      body: encodeCommitStep({
        ...{ kind: "decide", txnId, ticket: 1, priority: 0, hasElse: false },
        part: { txn: own, ranges: [], positions: { then: [0], else: [] } },
        votes: { holds: true, then: { readBytes: 0 }, else: { readBytes: 0 } },
        parts: [{ keyspace: 1, key: Buffer.from("z") }],
        fingerprint: { length: 1, checksum: 1 },
      }),
    });
    const results = [decide("first"), decide("second"), { ...whole, client }].map((operation) => {
      const result = replica.one(nowMs * 1_000, sent(operation));
      return result?.kind === "evaluated" && [decodeCommitResponse(result.response), result.replayed];
    });
    const decided = expect.objectContaining({ kind: "decided", txnId: "first" });
    expect(results).toEqual([false, true, true].map((replayed) => [decided, replayed]));
    expect([counter(replica), rowsOf(replica)]).toEqual([1, []]);
  });

  it("takes one row per session, and a copy below the watermark has no effect", () => {
    const replica = new ReplicaFixture();
    for (let sequence = 1; sequence <= 300; sequence++)
      add(replica, write(1, sequence, Math.max(1, sequence - 9)));
    expect(replica.machine.clients.size).toEqual({ sessions: 1, records: 10 });
    const start = stateRow(replica.group, stateParts.clients);
    const end = stateRow(replica.group, stateParts.clients + 1);
    expect([...allRows(replica.engine, { ...stateRange(replica.group), start, end })]).toHaveLength(1);
    expect(rowsOf(replica)).toEqual([]);
    expect(add(replica, write(1, 7))).toEqual(rejected("expired"));
    expect(counter(replica)).toBe(300);
  });

  it("is not affected by another session's numbers, and cannot reuse its own for another key", () => {
    const replica = new ReplicaFixture();
    add(replica, write(1, 1));
    add(replica, write(2, 900, 900));
    expect(add(replica, write(3, 1)).replayed).toBe(false);
    expect(add(replica, write(1, 1)).replayed).toBe(true);
    const result = replica.one(
      nowMs * 1_000,
      sent({ kind: "delete", client: write(1, 1) }, Buffer.from("l")),
    );
    expect(result?.kind === "evaluated" && decodeTxnResponse(result.response)).toEqual(
      rejected("conflict").response,
    );
  });

  it.each([
    ["12 minutes", 12 * minuteMs, nowMs + 12 * minuteMs],
    ["a clock jump of a year, and its correction", 525_600 * minuteMs, nowMs + 1_000],
  ])("is not applied again after %s", (_, jumpMs, laterMs) => {
    const replica = new ReplicaFixture();
    add(replica, write(1, 1));
    send(replica, { kind: "delete", condition: { match: [5] } }, nowMs + jumpMs);
    replica.reload();
    expect(replica.machine.clients.size).toEqual({ sessions: 0, records: 0 });
    expect(add(replica, write(1, 1), laterMs)).toEqual(rejected("expired"));
    // A new write reopens the session, which no longer has the old record.
    expect(add(replica, write(1, 2, 1, laterMs), laterMs).response).toMatchObject({ kind: "applied" });
    expect(add(replica, write(1, 1), laterMs)).toEqual(rejected("expired"));
    expect(counter(replica)).toBe(2);
  });

  it("from a client whose clock is ahead cannot make the writes of others expire", () => {
    const replica = new ReplicaFixture();
    expect(add(replica, write(1, 1, 1, nowMs + 2 * minuteMs))).toEqual(rejected("ahead"));
    add(replica, write(1, 2, 2, nowMs + minuteMs));
    const laterMs = nowMs + 13 * minuteMs;
    expect(add(replica, write(2, 1, 1, laterMs - 5 * minuteMs), laterMs).response).toMatchObject({
      kind: "applied",
    });
    expect(counter(replica)).toBe(2);
  });

  it("gets a row if the shard has too many sessions, and finds it after there is space again", () => {
    const replica = new ReplicaFixture();
    for (let session = 1; session <= clientLimits.sessions; session++) add(replica, write(session, 1));
    const late = write(999, 1, 1, nowMs + 9 * minuteMs);
    const first = add(replica, late, late.startedMs);
    expect([replica.machine.clients.size.sessions, rowsOf(replica).length]).toEqual([
      clientLimits.sessions,
      1,
    ]);
    const laterMs = nowMs + 12 * minuteMs;
    add(replica, write(999, 2, 1, laterMs), laterMs);
    replica.reload();
    expect(replica.machine.clients.size).toEqual({ sessions: 1, records: 1 });
    expect(add(replica, late, laterMs)).toEqual({ ...first, replayed: true });
  });

  it("gets a row while a stalled call keeps its session full, or if its response is large", () => {
    Object.assign(clientLimits, { recordsPerSession: 200 });
    const replica = new ReplicaFixture();
    const results = Array.from({ length: 210 }, (_, at) => add(replica, write(1, at + 2)));
    expect([replica.machine.clients.size.records, rowsOf(replica).length]).toEqual([200, 10]);
    replica.reload();
    for (const at of [0, 199, 200, 209])
      expect(add(replica, write(1, at + 2))).toEqual({ ...results[at], replayed: true });
    const large = independent(
      { kind: "put", key: k, value: Buffer.alloc(200), contentType: "" },
      { kind: "get", key: k },
    );
    const operation = { ...encoded(large), client: write(1, 212, 212) };
    const first = send(replica, operation);
    expect([replica.machine.clients.size.records, rowsOf(replica).length]).toEqual([0, 11]);
    expect(send(replica, operation)).toEqual({ ...first, replayed: true });
  });

  it("keeps its result, or stays expired, after a split and after a merge", () => {
    const replica = new ReplicaFixture();
    const laterMs = nowMs + 12 * minuteMs;
    add(replica, write(1, 1));
    const first = add(replica, write(2, 1, 1, laterMs), laterMs);
    const replicas = testDescriptor.replicas.map(({ replicaId }) => ({
      parent: replicaId,
      child: replicaId + 10,
    }));
    const split = {
      expected: testDescriptor.epoch,
      partition: "range",
      boundaries: [Buffer.from("j")],
    } as const;
    replica.apply(laterMs * 1_000, encodeSplit({ ...split, children: [{ id: 20, replicas }] }));
    const child = new ReplicaFixture({ ...testDescriptor, id: 20 }, replica.engine);
    for (const { rows } of replica.machine.takeChildren()) writeRows(replica.engine, rows);
    child.reload();
    const target = new ReplicaFixture();
    writeRows(target.engine, (tx) => {
      target.machine.absorb(child.machine, testDescriptor, tx);
      target.machine.checkpoint(tx);
    });
    target.reload();
    for (const heir of [child, target]) {
      expect(add(heir, write(2, 1, 1, laterMs), laterMs)).toEqual({ ...first, replayed: true });
      expect(add(heir, write(1, 1), laterMs)).toEqual(rejected("expired"));
    }
  });

  it("is applied at most once under small limits and jumping clocks, identically on every replica (R38)", () => {
    Object.assign(clientLimits, { sessions: 3, records: 100, recordsPerSession: 80 });
    const seen = new Set<string>();
    for (let seed = 1; seed <= 3; seed++) {
      const random = seededRandom(seed);
      const [replica, restarting] = [new ReplicaFixture(), new ReplicaFixture()];
      const clients = Array.from({ length: 4 }, () => ({ next: 1, lowest: 1 }));
      const writes: ClientWrite[] = [];
      const results = new Map<ClientWrite, string>();
      let atMs = nowMs;
      for (let op = 0; op < 400; op++) {
        atMs += random.chance(0.01) ? (random.below(20) - 5) * minuteMs : 10;
        const at = random.chance(0.7) ? 0 : random.below(clients.length);
        const client = clients[at]!;
        if (random.chance(0.01)) client.lowest += random.below(client.next - client.lowest + 1);
        const isNew = writes.length === 0 || random.chance(0.7);
        if (isNew) writes.push(write(at, client.next++, client.lowest, atMs + random.below(70_000)));
        const one = writes.at(isNew ? -1 : -1 - random.below(Math.min(writes.length, 150)))!;
        const command = sent({ ...increment, client: one });
        const result = replica.one(atMs * 1_000, command);
        if (random.chance(0.05)) restarting.reload();
        expect(restarting.one(atMs * 1_000, command)).toEqual(result);
        if (result?.kind !== "evaluated") throw new Error(`not run: ${result?.kind}`);
        const response = decodeTxnResponse(result.response);
        seen.add(response.kind === "id_rejected" ? response.reason : `replayed ${result.replayed}`);
        if (response.kind === "id_rejected") continue;
        expect(JSON.stringify(response)).toBe(results.get(one) ?? JSON.stringify(response));
        results.set(one, JSON.stringify(response));
      }
      if (rowsOf(replica).length > 0) seen.add("rows");
      expect(counter(replica)).toBe(results.size);
      expect(restarting.machine.stateHash()).toBe(replica.machine.stateHash());
    }
    expect([...seen].sort()).toEqual(["ahead", "expired", "replayed false", "replayed true", "rows"]);
  });
});

describe("a compact command with an idempotency key", () => {
  const general = encoded(independent({ ...putIfAbsent, key: k }));
  const asTxn = { ...general, id: "x" };
  const fingerprint = fingerprintOf("body" in general ? general.body : value);
  const compact = { ...putIfAbsent, keyed: { id: "x", fingerprint } };

  it("stores the record of the transaction that it stands for, so each replays the other (R22)", () => {
    const [one, other] = [new ReplicaFixture(), new ReplicaFixture()];
    const first = send(one, asTxn);
    expect(send(other, compact)).toEqual(first);
    expect(rowsOf(other)).toEqual(rowsOf(one));
    expect(send(one, compact)).toEqual({ ...first, replayed: true });
    expect(send(other, asTxn)).toEqual({ ...first, replayed: true });
    const changed = { ...compact, keyed: { id: "x", fingerprint: fingerprintOf(value) } };
    expect(send(one, changed)).toEqual(rejected("conflict"));
  });

  it.each<[string, KvOperation]>([
    ["a key", compact],
    ["a session", { ...putIfAbsent, client: write(1, 2) }],
    ["a transaction's session", { ...increment, client: write(1, 2) }],
  ])("with %s round-trips, and is rejected when cut short (R12)", (_, operation) => {
    const bytes = encodeCommand(sent(operation));
    expect(encodeCommand(decodeCommand(bytes))).toEqual(bytes);
    for (let length = 0; length < bytes.length - value.length; length++)
      expect(() => decodeWrite(bytes.subarray(0, length))).toThrow(/^(command|invalid MessagePack)/);
  });
});

it("R36: a write of a client session needs no disk space once it has a record", () => {
  const replica = new ReplicaFixture();
  const isRecorded = (sequence: number): boolean =>
    replica.machine.hasIdempotencyRecord(
      decodeWrite(encodeCommand(sent({ ...increment, client: write(1, sequence) }))),
    );
  add(replica, write(1, 1));
  Object.assign(clientLimits, { records: 1 });
  add(replica, write(1, 2));
  expect(rowsOf(replica)).toHaveLength(1);
  expect([1, 2, 3].map(isRecorded)).toEqual([true, true, false]);
});

it("R59: a merge keeps one copy of a record that both shards have", () => {
  const [target, source] = [new ReplicaFixture(), new ReplicaFixture()];
  for (const replica of [target, source]) add(replica, write(1, 1));
  target.machine.clients.absorb(source.machine.clients);
  expect(target.machine.clients.size).toEqual({ sessions: 1, records: 1 });
});

it("a value that is longer than any safe integer is not a number", () => {
  const replica = new ReplicaFixture();
  send(replica, { kind: "put", value: Buffer.from("1".repeat(18)), contentType: "" });
  expect(send(replica, increment).response).toMatchObject({ results: [{ reason: "not_a_number" }] });
});
