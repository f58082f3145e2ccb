import { describe, expect, it } from "vitest";
import {
  appendReadRequest,
  ByteWriter,
  type ChangesResult,
  type Consistency,
  decodeTxnResponse,
  dumpMethods,
  dumpPageRequestCodec,
  emptyTxn,
  encodeTxn,
  encodeWatermark,
  expireTag,
  type GroupId,
  type KvCommand,
  type MergeStep,
  type NodeId,
  noBytes,
  type ReadResponse,
  readOpenedDump,
  readScanResponse,
  type ScanResponse,
  type ShardReadParams,
  type TxnOp,
  type WriteResponse,
} from "#proto";
import { OverlayBatch } from "#storage";
import type { LogCommand } from "../apply/command.ts";
import { logCommands } from "../apply/command-table.ts";
import type { MergeOutcome, SplitOutcome } from "../service/replicas/proposer.ts";
import { testKeyspace } from "../testing/cluster.ts";
import { ClusterFixture } from "../testing/cluster-fixture.ts";
import { ReplicaFixture, testCommand, testDescriptor } from "../testing/replica-fixture.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text);
const text = (key: Uint8Array): string => Buffer.from(key).toString();
const putFor = (key: string, ttlMs: number): TxnOp => ({
  kind: "put",
  key: bytes(key),
  value: bytes("7"),
  contentType: "",
  lifetime: { kind: "for", ms: ttlMs },
});

function programOf(ops: readonly TxnOp[], sequence: number, version: number): KvCommand {
  const txn = encodeTxn({ ...emptyTxn, then: ops }, (key) => key);
  const attempt = { sequence, deadlineMicros: 2 ** 52 };
  return testCommand({ key: ops[0]!.key, version, attempt, operation: { kind: "txn", body: txn } });
}

function resultsOf({ result }: Pick<WriteResponse, "result">): unknown {
  const answer = result.kind === "evaluated" ? decodeTxnResponse(result.response) : result;
  return answer.kind === "applied" ? answer.results : answer;
}

const ttlMs = 3_000;
const massKeys = Array.from({ length: 300 }, (_, i) => `k${String(i).padStart(3, "0")}`);

/** Deletion that does not keep up, whatever the number of keys: `expire` is void for the first `stallMs`. */
function stalledFor(stallMs: number, zeroMicros: () => number): readonly LogCommand[] {
  return logCommands.map((command) =>
    command.tag !== expireTag
      ? command
      : {
          ...command,
          apply: (shard, content, at) =>
            at.stampMicros < zeroMicros() + stallMs * 1000
              ? { clockMicros: shard.clockMicros, expired: 0 }
              : command.apply(shard, content, at),
        },
  );
}

/** Shard 1 on nodes 1 to 3, led by node 1. All its keys but `stays` expire at `expiresMs`. */
class Backlog extends ClusterFixture {
  readonly expiresMs: number;

  constructor() {
    let zeroMicros = 0;
    const commands = stalledFor(15_000, () => zeroMicros);
    super(1, 1_000_000, {
      commands: () => commands,
      syncDelayMs: () => 20,
    });
    this.cluster.create(1, [1, 2, 3], noBytes, noBytes);
    this.lead(1, 1);
    zeroMicros = this.cluster.clock.wallMicros();
    this.put(1, "stays", "v");
    this.run(1, ...[...massKeys, "lock"].map((key) => putFor(key, ttlMs)));
    const { result } = this.#read(1, 1, "lock", "leader");
    this.expiresMs = result.kind === "found" ? result.stored.expiresMs! : Number.NaN;
  }

  /** Advances to `ms` after the expiry. */
  pass(ms: number): void {
    this.cluster.run(this.expiresMs + ms - this.cluster.clock.wallMicros() / 1000);
  }

  await<T>(start: (done: (result: T) => void) => void): T {
    return this.cluster.wait("a response", start);
  }

