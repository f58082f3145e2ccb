import { describe, expect, it } from "vitest";
import {
  type CommitStep,
  decodeCommitStep,
  decodeValueRow,
  emptyTxn,
  encodeCommitStep,
  encodeExpire,
  encodeIdempotencyLimits,
  encodeKeepHistory,
  encodeMergeStep,
  encodeSettle,
  encodeSplit,
  encodeTxn,
  encodeWatermark,
  fingerprintOf,
  type KvOperation,
  latin1Of,
  noBytes,
  ProtocolError,
  type ShardDescriptor,
  type StoredValue,
  type Txn,
  txnReadBytesMax,
  type Verdict,
} from "#proto";
import { putDescriptor } from "../store/state-rows.ts";
import { readKey } from "../store/user-rows.ts";
import {
  bytes,
  decideStep,
  elsewhere,
  getOp,
  prepareStep,
  putOp,
  responseOf,
  stepOperation,
} from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";

/**
 * One replica of the keys from "a" to "t". It is reloaded after every entry, so all state must be in its
 * rows.
 */
class Shard {
  readonly replica: ReplicaFixture;
  sequence = 0;
  nowMs = 1_000;

  constructor(descriptor: ShardDescriptor = testDescriptor) {
    this.replica = new ReplicaFixture(descriptor);
  }

  /** @param again - the sequence number of an earlier command to repeat */
  send(key: string, operation: KvOperation, again?: number): ReturnType<typeof responseOf> {
    const attempt = { sequence: again ?? ++this.sequence };
    const result = this.replica.one(this.nowMs * 1000, testCommand({ key: bytes(key), operation, attempt }));
    this.replica.reload();
    return responseOf(result);
  }

  step(step: CommitStep, key = "k", id?: string): ReturnType<typeof responseOf> {
    return this.send(key, stepOperation(step, id));
  }

  finish(txnId: string, verdict: Verdict = "then"): ReturnType<typeof responseOf> {
    return this.step({ kind: "finish", txnId, verdict });
  }

  put(key: string, value: string, again?: number): ReturnType<typeof responseOf> {
    return this.send(key, { kind: "put", value: bytes(value), contentType: "" }, again);
  }

  run(spec: Partial<Txn>, id?: string): ReturnType<typeof responseOf> {
    const txn = { ...emptyTxn, ...spec };
    const key = latin1Of((txn.if[0] ?? txn.then[0])?.key ?? noBytes);
    const body = encodeTxn(txn, (encoded) => encoded);
    return this.send(key, { kind: "txn", body, ...(id === undefined ? {} : { id }) });
  }

  internal(command: Uint8Array): unknown {
    const [result] = this.replica.apply(this.nowMs * 1000, command);
    return result;
  }

  stored(key: string): StoredValue | undefined {
    const { row } = readKey(this.replica.engine, 1, bytes(key), 0);
    return row && decodeValueRow(row);
  }

  text(key: string): string | undefined {
    const stored = this.stored(key);
    return stored && latin1Of(stored.value);
  }
}

const locked = { kind: "locked" };
const exists = (key: string, is = true) => ({ kind: "exists", key: bytes(key), exists: is }) as const;
const between = (start: string, end: string) => ({ start: bytes(start), end: bytes(end) });
const splitAtM = encodeSplit({
  expected: testDescriptor.epoch,
  partition: "range",
  boundaries: [bytes("m")],
  children: [{ id: 8, replicas: [11, 12, 13].map((parent) => ({ parent, child: parent + 10 })) }],
});

