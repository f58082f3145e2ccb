import { beforeEach, describe, expect, it } from "vitest";
import {
  appendReadRequest,
  ByteWriter,
  type CommitStep,
  type CutRequest,
  type CutStep,
  commandTag,
  cutMethod,
  cutRequestCodec,
  dataKey,
  defaultSettings,
  dumpMethods,
  dumpPageRequestCodec,
  emptyTxn,
  encodeCommand,
  encodeHistoryLimits,
  encodeMergeStep,
  encodeNoop,
  encodeSplit,
  encodeTxn,
  idempotencyLimitsTag,
  initialIdempotencyLimits,
  type KvCommand,
  kvMethods,
  operationTags,
  ProtocolError,
  type ReadRequest,
  type ReadResponse,
  readCutResponse,
  readOpenedDump,
  readScanResponse,
  type ScanRequest,
  type ScanResponse,
  type WriteResponse,
} from "#proto";
import type {
  GroupHost,
  GroupSpaceStatus,
  GroupView,
  ProposeOutcome,
  ReadOutcome,
  StateMachine,
} from "#raft/host";
import { VirtualClock } from "#runtime";
import { type Engine, OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { initialRows } from "../store/state-rows.ts";
import { ServiceCaller } from "../testing/caller.ts";
import { prepareStep, putOp, stepOperation } from "../testing/commit-steps.ts";
import { testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import { snapshotSettingsOf } from "./cuts/cut-handler.ts";
import { ShardService } from "./service.ts";

/** A host of one replica that commits at once, unless set to hold or reject proposals. */
class FakeHost {
  machine: StateMachine | undefined;
  readonly engine: Engine;
  readonly held: (() => void)[] = [];
  holding = false;
  proposeRefusal: Exclude<ProposeOutcome, { kind: "applied" }> | undefined;
  readRefusal: Extract<ReadOutcome, { kind: "refused" }> | undefined;
  staleness: number | undefined = 30;
  space: GroupSpaceStatus = "enough";
  installing = false;
  readonly reads: boolean[] = [];
  #index = 1;

  constructor(engine: Engine) {
    this.engine = engine;
  }

  propose(_group: number, command: Uint8Array, done: (outcome: ProposeOutcome) => void): void {
    this.#soon(() => {
      if (this.proposeRefusal !== undefined) done(this.proposeRefusal);
      else done({ kind: "applied", index: this.#index, result: this.apply(command)[0] });
    });
  }

  apply(...commands: Uint8Array[]): readonly unknown[] {
    const data = this.machine!.encodeEntry(commands);
    const tx = new OverlayBatch(this.engine);
    this.#index += 1;
    const results = this.machine!.apply({ index: this.#index, term: 2, kind: "normal", data }, tx, () => {});
    this.machine!.checkpoint!(tx);
    this.engine.write(tx.batch, { sync: true }, () => {});
    return results;
  }

  read(_group: number, options: { lease: boolean }, done: (outcome: ReadOutcome) => void): void {
    this.reads.push(options.lease);
    this.#soon(() => done(this.readRefusal ?? { kind: "ready" }));
  }

  afterWrite(run: () => void): void {
    clock.soon(run);
  }

  view(): Pick<GroupView, "installing"> {
    return { installing: this.installing };
  }

  writeLimit(): undefined {
    return undefined;
  }

  spaceStatus(): GroupSpaceStatus {
    return this.space;
  }

  stalenessMs(): number | undefined {
    return this.staleness;
  }

  release(): void {
    this.holding = false;
    for (const run of this.held.splice(0)) run();
  }

  #soon(run: () => void): void {
    if (this.holding) this.held.push(run);
    else run();
  }
}

const group = testDescriptor.id;
let clock: VirtualClock;
let disk: MemoryDisk;
let engine: Engine;
let host: FakeHost;
let service: ShardService;
let caller: ServiceCaller;

const lead = (role: GroupView["role"], leaderNode?: number): void =>
  host.machine!.leadershipChanged({ role, term: 2, leaderNode } as GroupView);

beforeEach(() => {
  clock = new VirtualClock();
  disk = new MemoryDisk(2 ** 40);
  engine = openMemory(disk);
  caller = new ServiceCaller();
  service = new ShardService({
    engine,
    clock,
    rpc: caller,
    settings: { maxValueBytes: 1024, maxInflightBytes: 1500, watch: { keepMs: 1_000, keepBytes: 2 ** 20 } },
  });
  host = new FakeHost(engine);
  service.start(host as unknown as GroupHost);
  host.machine = service.make(group, 11)!;
  const tx = new OverlayBatch(engine);
  initialRows(testDescriptor, 1000)(tx);
  engine.write(tx.batch, { sync: true }, () => {});
  host.machine.load();
  lead("leader", 1);
  // The sweeper finds that the shard has no TTL.
  clock.advance(0);
});

/** The response if it was synchronous. There is never a second one. */
function syncResponse<T>(send: (done: (answer: T) => void) => void): T | undefined {
  let response: T | undefined;
  send((answer) => {
    expect(response).toBeUndefined();
    response = answer;
  });
  return response;
}

const far = { deadlineMicros: 2 ** 52 };
let sequence = 0;
const command = (part: Parameters<typeof testCommand>[0] = {}): KvCommand =>
  testCommand({ ...part, attempt: { sequence: ++sequence, ...far, ...part.attempt } });

const write = (command: KvCommand | Uint8Array, shard = group): WriteResponse | undefined =>
  syncResponse((done) => caller.write(shard, command, done));

function read(part: Partial<ReadRequest> = {}): ReadResponse | undefined {
  const request: ReadRequest = {
    shard: group,
    version: 3,
    keyspace: 1,
    key: Buffer.from("k"),
    consistency: "linearizable",
    minRevision: 0,
    timeoutMs: 1000,
    ...part,
  };
  return syncResponse((done) => caller.read(request, done));
}

describe("writes", () => {
  it("are applied, and return the revision and clock", () => {
    const response = write(command());
    expect(response).toEqual({
      clockMicros: clock.wallMicros(),
      result: { kind: "put", revision: clock.wallMicros() },
    });
  });

  it("to a shard that is not on this node", () => {
    expect(write(command(), 99)).toEqual({ clockMicros: 0, result: { kind: "no_replica" } });
    // The shard was merged into the local one that holds the key.
    expect(write(command({ version: 2 }), 99)?.result).toMatchObject({
      kind: "epoch_mismatch",
      current: [{ id: 7 }],
    });
  });

  it("to an uninitialised replica", () => {
    service.make(8, 21);
    expect(write(command(), 8)?.result).toEqual({ kind: "no_replica" });
  });

  it("to a follower return the leader's node and the clock", () => {
    lead("follower", 3);
    expect(write(command())).toEqual({ clockMicros: 1000, result: { kind: "not_leader", leader: 3 } });
    lead("follower");
    expect(write(command())?.result).toEqual({ kind: "not_leader" });
  });

  it.each([
    { name: "invalid MessagePack", bytes: Buffer.from([0xc1]) },
    { name: "an internal command", bytes: encodeNoop() },
    { name: "an empty key", bytes: encodeCommand(testCommand({ key: new Uint8Array() })) },
    {
      name: "an acknowledged sequence number",
      bytes: encodeCommand(testCommand({ attempt: { lowestUnanswered: 5 } })),
    },
    {
      name: "a value beyond the limit",
      bytes: encodeCommand(
        testCommand({ operation: { kind: "put", value: Buffer.alloc(1025), contentType: "" } }),
      ),
    },
  ])("that are invalid are rejected before the log (R12): $name", ({ bytes }) => {
    expect(write(bytes)?.result.kind).toBe("bad_command");
  });

  it("that do not decode throw", () => {
    for (const method of Object.values(kvMethods))
      expect(() => caller.call(method, Buffer.from([1, 2, 3]), () => {})).toThrow(ProtocolError);
  });

  it("with an older epoch are rejected with the descriptor, and not proposed", () => {
    host.holding = true;
    expect(write(command({ version: 2 }))?.result).toEqual({
      kind: "epoch_mismatch",
      current: [testDescriptor],
    });
    expect(write(command({ key: Buffer.from("z") }))?.result.kind).toBe("epoch_mismatch");
    expect(host.held).toHaveLength(0);
  });

  it("with a newer epoch are checked at apply, because the split may be in the log", () => {
    host.holding = true;
    expect(write(command({ version: 4 }))).toBeUndefined();
    expect(host.held).toHaveLength(1);
  });

  it("other than deletes are rejected on a full disk, or left to the next leader (R36, R39)", () => {
    host.space = "none";
    expect(write(command())?.result.kind).toBe("storage_full");
    expect(write(command({ operation: { kind: "delete" } }))?.result.kind).toBe("deleted");
    host.space = "elsewhere";
    expect(write(command())?.result.kind).toBe("not_now");
    host.space = "enough";
    expect(write(command())?.result.kind).toBe("put");
  });

  it("that were rejected are not applied when their packet is duplicated (R24)", () => {
    const answers: string[] = [];
    host.space = "none";
    const again = caller.write(group, command(), ({ result }) => answers.push(result.kind));
    host.space = "enough";
    again();
    expect(answers).toEqual(["storage_full"]);
    expect(read()?.result.kind).toBe("absent");
  });

  const once = (id: string): KvCommand => {
    const ops = [{ kind: "increment", key: Buffer.from("k"), by: 1 }] as const;
    const txn = encodeTxn({ ...emptyTxn, then: ops }, (key) => key);
    return command({ operation: { kind: "txn", body: txn, id } });
  };

  it("that are queued are validated again when they are admitted", () => {
    const value = Buffer.alloc(4 * 2 ** 20);
    const large = () => command({ operation: { kind: "put", value, contentType: "" } });
    service.configure({ maxValueBytes: value.length, maxInflightBytes: 2 ** 26 });
    // A slow write lowers the lane's limit to the size of one such write.
    host.holding = true;
    write(large());
    clock.advance(1_001);
    host.release();
    host.holding = true;
    const results: string[] = [];
    for (let i = 0; i < 2; i++) caller.write(group, large(), ({ result }) => results.push(result.kind));
    lead("follower", 2);
    host.release();
    expect(results).toEqual(["not_leader", "put"]);
  });

  it("with a known idempotency key are replayed even on a full disk (R36)", () => {
    expect(write(once("x"))?.result).toMatchObject({ kind: "evaluated", replayed: false });
    host.space = "none";
    expect(write(once("y"))?.result.kind).toBe("storage_full");
    expect(write(once("x"))?.result).toMatchObject({ kind: "evaluated", replayed: true });
  });

  it("replace the limits of key history that an old release has set, once the leader may propose", () => {
    const old = { serial: 1, keepMs: 60_000, keepBytes: 2 ** 20, partition: "range" } as const;
    host.apply(encodeHistoryLimits(old));
    host.proposeRefusal = { kind: "dropped" };
    const keyspace = { id: 1, name: "default", partition: "range", slots: 0, replicas: 3 } as const;
    service.configure({ historyKeepBytes: old.keepBytes });
    service.keyspacesChanged([{ ...keyspace, history: { serial: 1, keepMs: old.keepMs } }]);
    clock.advance(1_000);
    expect(service.machineOf(group)?.versions.limits).toEqual(old);
    host.proposeRefusal = undefined;
    clock.advance(1_000);
    expect(service.machineOf(group)?.versions.limits).toEqual({ ...old, isCompact: true });
  });

  it("with an idempotency key are preceded by changed limits, once per change (R38)", () => {
    const shardLimits = () => service.machineOf(group)?.idempotency.limits;
    const proposed: number[] = [];
    const propose = host.propose.bind(host);
    host.propose = (shard, bytes, done) => {
      proposed.push(commandTag(bytes));
      propose(shard, bytes, done);
    };
    const requestLimits = { keepMs: 5_000, keepPerShard: 7 };
    service.configure({ requestLimits });
    write(command());
    expect(shardLimits()).toEqual(initialIdempotencyLimits);
    write(once("a"));
    write(once("b"));
    expect(shardLimits()).toEqual({ ...requestLimits, separatesResults: true, separatesKeys: true });
    const { txn } = operationTags;
    expect(proposed).toEqual([operationTags.put, idempotencyLimitsTag, txn, txn]);
    clock.advance(9_000);
    write(command());
    expect(service.idempotencyWindowMs).toBe(5_000);
  });

  it("beyond max_inflight_bytes are too_busy until others complete; a single one is always admitted", () => {
    const big = () => command({ operation: { kind: "put", value: Buffer.alloc(1000), contentType: "" } });
    host.holding = true;
    service.configure({ maxInflightBytes: 10 });
    expect(write(big())).toBeUndefined();
    expect(write(big())?.result).toMatchObject({ kind: "too_busy", rejectedBy: "proposed_writes" });
    host.release();
    expect(write(big())?.result.kind).toBe("put");
  });

  it("far ahead of an unacknowledged one are too_busy, so that their records do not fill memory (R13, R41)", () => {
    const ahead = (lowestUnanswered: number) =>
      write(command({ attempt: { sequence: 2 ** 18 + 5, lowestUnanswered } }))?.result.kind;
    expect(ahead(4)).toBe("too_busy");
    expect(ahead(5)).toBe("put");
  });

  it("are rejected while this node's clock is skewed (R25)", () => {
    service.setClockBad(true);
    expect(write(command())?.result.kind).toBe("not_now");
    service.setClockBad(false);
    expect(write(command())?.result.kind).toBe("put");
  });

  it("are rejected while draining, unless no other replica could lead (R35)", () => {
    service.setDraining(true);
    expect(write(command())?.result.kind).toBe("not_now");
    const tx = new OverlayBatch(engine);
    initialRows({ ...testDescriptor, replicas: testDescriptor.replicas.slice(0, 1) })(tx);
    engine.write(tx.batch, { sync: true }, () => {});
    host.machine!.load();
    expect(write(command())?.result.kind).toBe("put");
  });

  it.each<{ name: string; outcome: Exclude<ProposeOutcome, { kind: "applied" }>; want: object }>([
    { name: "dropped", outcome: { kind: "dropped" }, want: { kind: "dropped" } },
    { name: "unknown", outcome: { kind: "unknown" }, want: { kind: "unknown" } },
    {
      name: "no longer leader",
      outcome: { kind: "refused", reason: "not_leader", leaderNode: 2 },
      want: { kind: "not_leader", leader: 2 },
    },
    {
      name: "transferring",
      outcome: { kind: "refused", reason: "transferring" },
      want: { kind: "not_leader" },
    },
    {
      name: "replica gone",
      outcome: { kind: "refused", reason: "no_replica" },
      want: { kind: "no_replica" },
    },
    { name: "stopping", outcome: { kind: "refused", reason: "stopped" }, want: { kind: "not_now" } },
    {
      name: "log full",
      outcome: { kind: "refused", reason: "uncommitted_limit" },
      want: { kind: "too_busy", rejectedBy: "uncommitted_log" },
    },
  ])("report the host's outcome: $name", ({ outcome, want }) => {
    host.proposeRefusal = outcome;
    expect(write(command())?.result).toMatchObject(want);
    host.proposeRefusal = undefined;
    service.configure({ maxInflightBytes: 1 });
    expect(write(command())?.result.kind).toBe("put");
  });
});

describe("reads", () => {
  const found = { kind: "found", stored: { contentType: "text/plain", value: Uint8Array.of(0x76) } };

  it("return what was written, at each consistency level", () => {
    write(command());
    expect(read()?.result).toMatchObject(found);
    expect(read({ consistency: "leader" })?.result).toMatchObject(found);
    expect(read({ consistency: "stale" })?.result).toMatchObject({ ...found, stalenessMs: 30 });
    expect(host.reads).toEqual([false, true]);
  });

  it("of a missing key return absent", () => {
    expect(read()).toEqual({ clockMicros: 1000, result: { kind: "absent" } });
    expect(read({ shard: 99 })).toEqual({ clockMicros: 0, result: { kind: "no_replica" } });
    expect(read({ shard: 99, version: 2 })?.result).toMatchObject({
      kind: "epoch_mismatch",
      current: [{ id: 7 }],
    });
  });

  it("are served on followers if linearizable, but not under a lease", () => {
    lead("follower", 2);
    expect(read()?.result).toEqual({ kind: "absent" });
    expect(read({ consistency: "leader" })?.result).toEqual({ kind: "not_leader", leader: 2 });
  });

  it("see what was applied while they waited, and check the range then (R18)", () => {
    host.holding = true;
    const answers: ReadResponse[] = [];
    const ask = (version: number) =>
      caller.read(
        {
          shard: group,
          version,
          keyspace: 1,
          key: Buffer.from("k"),
          consistency: "linearizable",
          minRevision: 0,
          timeoutMs: 1,
        },
        (answer) => answers.push(answer),
      );
    ask(3);
    ask(4);
    host.apply(encodeCommand(command()));
    host.release();
    expect(answers[0]?.result.kind).toBe("found");
    expect(answers[1]?.result.kind).toBe("epoch_mismatch");
  });

  it("with an older epoch are rejected at once", () => {
    host.holding = true;
    expect(read({ version: 2 })?.result).toEqual({ kind: "epoch_mismatch", current: [testDescriptor] });
    expect(read({ version: 2, consistency: "stale" })?.result.kind).toBe("epoch_mismatch");
  });

  it("respect their staleness bounds", () => {
    expect(read({ consistency: "stale", maxStalenessMs: 29 })?.result.kind).toBe("too_stale");
    expect(read({ consistency: "stale", maxStalenessMs: 30 })?.result).toEqual({
      kind: "absent",
      stalenessMs: 30,
    });
    expect(read({ consistency: "stale", minRevision: 1001 })?.result.kind).toBe("too_stale");
    expect(read({ consistency: "stale", minRevision: 1000 })?.result.kind).toBe("absent");
    expect(host.reads).toEqual([]);
  });

  it("use ReadIndex and report staleness 0 while the staleness is unknown (R19)", () => {
    host.staleness = undefined;
    expect(read({ consistency: "stale", maxStalenessMs: 0 })?.result).toEqual({
      kind: "absent",
      stalenessMs: 0,
    });
    expect(host.reads).toEqual([false]);
  });

  it.each<{ reason: Extract<ReadOutcome, { kind: "refused" }>["reason"]; want: object }>([
    { reason: "timeout", want: { kind: "timeout" } },
    { reason: "no_replica", want: { kind: "no_replica" } },
    { reason: "no_leader", want: { kind: "not_leader", leader: 2 } },
    { reason: "read_not_ready", want: { kind: "not_leader", leader: 2 } },
    { reason: "stopped", want: { kind: "not_leader", leader: 2 } },
  ])("report the host's rejection: $reason", ({ reason, want }) => {
    host.readRefusal = { kind: "refused", reason, leaderNode: 2 };
    expect(read()?.result).toEqual(want);
  });
});

describe("scans", () => {
  const request = (part: Partial<ScanRequest>): ScanRequest => ({
    shard: group,
    version: 3,
    keyspace: 1,
    consistency: "linearizable",
    minRevision: 0,
    timeoutMs: 1000,
    start: Buffer.from("b"),
    end: new Uint8Array(0),
    reverse: false,
    limit: 10,
    maxBytes: 1000,
    strict: false,
    keysOnly: false,
    ...part,
  });
  const scan = (part: Partial<ScanRequest> = {}): ScanResponse | undefined =>
    syncResponse((done) => caller.scan(request(part), done));

  it("return the range as of the reported clock, up to the shard's end", () => {
    for (const key of ["a", "c", "s"]) write(command({ key: Buffer.from(key) }));
    const { clockMicros } = service.machineOf(group)!;
    expect(scan()).toMatchObject({
      clockMicros,
      result: {
        kind: "page",
        rows: [{ stored: { contentType: "text/plain" } }, {}],
        upTo: testDescriptor.end,
      },
    });
    expect(scan({ limit: 1, keysOnly: true })?.result).toMatchObject({
      rows: [{ key: new Uint8Array(Buffer.from("c")), stored: { value: new Uint8Array(0) } }],
    });
  });

  it("are throttled, so that other work gets the thread (R13)", () => {
    write(command({ key: Buffer.from("c") }));
    const answers: string[] = [];
    const ask = (request: ScanRequest): void =>
      caller.scan(request, ({ result }) => answers.push(result.kind));
    for (let i = 0; i < 40; i++) ask(request({ timeoutMs: i < 30 ? 1_000 : 0 }));
    expect(answers).toHaveLength(16);
    // A request that arrives in a later iteration queues after them.
    const counts: number[] = [];
    clock.soon(() => counts.push(answers.length));
    clock.advance(0);
    expect([...counts, answers.length]).toEqual([16, 30]);
    expect(new Set(answers)).toEqual(new Set(["page"]));
  });

  it("count the time in the throttle's queue as staleness (R19)", () => {
    const kinds = Array.from({ length: 16 }, () => scan()?.result.kind);
    expect(new Set(kinds)).toEqual(new Set(["page"]));
    const results: string[] = [];
    const stale = request({ consistency: "stale", maxStalenessMs: 35 });
    caller.scan(stale, ({ result }) => results.push(result.kind));
    const laterMs = clock.nowMs() + 10;
    clock.nowMs = () => laterMs;
    clock.advance(0);
    expect(results).toEqual(["too_stale"]);
  });

  it("that have waited for a lock pass the throttle again (R13)", () => {
    const step = (step: CommitStep) => write(command({ operation: stepOperation(step) }));
    step(prepareStep("t", { then: [putOp("k", "1")] }));
    const results: string[] = [];
    for (let i = 0; i < 20; i++) {
      caller.scan(request({}), ({ result }) => results.push(result.kind));
      clock.advance(0);
    }
    step({ kind: "finish", txnId: "t", verdict: "then" });
    const counts: number[] = [];
    clock.soon(() => counts.push(results.length));
    clock.advance(0);
    expect([...counts, results.length, ...new Set(results)]).toEqual([16, 20, "page"]);
  });

  it.each([
    ["the throttle", "removed"],
    ["the throttle", "installing a snapshot"],
    ["a lock", "installing a snapshot"],
  ])("that have waited for %s read no rows of a replica that is %s (R4, R34)", (wait, state) => {
    const step = (step: CommitStep) => write(command({ operation: stepOperation(step) }));
    write(command({ key: Buffer.from("c") }));
    if (wait === "a lock") step(prepareStep("t", { then: [putOp("k", "1")] }));
    else for (let i = 0; i < 16; i++) scan();
    const results: ScanResponse["result"][] = [];
    caller.scan(request({}), ({ result }) => results.push(result));
    if (wait === "a lock") step({ kind: "finish", txnId: "t", verdict: "then" });
    if (state === "removed") host.machine!.closed();
    else host.installing = true;
    writeRows(engine, (tx) => tx.delete("data", dataKey(1, Buffer.from("c"))));
    clock.advance(0);
    expect(results).toEqual([{ kind: "no_replica" }]);
  });

  it("follow the same rules as reads (R17, R18, R19)", () => {
    expect(scan({ consistency: "stale" })?.result).toMatchObject({ kind: "page", stalenessMs: 30 });
    expect(scan({ consistency: "stale", maxStalenessMs: 29 })?.result.kind).toBe("too_stale");
    expect(scan({ version: 2 })?.result).toEqual({ kind: "epoch_mismatch", current: [testDescriptor] });
    expect(scan({ start: Buffer.from("z") })?.result.kind).toBe("epoch_mismatch");
    expect(scan({ shard: 99 })?.result.kind).toBe("no_replica");
    lead("follower", 2);
    expect(scan({ consistency: "leader" })?.result).toEqual({ kind: "not_leader", leader: 2 });
    expect(host.reads).toEqual([false]);
  });
});

const shardParams = { shard: group, version: 3, keyspace: 1, key: Buffer.from("k") };

describe("the steps of snapshots", () => {
  const name = "0".repeat(32);
  const drain = { kind: "drain", barrier: "b", shards: 1 } as const;
  const hold = { kind: "hold", barrier: "b" } as const;

  function send(step: CutStep, part: Partial<CutRequest> = {}): { result?: { kind: string } } {
    const pending = {};
    caller.call(cutMethod, cutRequestCodec.encode({ ...shardParams, step, ...part }), (bytes) =>
      Object.assign(pending, readCutResponse(bytes, 0, bytes.length)),
    );
    return pending;
  }

  function openCut(ttlMs: number): void {
    send(drain);
    const { heldMicros } = send(hold).result as unknown as { heldMicros: number };
    send({ kind: "release", barrier: "b", heldMicros, cuts: [{ name, ttlMs }] });
  }

  it("are redirected like reads", () => {
    expect(send(drain, { shard: 99 }).result).toEqual({ kind: "no_replica" });
    for (const shard of [99, group])
      expect(send(drain, { shard, version: 2 }).result).toMatchObject({ current: [{ id: group }] });
  });

  it("do not hold without a barrier (R54)", () => {
    expect(send(hold).result?.kind).toBe("void");
  });

  it("fail if their entry may not have been applied", () => {
    host.proposeRefusal = { kind: "unknown" };
    for (const step of [drain, hold]) expect(send(step).result).toEqual({ kind: "not_leader" });
  });

  it.each([
    {
      name: "freeze",
      command: encodeMergeStep({ kind: "freeze", operation: 1, target: 8, expected: testDescriptor.epoch }),
    },
    {
      name: "split",
      command: encodeSplit({
        expected: testDescriptor.epoch,
        partition: "range",
        boundaries: [Buffer.from("c")],
        children: [{ id: 8, replicas: [11, 12, 13].map((parent) => ({ parent, child: parent + 10 })) }],
      }),
    },
  ])("are rejected if a $name precedes them in the log", ({ command }) => {
    host.holding = true;
    const pending = send({ kind: "close", names: [] });
    host.apply(command);
    host.release();
    expect(pending.result?.kind).toBe("epoch_mismatch");
  });

  it("list a cut that has no label, and close it after its TTL despite a failed attempt", () => {
    openCut(1_000);
    expect(send({ kind: "list" }).result).toMatchObject({ cuts: [{ name, id: "" }] });
    host.proposeRefusal = { kind: "unknown" };
    clock.advance(2_000);
    expect(service.snapshotStats.open).toBe(1);
    host.proposeRefusal = undefined;
    clock.advance(500);
    expect(service.snapshotStats.open).toBe(0);
  });

  it("count no cut of a replica that was closed", () => {
    openCut(1_000);
    host.machine!.closed();
    expect(service.snapshotStats.open).toBe(0);
  });

  it("do not prolong a pause by repeating its hold, nor let a late barrier join while a write waits", () => {
    send(drain);
    const { pauseMs } = snapshotSettingsOf(defaultSettings);
    send(hold);
    caller.write(group, command(), () => {});
    clock.advance(pauseMs / 2);
    send(hold);
    expect(send({ ...drain, barrier: "late" }).result?.kind).toBe("void");
    clock.advance(pauseMs / 2);
    expect(service.snapshotStats.lapsed).toBe(1);
  });

  it("pause a write, which is rejected once if its replica is closed meanwhile (R24)", () => {
    send(drain);
    send(hold);
    const results: string[] = [];
    const duplicate = caller.write(group, command(), ({ result }) => results.push(result.kind));
    duplicate();
    host.machine!.closed();
    expect(results).toEqual([]);
    service.pauses.end(group, "b");
    expect(results).toEqual(["no_replica"]);
  });
});

describe("dumps", () => {
  const open = () =>
    syncResponse<ReturnType<typeof readOpenedDump>>((done) => {
      const request = new ByteWriter();
      appendReadRequest(request, { ...shardParams, consistency: "leader", minRevision: 0, timeoutMs: 1_000 });
      caller.call(dumpMethods.open, request.take(), (bytes) => done(readOpenedDump(bytes, 0, bytes.length)));
    });
  const pageOf = (page: number) =>
    syncResponse<ScanResponse>((done) =>
      caller.call(dumpMethods.next, dumpPageRequestCodec.encode({ view: 1, page }), (bytes) =>
        done(readScanResponse(bytes, 0, bytes.length)),
      ),
    )?.result;

  it("repeat their last page for a retry, and end when a page is skipped", () => {
    write(command());
    open();
    for (const page of [0, 0]) expect(pageOf(page)).toMatchObject({ rows: [{}] });
    for (const page of [2, 1]) expect(pageOf(page)).toEqual({ kind: "no_replica" });
  });

  it("are limited in number, and released when the service closes (R41)", () => {
    for (let view = 1; view <= 8; view++) expect(open()).toMatchObject({ view });
    expect(open()).toMatchObject({ result: { kind: "too_busy" } });
    service.close();
    expect(clock.pending).toBe(0);
  });
});

describe("for placement", () => {
  it("has no statistics of a shard without requests, and no split keys of a missing one", () => {
    service.make(8, 21);
    expect(service.loadOf(8)?.rates()).toBeUndefined();
    expect(service.idempotencyWindowMs).toBe(initialIdempotencyLimits.keepMs);
    const kinds: string[] = [];
    service.suggestSplit(8, { by: "size", ways: 2, partition: "range", slots: 0 }, ({ kind }) =>
      kinds.push(kind),
    );
    expect(kinds).toEqual(["blocked"]);
  });

  it("distinguishes a step that is in no log from one that may still be applied", () => {
    const seal = { kind: "seal", operation: 1, version: 3 } as const;
    const outcomes: string[] = [];
    const settings = { maxValueBytes: 1, maxInflightBytes: 1, watch: { keepMs: 1, keepBytes: 1 } };
    const starting = new ShardService({ engine, clock, rpc: caller, settings });
    host.proposeRefusal = { kind: "unknown" };
    for (const on of [starting, service]) on.merge(group, seal, ({ kind }) => outcomes.push(kind));
    expect(outcomes).toEqual(["refused", "unknown"]);
  });

  it("reports the shards that it leads, with rates, sizes and clock", () => {
    expect(service.ledShards()).toEqual([group]);
    for (let i = 0; i < 100; i++) write(command({ key: Buffer.from(`k${i}`) }));
    for (let i = 0; i < 50; i++) read();
    clock.advance(10_000);
    expect(service.reportOf(group)).toMatchObject({
      descriptor: testDescriptor,
      clockMicros: service.machineOf(group)!.clockMicros,
      keys: 100,
    });
    expect(service.loadOf(group)?.rates()).toMatchObject({ writesPerSecond: 10, readsPerSecond: 5 });
    clock.advance(20_000);
    expect(service.loadOf(group)?.rates()).toBeUndefined();
    lead("follower");
    expect(service.ledShards()).toEqual([]);
  });

  it("forgets a closed replica, but not its successor", () => {
    const old = host.machine!;
    const next = service.make(group, 11)!;
    next.load();
    old.closed();
    expect(service.machineOf(group)).toBe(next);
    next.closed();
    expect(service.machineOf(group)).toBeUndefined();
    expect(service.reportOf(group)).toBeUndefined();
  });

  it("creates no state machine for placement's group", () => {
    expect(service.make(0, 1)).toBeUndefined();
  });

  it("leaves no timer running", () => {
    service.close();
    expect(clock.pending).toBe(0);
  });
});