  run(group: GroupId, ...ops: readonly TxnOp[]): unknown {
    this.sequence += 1;
    const command = programOf(ops, this.sequence, this.shard(group).epoch.version);
    const leader = this.cluster.leaderOf(group)!;
    return resultsOf(this.await<WriteResponse>((done) => this.cluster.write(leader, group, command, done)));
  }

  #terms(shard: GroupId, consistency: Consistency): ShardReadParams {
    const { version } = this.shard(shard).epoch;
    return { shard, version, keyspace: testKeyspace, consistency, minRevision: 0, timeoutMs: 1_000 };
  }

  #read(node: NodeId, group: GroupId, key: string, consistency: Consistency): ReadResponse {
    const request = { ...this.#terms(group, consistency), key: bytes(key) };
    return this.await((done) => this.cluster.read(node, request, done));
  }

  get(node: NodeId, key: string, consistency: Consistency, group: GroupId = 1): string {
    return this.#read(node, group, key, consistency).result.kind;
  }

  /** The keys of the first page, or the reason for its rejection. */
  scan(node: NodeId, consistency: Consistency): readonly string[] | string {
    const page = { start: noBytes, end: noBytes, limit: 2, maxBytes: 1_000 };
    const request = {
      ...this.#terms(1, consistency),
      ...page,
      reverse: false,
      strict: false,
      keysOnly: true,
    };
    const { result } = this.await<ScanResponse>((done) => this.cluster.node(node).caller.scan(request, done));
    return result.kind === "page" ? result.rows.map(({ key }) => text(key)) : result.kind;
  }

  backUp(node: NodeId): readonly string[] {
    const ask = (method: number, body: Uint8Array): Uint8Array =>
      this.await((done) => this.cluster.node(node).caller.call(method, body, done));
    const request = new ByteWriter();
    appendReadRequest(request, { ...this.#terms(1, "linearizable"), key: Uint8Array.of(0) });
    const opened = ask(dumpMethods.open, request.take());
    const { view } = readOpenedDump(opened, 0, opened.length) as { view: number };
    const page = ask(dumpMethods.next, dumpPageRequestCodec.encode({ view, page: 0 }));
    const { result } = readScanResponse(page, 0, page.length);
    return result.kind === "page" ? result.rows.map(({ key }) => text(key)) : [];
  }

  /** Stored rows, hidden ones included, and whether there is a watermark. */
  stored(node: NodeId, group: GroupId = 1): readonly [rows: number, hasWatermark: boolean] {
    const machine = this.cluster.machine(node, group)!;
    return [machine.approximateSize().keys, machine.watermarkMs > 0];
  }

  /** Gives the keys from `at` on to shard 2. */
  split(at: string): void {
    const { epoch, replicas } = this.shard(1);
    const ids = replicas.map((r) => ({ parent: r.replicaId, child: this.cluster.newReplica() }));
    const order = { expected: epoch, boundaries: [bytes(at)], children: [{ id: 2, replicas: ids }] };
    const { service } = this.cluster.node(1);
    const outcome = this.await<SplitOutcome>((done) =>
      service.split(1, { ...order, partition: "range" }, done),
    );
    expect(outcome.kind).toBe("split");
  }

  order(group: GroupId, step: MergeStep): void {
    const { service } = this.cluster.node(this.cluster.leaderOf(group)!);
    expect(this.await<MergeOutcome>((done) => service.merge(group, step, done)).kind).toBe("done");
  }
}

describe("R26: while deletion lags", () => {
  it("no read, scan or backup returns a key a second after its expiry, and none misses it before", () => {
    const s = new Backlog();
    s.pass(-200);
    expect([s.get(2, "lock", "linearizable"), s.scan(1, "leader")]).toEqual(["found", ["k000", "k001"]]);
    s.pass(1_000);
    expect(s.backUp(3)).toEqual(["stays"]);
    for (const [node, consistency] of [
      [1, "leader"],
      [2, "linearizable"],
      [3, "stale"],
    ] as const) {
      expect(s.get(node, "lock", consistency)).toBe("absent");
      expect(s.scan(node, consistency)).toEqual(["stays"]);
    }
    expect(s.stored(1)).toEqual([302, true]);
  });

  it("conditions, increments and touches find the key absent, and watchers receive its expiry first", () => {
    const s = new Backlog();
    const watch = { shard: 1, log: 1, version: 1, keyspace: testKeyspace, start: bytes("l"), end: noBytes };
    const changes = (after?: { revision: number }) =>
      s.await<ChangesResult>((done) =>
        caller.changes(
          { ...watch, ...(after && { after }), values: false, floor: false, waitMs: 0, maxBytes: 1e4 },
          done,
        ),
      );
    const { caller } = s.cluster.node(1);
    const { upTo } = changes() as { upTo: number };
    s.pass(1_000);
    const ifAbsent = { ...putFor("lock", 60_000), condition: { noneMatch: "any" } } as TxnOp;
    expect(s.run(1, ifAbsent, { kind: "increment", key: bytes("k000"), by: 1 })).toMatchObject([
      { kind: "put" },
      { value: 1 },
    ]);
    expect(
      s.run(1, { kind: "touch", key: bytes("k001"), lifetime: { kind: "for", ms: ttlMs } }),
    ).toMatchObject({ rejection: { reason: "not_found" } });
    expect(s.run(1, { kind: "delete", key: bytes("k002") })).toMatchObject([{ deleted: false }]);
    expect(changes({ revision: upTo })).toMatchObject({ changes: [{ kind: "expire" }, { kind: "put" }] });
  });

  it("keys stay absent over restarts, a new leader, a split and a merge, and are deleted in the end", {
    tags: ["slow"],
  }, () => {
    const s = new Backlog();
    const { cluster } = s;
    s.pass(1_000);
    for (const node of [1, 2, 3]) cluster.crash(node);
    for (const node of [1, 2, 3]) cluster.boot(node);
    s.lead(1, 1);
    s.split("k150");
    expect(s.stored(1, 2)).toEqual([152, true]);
    s.lead(2, 2);
    cluster.until("node 3 follows", () => cluster.node(3).host.view(2)?.leaderNode === 2);
    expect([s.get(3, "k000", "stale"), s.get(3, "lock", "stale", 2)]).toEqual(["absent", "absent"]);
    s.order(2, { kind: "freeze", operation: 1, target: 1, expected: s.shard(2).epoch });
    cluster.run(200);
    const { index, term, clockMicros } = cluster.machine(2, 2)!.frozen!;
    const at = { index, term, clockMicros };
    s.order(1, { kind: "merge", operation: 1, expected: s.shard(1).epoch, source: s.shard(2), ...at });
    expect([s.stored(1), s.scan(2, "linearizable")]).toEqual([[302, true], ["stays"]]);
    cluster.until("the watermark is cleared", () => [1, 2, 3].every((node) => !s.stored(node)[1]));
    expect(s.stored(3)).toEqual([1, false]);
    expect(new Set([1, 2, 3].map((node) => cluster.machine(node, 1)!.stateHash())).size).toBe(1);
  });

  it("a replica that is cut off rejects stale reads of a key that the leader may have expired", () => {
    const s = new Backlog();
    s.pass(-1_000);
    expect(s.get(3, "lock", "linearizable")).toBe("found");
    s.cluster.network.isolate("n3");
    expect(s.get(3, "lock", "stale")).toBe("found");
    s.pass(-100);
    expect([s.get(3, "lock", "stale"), s.scan(3, "stale")]).toEqual(["too_stale", "too_stale"]);
    expect(s.get(3, "stays", "stale")).toBe("found");
  });
});

describe("R26: between a key's expiry and its deletion", () => {
  const increment: TxnOp = { kind: "increment", key: bytes("lock"), by: 1 };
  const ifAbsent = { ...putFor("lock", 60_000), condition: { noneMatch: "any" } } as TxnOp;

  it.each([
    ["a read", (s: Backlog) => expect(s.get(1, "lock", "leader")).toBe("absent")],
    ["a follower", (s: Backlog) => expect(s.get(2, "lock", "linearizable")).toBe("not_leader")],
    ["a scan", (s: Backlog) => expect(s.scan(1, "leader")).toEqual(["stays"])],
    ["an increment", (s: Backlog) => expect(s.run(1, increment)).toMatchObject([{ value: 1 }])],
    ["a put if absent", (s: Backlog) => expect(s.run(1, ifAbsent)).toMatchObject([{ kind: "put" }])],
  ])("%s does not find it", (_, check) => {
    const s = new Backlog();
    s.pass(1);
    check(s);
  });

  it("a recent raise does not cover a key that has expired since", () => {
    const s = new Backlog();
    s.pass(1);
    s.run(1, increment, putFor("brief", 100));
    s.cluster.run(100);
    expect(s.run(1, { kind: "get", key: bytes("brief") })).toEqual([{ kind: "absent" }]);
  });

  it("a blind put, and a write of another key, leave the shard without a watermark", () => {
    const s = new Backlog();
    s.pass(1);
    s.run(1, putFor("lock", ttlMs), { kind: "get", key: bytes("stays") });
    expect(s.stored(1)).toEqual([302, false]);
  });
});

describe("R26: if the sweeper's timer does not run", () => {
  const stopped = (): Backlog => {
    const s = new Backlog();
    s.cluster.node(1).service.close();
    s.pass(1_000);
    return s;
  };

  it("a follower redirects the read, and the leader expires the key before it responds", () => {
    const s = stopped();
    expect([s.get(2, "lock", "linearizable"), s.scan(2, "linearizable")]).toEqual([
      "not_leader",
      "not_leader",
    ]);
    expect([s.get(1, "lock", "linearizable"), s.get(2, "k000", "linearizable")]).toEqual([
      "absent",
      "absent",
    ]);
  });

  it("a write is preceded by the watermark", () => {
    expect(stopped().run(1, { kind: "get", key: bytes("lock") })).toEqual([{ kind: "absent" }]);
  });
});

describe("R26: the watermark", () => {
  const raise = (ms: number): Uint8Array => encodeWatermark({ kind: "raise", ms });
  const clear = (ms: number, version: number): Uint8Array => encodeWatermark({ kind: "clear", ms, version });
  const { version } = testDescriptor.epoch;

  it("is lowered neither by a slower clock, nor by a clear that a raise or a merge has overtaken", () => {
    const replica = new ReplicaFixture();
    replica.apply(
      1,
      raise(5_000),
      raise(6_000),
      raise(4_000),
      clear(5_000, version),
      clear(6_000, version - 1),
    );
    expect(replica.reload().watermarkMs).toBe(6_000);
    replica.apply(2, clear(6_000, version));
    expect(replica.reload().watermarkMs).toBe(0);
  });

  it("does not hide a key that a leader with a slower clock writes later", () => {
    const replica = new ReplicaFixture();
    replica.apply(5_400_000, raise(5_400));
    replica.one(5_000_000, programOf([putFor("k", 100)], 1, version));
    const result = replica.one(5_000_000, programOf([{ kind: "get", key: bytes("k") }], 2, version))!;
    expect(resultsOf({ result })).toMatchObject([{ kind: "found", stored: { expiresMs: 5_501 } }]);
  });

  it("of a merged shard is the higher of the two", () => {
    const [target, source] = [new ReplicaFixture(), new ReplicaFixture({ ...testDescriptor, id: 8 })];
    source.apply(1, raise(6_000));
    target.machine.absorb(source.machine, testDescriptor, new OverlayBatch(target.engine));
    expect(target.machine.watermarkMs).toBe(6_000);
  });
});