describe("a part", () => {
  it("R52: changes nothing until its finish, which draws the revisions and keeps the prepare's wall time", () => {
    const shard = new Shard();
    const vote = shard.step(prepareStep("t", { then: [putOp("k", "new", 500), getOp("k")] }));
    expect(vote).toMatchObject({ kind: "voted", holds: true, isLocked: true, then: { readBytes: 3 } });
    expect(shard.stored("k")).toBeUndefined();
    shard.nowMs += 100;
    shard.put("l", "between");
    const finished = shard.finish("t");
    expect(finished).toMatchObject({
      receipt: { at: [0, 2], results: [{ kind: "put" }, { kind: "found" }] },
    });
    expect(shard.stored("k")?.revision).toBeGreaterThan(shard.stored("l")?.revision ?? Number.NaN);
    expect(shard.stored("k")?.expiresMs).toBe(1_500);
    expect(shard.finish("t")).toEqual(finished);
    expect(shard.replica.machine.transactions.isSettled).toBe(true);
  });

  it("R44: locks what either branch writes exclusively, and what it reads or counts shared", () => {
    const shard = new Shard();
    const part = { ...emptyTxn, if: [exists("g", false)], then: [putOp("k", "1")], else: [putOp("e", "1")] };
    shard.step(prepareStep("t", { ...part, ranges: [between("p", "r")] }));
    for (const key of ["g", "k", "e", "q"]) expect(shard.put(key, "x"), key).toMatchObject(locked);
    for (const key of ["k", "e"]) expect(shard.run({ then: [getOp(key)] })).toMatchObject(locked);
    expect(shard.run({ then: [getOp("g"), getOp("q"), putOp("r", "x")] })).toMatchObject({ kind: "applied" });
    expect(shard.step(prepareStep("u", { ranges: [between("j", "l")] }))).toMatchObject(locked);
    expect(shard.step(decideStep("u", { then: [putOp("g", "x")] }))).toMatchObject(locked);
    expect(shard.finish("t", "abort")).toEqual({ kind: "finished" });
    expect(shard.stored("k")).toBeUndefined();
    for (const key of ["g", "k", "e", "q"]) expect(shard.put(key, "x")).toMatchObject({ kind: "put" });
  });

  it("reports the first failing op of each branch by its position in the whole transaction", () => {
    const shard = new Shard();
    shard.put("k", "text");
    const ops = [putOp("l", "1"), { kind: "increment", key: bytes("k"), by: 1 } as const];
    expect(shard.step(prepareStep("t", { then: ops, else: [getOp("k")] }))).toMatchObject({
      then: { failure: { index: 2, rejection: { reason: "not_a_number" } } },
      else: { readBytes: 4 },
    });
    expect(shard.finish("t", "else")).toMatchObject({ receipt: { results: [{ kind: "found" }] } });
    expect(shard.stored("l")).toBeUndefined();
  });

  it("takes no lock if a condition fails and there is no second branch, even under another's lock", () => {
    const shard = new Shard();
    shard.put("k", "1");
    const revision = shard.stored("k")?.revision ?? 0;
    const swap = {
      if: [{ kind: "revision", key: bytes("k"), revision } as const],
      then: [putOp("k", "x")],
    };
    shard.step(prepareStep("t", swap));
    expect(shard.step(prepareStep("u", swap))).toMatchObject(locked);
    shard.finish("t");
    expect(shard.step(prepareStep("u", swap))).toMatchObject({ holds: false, isLocked: false });
    shard.step(prepareStep("v", { then: [putOp("k", "y")] }));
    expect(shard.step(prepareStep("w", swap))).toMatchObject({ holds: false, isLocked: false });
    expect(shard.run(swap)).toEqual({ kind: "applied", succeeded: false, results: [] });
    expect(shard.step(prepareStep("x", swap, { hasElse: true }))).toMatchObject(locked);
  });

  it("R38: blocks a transaction regardless of the rows that another shard has on this node", () => {
    // The shards of a node share an engine, and each node may have another revision of a neighbour's key.
    const responses = ["current", "outdated"].map((state) => {
      const shard = new Shard();
      shard.put("p", "1");
      const revision = shard.stored("p")?.revision ?? 0;
      if (state === "outdated") shard.put("p", "2");
      writeRows(shard.replica.engine, (tx) => putDescriptor(tx, { ...testDescriptor, end: bytes("m") }));
      shard.replica.reload();
      shard.step(prepareStep("t", { then: [putOp("k", "1")] }));
      return shard.run({
        if: [exists("k", false), { kind: "revision", key: bytes("p"), revision }],
        then: [putOp("k", "2")],
      });
    });
    expect(responses).toMatchObject([locked, locked]);
  });

  it("R46: is rejected whole if a key or a range reaches beyond the shard", () => {
    const shard = new Shard();
    for (const spec of [
      { then: [putOp("k", "1"), putOp("z", "1")] },
      { ranges: [between("k", "u")] },
      { ranges: [between("k", "")] },
      { ranges: [between("A", "k")] },
    ])
      for (const step of [prepareStep("t", spec), decideStep("t", spec)])
        expect(shard.step(step)).toEqual({ kind: "cross_shard" });
    expect(shard.replica.machine.transactions.isSettled).toBe(true);
  });

  it("R49: is not prepared again by a duplicate that arrives after its finish", () => {
    const shard = new Shard();
    const step = prepareStep("t", { then: [putOp("k", "1")] });
    const vote = shard.step(step);
    shard.finish("t");
    expect(shard.send("k", stepOperation(step), 1)).toEqual(vote);
    expect(shard.replica.machine.transactions.isSettled).toBe(true);
  });

  it("R51: `locked` is final for its sequence number, and not for its idempotency key", () => {
    const shard = new Shard();
    shard.step(prepareStep("t", { then: [putOp("k", "1")] }));
    expect(shard.put("k", "late")).toMatchObject(locked);
    const { sequence } = shard;
    expect(shard.run({ then: [putOp("k", "keyed")] }, "id")).toMatchObject(locked);
    shard.finish("t");
    expect(shard.put("k", "late", sequence)).toMatchObject(locked);
    expect(shard.text("k")).toBe("1");
    expect(shard.run({ then: [putOp("k", "keyed")] }, "id")).toMatchObject({ kind: "applied" });
  });

  it("R53: voids a split and a freeze", () => {
    const shard = new Shard();
    const freeze = encodeMergeStep({
      kind: "freeze",
      operation: 1,
      target: 8,
      expected: testDescriptor.epoch,
    });
    shard.step(prepareStep("t", { if: [exists("k", false)] }));
    expect(shard.internal(splitAtM)).toMatchObject({ split: { kind: "void" } });
    expect(shard.internal(freeze)).toMatchObject({ merge: { kind: "void" } });
    shard.finish("t");
    expect(shard.internal(splitAtM)).toMatchObject({ split: { kind: "split" } });
  });

  it("R44: keeps its keys from expiring, by deletion and by the watermark", () => {
    const shard = new Shard();
    shard.run({ then: [putOp("k", "lease", 100)] });
    shard.step(prepareStep("t", { if: [exists("k")], then: [getOp("k")] }));
    shard.nowMs += 200;
    const expire = encodeExpire({ keyspace: 1, keys: [{ key: bytes("k"), expiresMs: 1_100 }] });
    expect(shard.internal(expire)).toMatchObject({ expired: 0 });
    shard.internal(encodeWatermark({ kind: "raise", ms: shard.nowMs }));
    expect(shard.run({ then: [getOp("k")] })).toMatchObject(locked);
    expect(shard.finish("t")).toMatchObject({ receipt: { results: [{ kind: "found" }] } });
    expect(shard.run({ then: [getOp("k")] })).toMatchObject({ results: [{ kind: "absent" }] });
  });

  it("R57: is finished by its leader after a recovery has shrunk the shard, without the keys that have left", () => {
    const shard = new Shard();
    shard.step(prepareStep("t", { then: [putOp("p", "1"), putOp("b", "1")] }), "p");
    writeRows(shard.replica.engine, (tx) => putDescriptor(tx, { ...testDescriptor, end: bytes("m") }));
    shard.replica.reload();
    shard.internal(encodeSettle({ kind: "finish", txnId: "t", key: bytes("p"), verdict: "then" }));
    expect([shard.text("b"), shard.text("p")]).toEqual(["1", undefined]);
    expect(shard.replica.reload().transactions.isSettled).toBe(true);
  });
});

describe("a counted range", () => {
  it("counts the user keys of all its slots, and locks only those bounds", () => {
    const shard = new Shard({ ...testDescriptor, start: noBytes, end: noBytes });
    for (const key of ["\0\x01a1", "\0\x01b", "\x02\0a2", "\xff\xffa3", "\xff\xffc"]) shard.put(key, "v");
    const range = { start: noBytes, end: noBytes, keys: between("a", "b") };
    const open = { ...range, keys: between("b", "") };
    expect(shard.step(prepareStep("t", { ranges: [open] }))).toMatchObject({ counts: [2] });
    shard.finish("t");
    expect(shard.step(prepareStep("u", { ranges: [{ ...range, count: 3 }] }))).toMatchObject({
      holds: true,
      counts: [3],
    });
    expect(shard.put("\x07\x07a4", "phantom")).toMatchObject(locked);
    expect(shard.put("\x07\x07b4", "outside")).toMatchObject({ kind: "put" });
  });

  it("R26, R44: omits hidden keys, and excludes overlapping ranges once a counted key is hidden", () => {
    const shard = new Shard({ ...testDescriptor, end: noBytes });
    const count = (txnId: string, start: string, end: string) =>
      shard.step(prepareStep(txnId, { ranges: [between(start, end)] }));
    shard.run({ then: [putOp("k", "short", 100), putOp("m", "long")] });
    expect(count("t", "j", "n")).toMatchObject({ counts: [2] });
    shard.internal(encodeWatermark({ kind: "raise", ms: shard.nowMs + 100 }));
    expect(count("u", "l", "")).toMatchObject(locked);
    for (const [start, end] of [
      ["a", "j"],
      ["n", ""],
    ] as const)
      expect(count(start, start, end)).toMatchObject({ counts: [0] });
    shard.finish("t");
    expect(count("u", "j", "n")).toMatchObject({ counts: [1] });
  });

  it("is a condition of a decide without other parts, and sees the writes of its own entry", () => {
    const shard = new Shard();
    const step = decideStep(
      "t",
      { ranges: [{ ...between("k", "l"), count: 0 }], then: [putOp("b", "1")] },
      { parts: [] },
    );
    const commands = [
      testCommand(),
      testCommand({ operation: stepOperation(step), attempt: { sequence: 2 } }),
    ];
    const [, decided] = shard.replica.apply(1, ...commands);
    expect(responseOf(decided?.result)).toMatchObject({ succeeded: false, verdict: "abort" });
  });

  it("is rejected beyond the read limit, which all shards share", () => {
    const shard = new Shard();
    for (const key of ["k1", "k2"]) shard.put(key, "v".repeat(txnReadBytesMax / 2));
    for (const stepOf of [prepareStep, decideStep])
      expect(shard.step(stepOf("t", { ranges: [between("k", "l")] }))).toEqual({ kind: "read_limit" });
    const votes = { holds: true, then: { readBytes: txnReadBytesMax / 2 + 1 }, else: { readBytes: 0 } };
    expect(shard.step(decideStep("t", { then: [getOp("k1")] }, { votes }))).toMatchObject({
      failure: { rejection: { reason: "request_too_large" } },
    });
    expect(shard.replica.machine.transactions.isSettled).toBe(true);
  });
});

describe("a home", () => {
  const write = { then: [putOp("k", "1")] };

  it("R50: executes its part, and keeps the commit record until it is told to forget it", () => {
    const shard = new Shard();
    expect(shard.step(decideStep("t", write))).toMatchObject({ verdict: "then", parts: [elsewhere] });
    expect(shard.text("k")).toBe("1");
    shard.nowMs += 3_600;
    expect(shard.step({ kind: "resolve", txnId: "t", ticket: 1 })).toEqual({
      kind: "resolved",
      verdict: "then",
    });
    expect(shard.replica.machine.transactions.abortedThrough).toBe(0);
    shard.step({ kind: "forget", txnIds: ["t", "unknown"] });
    expect(shard.replica.machine.transactions.isSettled).toBe(true);
  });

  it("applies nothing if an op fails on another shard, and takes the second branch if a condition does", () => {
    const shard = new Shard();
    const failure = { index: 1, rejection: { kind: "rejected", reason: "not_found", revision: 0 } } as const;
    const votes = { holds: true, then: { readBytes: 0, failure }, else: { readBytes: 0 } };
    expect(shard.step(decideStep("t", write, { votes }))).toMatchObject({
      verdict: "abort",
      failure,
      parts: [],
    });
    expect(shard.stored("k")).toBeUndefined();
    const either = decideStep(
      "u",
      { ...write, else: [putOp("k", "else")] },
      { votes: { ...votes, holds: false } },
    );
    expect(shard.step(either)).toMatchObject({ verdict: "else", succeeded: false });
    expect(shard.text("k")).toBe("else");
  });

  it("R47: rejects a decide that a resolve has overtaken, and accepts a later ticket", () => {
    const shard = new Shard();
    expect(shard.step({ kind: "resolve", txnId: "t", ticket: 50 })).toMatchObject({ verdict: "abort" });
    expect(shard.step(decideStep("t", write, { ticket: 50 }), "k", "id")).toEqual({
      kind: "stale_ticket",
      abortedThrough: 50,
    });
    expect(shard.stored("k")).toBeUndefined();
    expect(shard.step(decideStep("u", write, { ticket: 51 }), "k", "id")).toMatchObject({ verdict: "then" });
  });

  it("R47: a split copies `abortedThrough` and divides the commit records, and a merge joins them", () => {
    const shard = new Shard();
    const { replica } = shard;
    shard.step(decideStep("left", {}), "k");
    shard.step(decideStep("right", {}), "p");
    shard.step({ kind: "resolve", txnId: "t", ticket: 50 });
    shard.internal(splitAtM);
    for (const { rows } of replica.machine.takeChildren()) writeRows(replica.engine, rows);
    const [parent, child] = [replica.reload(), replica.open(8, 21)];
    const stateOf = ({ transactions }: typeof parent) => [
      transactions.abortedThrough,
      ...transactions.commits.keys(),
    ];
    expect([stateOf(parent), stateOf(child)]).toEqual([
      [50, "left"],
      [50, "right"],
    ]);
    writeRows(replica.engine, (tx) => {
      child.transactions.abortThrough(60, tx);
      parent.absorb(child, testDescriptor, tx);
    });
    expect(stateOf(replica.reload())).toEqual([60, "left", "right"]);
  });

  it("R22: replays the first decision under an idempotency key, also after the request met `cross_shard`", () => {
    const shard = new Shard();
    const whole = { ...emptyTxn, then: [putOp("k", "1"), putOp("z", "1")] };
    const fingerprint = fingerprintOf(encodeTxn(whole, (key) => key));
    expect(shard.run(whole, "id")).toEqual({ kind: "cross_shard" });
    const first = shard.step(decideStep("t", write, { fingerprint }), "k", "id");
    expect(first).toMatchObject({ txnId: "t", verdict: "then" });
    expect(shard.step(decideStep("u", write, { fingerprint }), "k", "id")).toEqual(first);
    expect(shard.run(whole, "id")).toEqual(first);
    expect(shard.step(decideStep("v", write), "k", "id")).toEqual({
      kind: "id_rejected",
      reason: "conflict",
    });
    expect([...shard.replica.machine.transactions.commits.keys()]).toEqual(["t"]);
  });
});

/**
 * No command reads an idempotency record. Routers (`transactions/scope.ts`), also those of releases, send
 * requests that a shard rejects instead. They rely on which check comes first, and on which rejections are
 * recorded.
 */
describe("R70: the order of rejections", () => {
  const nothing = { readBytes: 0 };
  const claimVotes = { holds: false, then: nothing, else: nothing };
  const lookUpVotes = { holds: true, then: { readBytes: txnReadBytesMax + 1 }, else: nothing };
  const conflict = { kind: "id_rejected", reason: "conflict" };
  const decide = (txnId: string, votes: typeof claimVotes, checksum: number): CommitStep =>
    decideStep(txnId, {}, { votes, parts: [], fingerprint: { length: 1, checksum } });

  it("a decide beyond the read limit is not recorded, and finds a record before that limit", () => {
    const shard = new Shard();
    const lookUp = (checksum: number) => shard.step(decide("look-up", lookUpVotes, checksum), "k", "id");
    expect([lookUp(1), lookUp(2)]).toEqual([{ kind: "read_limit" }, { kind: "read_limit" }]);
    const committed = shard.step(decideStep("t", { then: [putOp("k", "v")] }), "k", "id");
    expect(committed).toMatchObject({ kind: "decided", txnId: "t", verdict: "then" });
    expect([lookUp(1), lookUp(2)]).toEqual([committed, conflict]);
  });

  const provenance = { by: "", action: "", extent: 0 };
  const attempt = (abortId: string, holds: boolean): CommitStep =>
    decideStep("t", {}, { votes: { ...claimVotes, holds }, parts: [], provenance, abortId });

  it("R24: an abort with its own key is final for its copies, and leaves the command's key unused", () => {
    const shard = new Shard();
    const limits = { keepMs: 60_000, keepPerShard: 10, separatesResults: true, separatesKeys: true };
    shard.internal(encodeIdempotencyLimits({ ...limits, keysMax: 2 }));
    const send = (abortId: string, holds: boolean) => shard.step(attempt(abortId, holds), "k", "id");
    const aborted = send("id 01", false);
    expect(aborted).toMatchObject({ verdict: "abort" });
    expect(send("id 01", true)).toEqual(aborted);
    const committed = send("id 02", true);
    expect(committed).toMatchObject({ verdict: "then" });
    expect(shard.step(attempt("new 01", true), "k", "new")).toEqual({ kind: "id_rejected", reason: "full" });
    expect([send("id 01", true), send("id 02", false)]).toEqual([aborted, committed]);
  });

  it("R11, R12: the key of an abort keeps its bytes and is validated", () => {
    const step = attempt("id 01", true);
    expect(Buffer.from(encodeCommitStep(step)).toString("hex")).toMatch(/00c2a56964203031$/);
    expect(decodeCommitStep(encodeCommitStep(step))).toMatchObject({ abortId: "id 01" });
    expect(() => decodeCommitStep(encodeCommitStep(attempt("", true)))).toThrow(ProtocolError);
  });

  it("a decide with failed votes is recorded, even at a locked key, and a record comes before the votes", () => {
    const shard = new Shard();
    shard.step(prepareStep("other", { then: [putOp("k", "v")] }));
    const claimed = shard.step(decide("claim", claimVotes, 1), "k", "id");
    expect(claimed).toMatchObject({ kind: "decided", txnId: "claim", verdict: "abort" });
    expect(shard.step(decide("claim-derived", claimVotes, 1), "k", "id")).toEqual(claimed);
    expect(shard.step(decide("claim", claimVotes, 2), "k", "id")).toEqual(conflict);
  });

  it("a transaction whose conditions fail is recorded, and a record comes before the conditions", () => {
    const shard = new Shard();
    const key = bytes("k");
    const record = (content: string) => {
      const conditions = [
        { kind: "value", key, value: bytes(content) },
        { kind: "exists", key, exists: false },
      ] as const;
      return shard.run({ if: conditions, then: [{ kind: "increment", key, by: 0 }] }, "id");
    };
    // The increment would fail on this value, if it were evaluated.
    shard.put("k", "released");
    const recorded = record("released");
    expect(recorded).toMatchObject({ kind: "applied", succeeded: false });
    expect([record("released"), record("probe")]).toEqual([recorded, conflict]);
  });
});

it("R12: a malformed step does not decode", () => {
  const step = prepareStep("t", { then: [putOp("k", "1")], ranges: [{ ...between("a", "b"), count: 2 }] });
  expect(decodeCommitStep(encodeCommitStep(step))).toEqual(step);
  const { part } = step;
  const broken: Partial<typeof step>[] = [
    { txnId: "a b" },
    { ticket: 0 },
    { part: { ...part, positions: { then: [], else: [] } } },
    { part: { ...part, txn: { ...part.txn, mode: "independent" } } },
    { part: { ...part, ranges: [{ ...between("a", "b"), keys: between("", "") }] } },
    { part: { ...part, ranges: Array.from({ length: 1_000 }, () => between("a", "b")) } },
  ];
  for (const fields of broken)
    expect(() => decodeCommitStep(encodeCommitStep({ ...step, ...fields }))).toThrow(ProtocolError);
});

it("R6: a frozen shard ignores the commands of its leader", () => {
  const shard = new Shard();
  shard.run({ then: [putOp("k", "v", 100)] });
  shard.step(decideStep("t", {}));
  shard.internal(
    encodeMergeStep({ kind: "freeze", operation: 1, target: 8, expected: testDescriptor.epoch }),
  );
  const before = shard.replica.machine.stateHash();
  shard.nowMs += 200;
  for (const command of [
    encodeSettle({ kind: "forget", txnId: "t" }),
    encodeExpire({ keyspace: 1, keys: [{ key: bytes("k"), expiresMs: 1_100 }] }),
    encodeIdempotencyLimits({ keepMs: 1, keepPerShard: 1 }),
    encodeKeepHistory({ keepMs: 1_000, keepBytes: 1_000 }),
  ])
    shard.internal(command);
  expect(shard.internal(splitAtM)).toMatchObject({ split: { reason: "the shard is being merged" } });
  expect(shard.replica.machine.stateHash()).toBe(before);
});

it("R26: a transaction that reaches beyond the shard deletes no hidden row of another shard", () => {
  const shard = new Shard();
  shard.run({ then: [putOp("p", "v", 100)] });
  writeRows(shard.replica.engine, (tx) => putDescriptor(tx, { ...testDescriptor, end: bytes("m") }));
  shard.replica.reload();
  shard.internal(encodeWatermark({ kind: "raise", ms: 2_000 }));
  expect(shard.run({ then: [getOp("k"), getOp("p")] })).toEqual({ kind: "cross_shard" });
  expect(shard.text("p")).toBe("v");
});
