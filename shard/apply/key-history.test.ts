import { describe, expect, it, vi } from "vitest";
import {
  dataKey,
  decodeCommitResponse,
  emptyTxn,
  encodeCommand,
  encodeExpire,
  encodeHistoryLimits,
  encodeMergeStep,
  encodePurge,
  encodeShortenHistory,
  encodeSplit,
  encodeTrimVersions,
  encodeTxn,
  encodeWatermark,
  equalBytes,
  expiryOfRow,
  type GroupId,
  hexOf,
  type KvOperation,
  keyAfter,
  metaTags,
  noBytes,
  type Txn,
  type TxnOp,
} from "#proto";
import { type Random, seededRandom, VirtualClock } from "#runtime";
import { OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { splitBySize } from "../stats/split-keys.ts";
import { dataRange, versionsRange } from "../store/owned-rows.ts";
import { absentRow, keyOfSaved, timeOfSaved } from "../store/past-rows.ts";
import { allRows, metered } from "../store/ranges.ts";
import { initialRows, stateParts, stateRow } from "../store/state-rows.ts";
import { decodeVersion } from "../store/versions.ts";
import { bytes, prepareStep, putOp, stepOperation } from "../testing/commit-steps.ts";
import { encodeAnyEntry } from "../testing/entries.ts";
import { testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import { VersionListing } from "../versions/listing.ts";
import type { CommandResult } from "./command.ts";
import { stateAtTime } from "./read-state.ts";
import { ShardStateMachine } from "./state-machine.ts";

const first = testDescriptor.id;
const hourMs = 3_600_000;

/** One node's replicas. Its batch stays open until `flush`, or until an entry needs the stored rows. */
class Replicas {
  /** Whether entries have the format of cluster version 11. */
  separatesWrites = false;
  readonly engine = openMemory(new MemoryDisk());
  readonly shards = new Map<GroupId, ShardStateMachine>();
  #tx = new OverlayBatch(this.engine);
  #index = 10;

  constructor() {
    writeRows(this.engine, initialRows(testDescriptor));
    this.load(first);
  }

  load(group: GroupId): void {
    const sibling = (other: GroupId) => this.shards.get(other);
    const machine = new ShardStateMachine({
      group,
      replica: 11,
      engine: this.engine,
      clock: new VirtualClock(),
      sibling,
    });
    machine.load();
    this.shards.set(group, machine);
  }

  apply(group: GroupId, stampMicros: number, command: Uint8Array): CommandResult | undefined {
    const machine = this.shards.get(group)!;
    const format = this.separatesWrites ? { isBounded: true, keepsJson: true, separatesWrites: true } : {};
    const data = encodeAnyEntry({ stampMicros, commands: [command], ...format });
    const entry = { index: ++this.#index, term: 1, kind: "normal", data } as const;
    const [result] = machine.apply(entry, this.#tx, () => {});
    for (const source of machine.takenOver()) this.shards.delete(source);
    for (const child of machine.takeChildren()) {
      child.rows(this.#tx);
      this.flush();
      this.load(child.group);
    }
    return result;
  }

  flush(): void {
    for (const machine of this.shards.values()) machine.checkpoint(this.#tx);
    this.engine.write(this.#tx.batch, { sync: false }, () => {});
    this.#tx = new OverlayBatch(this.engine);
  }
}

/** Applies one log on two nodes. The first writes after every entry; the second batches and reloads. */
class Fixture {
  readonly node = new Replicas();
  readonly other = new Replicas();
  nowMicros = 10_000_000_000;
  #sequence = 0;
  #serial = 0;
  /** Whether `setLimits` uses the format of cluster version 10. */
  isCompact = false;
  #lastGroup = first;

  get shards(): ShardStateMachine[] {
    const all = [...this.node.shards.values()];
    return all.sort((a, b) => Buffer.compare(a.currentDescriptor.start, b.currentDescriptor.start));
  }

  shardOf(key: string): ShardStateMachine {
    return this.shards.find((shard) => shard.holds(1, bytes(key)))!;
  }

  apply(shard: ShardStateMachine, command: Uint8Array): CommandResult | undefined {
    this.nowMicros += 1_000;
    this.other.apply(shard.group, this.nowMicros, command);
    const result = this.node.apply(shard.group, this.nowMicros, command);
    this.node.flush();
    return result;
  }

  write(key: string, operation: KvOperation): CommandResult | undefined {
    const shard = this.shardOf(key);
    const sequence = ++this.#sequence;
    const { version } = shard.currentDescriptor.epoch;
    const attempt = { sequence, lowestUnanswered: sequence };
    return this.apply(shard, encodeCommand(testCommand({ key: bytes(key), version, operation, attempt })));
  }

  run(key: string, ops: readonly TxnOp[], mode: Txn["mode"] = emptyTxn.mode): void {
    this.write(key, { kind: "txn", body: encodeTxn({ ...emptyTxn, mode, then: ops }, (each) => each) });
  }

  put(key: string, size = 1): void {
    this.write(key, { kind: "put", value: Buffer.alloc(size, `${this.#sequence},`), contentType: "" });
  }

  setLimits(keepMs: number, keepBytes = 2 ** 30, shards = this.shards): void {
    const command = encodeHistoryLimits({
      serial: ++this.#serial,
      keepMs,
      keepBytes,
      partition: "range",
      ...(this.isCompact && { isCompact: true }),
    });
    for (const shard of shards) this.apply(shard, command);
  }

  /** @returns the number of commands */
  trimAll(): number {
    let count = 0;
    for (const shard of this.shards)
      for (; shard.versions.trimDueMicros <= this.nowMicros; count++)
        this.apply(shard, encodeTrimVersions(1));
    return count;
  }

  /** @returns where the purge continues */
  purgeSlice(start: Uint8Array, end: Uint8Array, untilMicros?: number): Uint8Array | undefined {
    const shard = this.shards.find((each) => each.holds(1, start))!;
    const bound = untilMicros === undefined ? {} : { untilMicros, erasesCopies: true, erasesResults: true };
    const result = this.apply(shard, encodePurge({ span: { start, end }, inSlots: undefined, ...bound }));
    return result !== undefined && "purged" in result ? result.purged?.rest : undefined;
  }

  split(at: string): void {
    const shard = this.shardOf(at);
    const replicas = shard.currentDescriptor.replicas.map(({ replicaId }) => ({
      parent: replicaId,
      child: replicaId,
    }));
    const children = [{ id: ++this.#lastGroup, replicas }];
    const { epoch: expected } = shard.currentDescriptor;
    this.apply(shard, encodeSplit({ expected, partition: "range", boundaries: [bytes(at)], children }));
  }

  merge(source: ShardStateMachine, target: ShardStateMachine): void {
    const freeze = { operation: 1, target: target.group, expected: source.currentDescriptor.epoch };
    this.apply(source, encodeMergeStep({ kind: "freeze", ...freeze }));
    if (source.frozen === undefined) return;
    this.other.flush();
    const { epoch: expected } = target.currentDescriptor;
    this.apply(
      target,
      encodeMergeStep({ ...source.frozen, kind: "merge", expected, source: source.currentDescriptor }),
    );
  }

  liveRow(key: string): Uint8Array | undefined {
    return this.node.engine.get("data", dataKey(1, bytes(key)));
  }

  rowAt(key: string, micros: number): string | undefined {
    const row = stateAtTime(this.node.engine, 1, micros).rows.get("data", dataKey(1, bytes(key)));
    return row === undefined || hexOf(row) === hexOf(absentRow) ? undefined : hexOf(row);
  }

  versions() {
    return [...allRows(this.node.engine, versionsRange(testDescriptor))].map(([row, value]) => ({
      ...decodeVersion(value),
      key: Buffer.from(keyOfSaved(row)).toString(),
      micros: timeOfSaved(row),
      bytes: row.length + value.length,
    }));
  }

  get versionBytes(): number {
    return this.versions().reduce((sum, version) => sum + version.bytes, 0);
  }

  expectSameReplicas(): void {
    this.other.flush();
    const hashes = ({ shards }: Replicas) => [...shards.values()].map((shard) => shard.stateHash());
    expect(hashes(this.other)).toEqual(hashes(this.node));
  }
}

const keys = ["b", "b\0", "c", "cc", "k", "m", "p", "s"];
const deleteOp = (key: string): TxnOp => ({ kind: "delete", key: bytes(key) });
const touchOp = (key: string): TxnOp => ({
  kind: "touch",
  key: bytes(key),
  lifetime: { kind: "for", ms: 30 },
});

/** Remembers every live row with the commit time of its change, and forgets nothing. */
class Model {
  readonly fixture = new Fixture();
  /** The reads that found a row which is not the live one. */
  oldRowsRead = 0;
  readonly #random: Random;
  readonly #changes = new Map(keys.map((key) => [key, [] as { micros: number; row: string | undefined }[]]));
  /** A key is absent before this time. */
  readonly #purgedBefore = new Map<string, number>();

  constructor(random: Random) {
    this.#random = random;
    this.fixture.isCompact = true;
    this.fixture.setLimits(400, 65_536);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  step(): void {
    const { fixture } = this;
    const key = this.#pick(keys);
    const shard = fixture.shardOf(key);
    const roll = this.#random.below(100);
    let commitMicros = fixture.nowMicros + 1_000;
    if (roll < 22) fixture.put(key, this.#pick([1, 500, 6_000]));
    else if (roll < 42) fixture.run(key, [touchOp(key)]);
    else if (roll < 43) fixture.apply(shard, encodeShortenHistory(fixture.nowMicros - 50_000));
    else if (roll < 60) fixture.run(key, this.#ops(key), this.#pick([emptyTxn.mode, "independent"]));
    else if (roll < 68) commitMicros = this.#twoPhase(key);
    else if (roll < 74) this.#expire(key);
    else if (roll < 86) fixture.apply(shard, encodeTrimVersions(1));
    else if (roll < 88) this.#purge(key);
    else if (roll < 91) fixture.split(key);
    else if (roll < 94) this.#merge();
    else if (roll < 95) this.#changeLimits();
    else {
      fixture.other.flush();
      fixture.other.load(shard.group);
    }
    for (const [each, changes] of this.#changes) {
      const live = fixture.liveRow(each);
      const row = live && hexOf(live);
      if (row !== changes.at(-1)?.row) changes.push({ micros: commitMicros, row });
    }
  }

  #ops(key: string): TxnOp[] {
    const near = keys.filter((other) => this.fixture.shardOf(other) === this.fixture.shardOf(key));
    return [key, this.#pick([key, ...near]), this.#pick([key, ...near])].map((each) =>
      this.#pick<TxnOp>([
        putOp(each, `${this.#random.below(1_000)}`),
        putOp(each, "ttl", 20),
        putOp(each, this.#pick(["a", "b"]).repeat(200), 50),
        deleteOp(each),
        touchOp(each),
      ]),
    );
  }

  /** The commit time is in the shard's past when the part finishes, after a trim. */
  #twoPhase(key: string): number {
    const { fixture } = this;
    const txnId = `t${fixture.nowMicros}`;
    const provenance = { by: "ada", action: "", extent: 1 };
    const prepare = prepareStep(
      txnId,
      { then: [this.#pick([putOp(key, txnId), deleteOp(key)])] },
      { provenance },
    );
    const voted = fixture.write(key, stepOperation(prepare));
    expect(voted?.result?.kind === "evaluated" && decodeCommitResponse(voted.result.response).kind).toBe(
      "voted",
    );
    const commitMicros = fixture.nowMicros + 500;
    fixture.apply(fixture.shardOf(key), encodeTrimVersions(1));
    fixture.write(key, stepOperation({ kind: "finish", txnId, verdict: "then", commitMicros }));
    return commitMicros;
  }

  #expire(key: string): void {
    const { fixture } = this;
    const expiresMs = expiryOfRow(fixture.liveRow(key));
    if (expiresMs * 1_000 <= fixture.nowMicros)
      fixture.apply(
        fixture.shardOf(key),
        encodeExpire({ keyspace: 1, keys: [{ key: bytes(key), expiresMs }] }),
      );
  }

  #purge(from: string): void {
    const end = this.#pick([keyAfter(bytes(from)), bytes("t")]);
    for (let at: Uint8Array | undefined = bytes(from); at !== undefined;)
      at = this.fixture.purgeSlice(at, end);
    for (const key of keys.filter((each) => each >= from && Buffer.compare(bytes(each), end) < 0)) {
      this.#purgedBefore.set(key, this.#changes.get(key)?.at(-1)?.micros ?? 0);
      const left = this.fixture.versions().filter((version) => version.key === key);
      expect(left.filter(({ previous }) => previous !== undefined)).toEqual([]);
      expect(left.length).toBeLessThanOrEqual(this.fixture.liveRow(key) === undefined ? 0 : 1);
    }
  }

  #merge(): void {
    const { shards } = this.fixture;
    const at = this.#random.below(shards.length);
    const [a, b] = [shards[at], shards[at + this.#pick([-1, 1])]];
    if (a !== undefined && b !== undefined) this.fixture.merge(a, b);
  }

  /** Some shards learn of the change only with the next one. */
  #changeLimits(): void {
    const shards = this.fixture.shards.filter(() => this.#random.chance(0.8));
    this.fixture.setLimits(this.#pick([0, 50, 400, hourMs, hourMs]), this.#pick([65_536, 2 ** 30]), shards);
  }

  check(): void {
    const { fixture } = this;
    fixture.expectSameReplicas();
    for (const [key, changes] of this.#changes) {
      const { isActive, sinceMicros } = fixture.shardOf(key).versions;
      if (!isActive) continue;
      const times = [sinceMicros, ...changes.flatMap(({ micros }) => [micros - 1, micros])];
      for (const micros of times.filter((each) => each >= sinceMicros)) {
        const row = changes.findLast((change) => change.micros <= micros)?.row;
        const found = fixture.rowAt(key, micros);
        const isErased = found === undefined && micros < (this.#purgedBefore.get(key) ?? 0);
        if (found !== row && !isErased) expect(found, `${key} at ${micros}`).toBe(row);
        if (found !== undefined && found !== changes.at(-1)?.row) this.oldRowsRead += 1;
      }
    }
  }
}

describe("key history in a shard (R77)", () => {
  const seeds = process.env["SEED"] === undefined ? [1, 2, 3] : [Number(process.env["SEED"])];
  for (const seed of seeds) {
    it(`has the state at every time of its window, alike on all replicas (R38): seed ${seed}`, {
      tags: seed > 1 ? ["slow"] : [],
    }, () => {
      const model = new Model(seededRandom(seed));
      for (let round = 0; round < 20; round++) {
        for (let i = 0; i < 40; i++) model.step();
        model.check();
      }
      expect(model.oldRowsRead).toBeGreaterThan(100);
      model.fixture.setLimits(0);
      model.fixture.trimAll();
      expect(model.fixture.versions()).toEqual([]);
      expect(model.fixture.shards.filter(({ versions }) => versions.hasVersions)).toEqual([]);
    });
  }

  it("sweeps in slices, across reloads and a split, and keeps what is in the window", () => {
    const f = new Fixture();
    f.setLimits(1_000);
    const putMany = (): void =>
      f.run(
        "b0",
        Array.from({ length: 100 }, (_, i) => putOp(`b${i}`, "v")),
      );
    for (let i = 0; i < 6; i++) putMany();
    expect(f.trimAll()).toBe(0);
    f.nowMicros += 1_300_000;
    for (let i = 0; i < 3; i++) putMany();
    f.apply(f.shardOf("b"), encodeTrimVersions(1));
    expect(f.versions().length).toBeGreaterThan(700);
    f.other.flush();
    f.other.load(first);
    f.apply(f.shardOf("b"), encodeTrimVersions(1));
    f.split("b2");
    f.trimAll();
    expect(f.versions()).toHaveLength(300);
    f.expectSameReplicas();
  });

  it("keeps the newest versions within the byte limit, and drops none for the bytes that a split gave away", () => {
    const f = new Fixture();
    f.setLimits(hourMs, 100_000);
    const { versions } = f.shardOf("b");
    const { sinceMicros } = versions;
    for (let i = 0; i < 90; i++) f.put("p", 1_000);
    f.split("k");
    for (let i = 0; i < 90; i++) f.put("b", 1_000);
    expect(f.trimAll()).toBeGreaterThan(0);
    expect([versions.sinceMicros, f.versions().length]).toEqual([sinceMicros, 180]);
    expect(versions.isLimitedByBytes(f.nowMicros)).toBe(false);

    f.merge(f.shardOf("p"), f.shardOf("b"));
    f.trimAll();
    expect(f.versionBytes).toBeGreaterThan(65_000);
    expect(f.versionBytes).toBeLessThanOrEqual(75_000);
    expect(f.versions().every(({ key, micros }) => key === "b" && micros > versions.sinceMicros)).toBe(true);
    expect(versions.isLimitedByBytes(f.nowMicros)).toBe(true);
  });

  it("keeps its window in a merge with a shard that has yet to learn of a longer one", () => {
    const f = new Fixture();
    f.setLimits(1_000);
    const { sinceMicros } = f.shardOf("b").versions;
    f.split("k");
    f.setLimits(hourMs, 2 ** 30, [f.shardOf("p")]);
    f.merge(f.shardOf("p"), f.shardOf("b"));
    expect(f.shards.map(({ versions }) => versions.earliestMicros(f.nowMicros + 5_000_000))).toEqual([
      sinceMicros,
    ]);
  });

  it("R77: has a version for each write of a batch, and for each commit of a transaction", () => {
    const f = new Fixture();
    for (const node of [f.node, f.other]) node.separatesWrites = true;
    f.setLimits(hourMs);
    const touch: TxnOp = { kind: "touch", key: bytes("b"), lifetime: { kind: "for", ms: hourMs } };
    f.run("b", [putOp("b", "1"), touch, putOp("b", "2"), deleteOp("b"), putOp("b", "3")], "independent");
    const ops = [putOp("b", "4"), putOp("c", "4"), putOp("b", "5")];
    const body = encodeTxn(
      { ...emptyTxn, mode: "best_effort", then: ops, commitSizes: [2, 1] },
      (key) => key,
    );
    expect(hexOf(body.subarray(-5))).toBe("9002920201");
    f.write("b", { kind: "txn", body });
    const versions = f.versions();
    expect(versions.map(({ key, kind }) => `${kind} ${key}`).join()).toBe(
      "put b,touch b,put b,delete b,put b,put b,put b,put c",
    );
    expect(versions[7]?.micros).toBe(versions[5]?.micros);
    const puts = versions.filter(({ key, kind }) => key === "b" && kind === "put");
    // The last byte of a row is that of its value.
    const values = puts.map(({ revision }) => f.rowAt("b", revision)?.slice(-2));
    expect(values).toEqual(["31", "32", "33", "34", "35"]);
    f.expectSameReplicas();
  });

  it("describes the last change of a key that a batch writes twice, below cluster version 11", () => {
    const f = new Fixture();
    f.put("b");
    f.setLimits(hourMs);
    f.run("b", [putOp("b", "1"), deleteOp("b"), putOp("c", "1"), deleteOp("c")], "independent");
    expect(f.versions()).toMatchObject([{ key: "b", kind: "delete", previous: expect.anything() }]);
  });

  it("R77: a purge leaves no expired row, whose deletion would save its value again", () => {
    const f = new Fixture();
    const names = Array.from({ length: 300 }, (_, i) => `k${i}`);
    const puts = names.map((key) => putOp(key, "secret", 1));
    f.run("k0", puts);
    f.setLimits(hourMs);
    f.put("k-live");
    f.apply(f.shardOf("k"), encodeWatermark({ kind: "raise", ms: Math.ceil(f.nowMicros / 1_000) }));
    for (let at: Uint8Array | undefined = bytes("k"); at !== undefined;) at = f.purgeSlice(at, bytes("l"));
    expect(names.filter((key) => f.liveRow(key) !== undefined).length).toBe(0);
    expect(f.versions()).toMatchObject([{ key: "k-live", previous: undefined }]);
    f.expectSameReplicas();
  });

  it("R77: a purge looks up no deleted key, and keeps the newest version of a live one", () => {
    const f = new Fixture();
    f.setLimits(hourMs);
    for (const key of ["k1", "k2", "k3"]) f.put(key);
    for (const key of ["k1", "k3"]) f.write(key, { kind: "delete" });
    const purge = { span: { start: bytes("k"), end: bytes("l") }, inSlots: undefined, erasesCopies: true };
    const get = vi.spyOn(OverlayBatch.prototype, "get");
    f.apply(f.shardOf("k"), encodePurge(purge));
    const lookups = get.mock.calls.filter(([family]) => family === "data").map(([, row]) => hexOf(row));
    get.mockRestore();
    expect(new Set(lookups)).toEqual(new Set([hexOf(dataKey(1, bytes("k2")))]));
    expect(f.versions()).toMatchObject([{ key: "k2", previous: undefined }]);
    f.expectSameReplicas();
  });

  it.each(["put", "delete"])("R138: a purge up to a time leaves no earlier row behind a later %s", (kind) => {
    const f = new Fixture();
    f.setLimits(hourMs);
    const times = Array.from({ length: 12 }, () => {
      f.put("k", 1_000_000);
      return f.nowMicros;
    });
    const untilMicros = f.shardOf("k").clockMicros;
    if (kind === "put") f.put("k");
    else f.write("k", { kind: "delete" });
    for (let i = 0; i < 3; i++) f.put("k");
    const rowsAt = () =>
      times.map((micros) => stateAtTime(f.node.engine, 1, micros).rows.get("data", dataKey(1, bytes("k"))));
    const heads = () =>
      rowsAt().map((row) => (row && !equalBytes(row, absentRow) ? hexOf(row.subarray(0, 40)) : undefined));
    const before = heads();
    for (let at = bytes("k"); at.length === 1;) {
      at = f.purgeSlice(at, bytes("l"), untilMicros) ?? noBytes;
      for (const [i, found] of heads().entries()) expect([before[i], undefined]).toContain(found);
    }
    expect(heads().filter((found) => found !== undefined)).toEqual([]);
    expect(f.versions().length).toBeGreaterThan(1);
  });

  it.each([true, false])("purges a long chain so that no read finds a later value; exists: %s", (exists) => {
    const f = new Fixture();
    f.setLimits(hourMs);
    const times = Array.from({ length: 12 }, () => {
      f.put("k", 1_000_000);
      return f.nowMicros;
    });
    if (!exists) f.write("k", { kind: "delete" });
    const revisionsAt = () =>
      times.map((micros) => {
        const row = stateAtTime(f.node.engine, 1, micros).rows.get("data", dataKey(1, bytes("k")));
        return row === undefined || row.length < 100
          ? "absent"
          : Buffer.from(row.subarray(0, 40)).toString("hex");
      });
    const before = revisionsAt();
    let slices = 0;
    for (let at: Uint8Array | undefined = bytes("k"); at !== undefined; slices++) {
      at = f.purgeSlice(at, bytes("l"));
      for (const [i, found] of revisionsAt().entries()) expect([before[i], "absent"]).toContain(found);
    }
    expect(slices).toBeGreaterThan(2);
    expect(revisionsAt().filter((found) => found !== "absent")).toEqual(exists ? [before[11]] : []);
    expect(f.versions()).toHaveLength(exists ? 1 : 0);
  });

  // The split point of a small shard is measured, and that of a large one estimated.
  it.each([1_000, 100_000])("counts towards size and split point, down to one key; %i bytes", (size) => {
    const f = new Fixture();
    f.setLimits(hourMs);
    for (const key of ["b", "c", "k"]) f.put(key);
    for (let i = 0; i < 50; i++) f.put("p", size);
    const shard = f.shardOf("p");
    const large = expect.toSatisfy((n: number) => n > 40_000);
    const total = expect.toSatisfy((n: number) => n > 50_000);
    expect(shard.approximateSize()).toEqual({ keys: 4, bytes: total, versionBytes: large });
    f.write("p", { kind: "delete" });
    const spec = { ways: 2, partition: "range", slots: 0 } as const;
    const suggested = splitBySize(f.node.engine, shard.currentDescriptor, spec);
    expect(suggested.kind === "at" && suggested.boundaries.map(hexOf)).toEqual([hexOf(bytes("p"))]);
    f.split("p");
    expect(f.shards.map((each) => each.approximateSize().isOneKey)).toEqual([undefined, true]);
  });

  it("keeps its bytes (R11)", () => {
    const f = new Fixture();
    const span = { start: bytes("b"), end: noBytes };
    const commands = [
      encodeHistoryLimits({ serial: 1, keepMs: 1_000, keepBytes: 65_536, partition: "hash" }),
      encodeTrimVersions(2),
      encodePurge({ span, inSlots: span }),
    ];
    f.put("b");
    f.setLimits(1_000);
    f.write("b", { kind: "delete", attribution: { by: "ada", action: "x" } });
    const { engine } = f.node;
    const range = {
      family: "meta",
      start: Uint8Array.of(metaTags.shardVersions),
      end: Uint8Array.of(0x16),
    } as const;
    const state = [stateParts.versions, stateParts.openVersionBucket].map(
      (part) => engine.get("meta", stateRow(first, part))!,
    );
    expect(
      [...commands, ...engine.scan(range, { limit: 9 }).rows, ...state].map(hexOf),
    ).toMatchInlineSnapshot(`
      [
        "954d01cd03e8ce00010000a468617368",
        "924e02",
        "954fc40162c400c40162c400",
        "15000000016200014202a05f7dc00000",
        "02ffff4202a05f7dc00000036164610178014202a05f3f4000000030",
        "9a0101cd03e8ce40000000a572616e6765cf00000002540bebd0cf00000002540befb800c290",
        "9301cf00000002540befb82c",
      ]
    `);
  });
});

describe("compact history (R77)", () => {
  function compact(keepBytes = 2 ** 30) {
    const f = new Fixture();
    f.isCompact = true;
    f.setLimits(hourMs, keepBytes);
    return f;
  }

  it.each([0, 100, 12_000])("a renewal of %i bytes adds at most 200 beyond its key", (size) => {
    const f = compact();
    const attribution = { by: "b".repeat(64), action: "a".repeat(64) };
    const put = { ...putOp("k", "v".repeat(size), 60_000), contentType: "t".repeat(128) };
    for (const op of [put, touchOp("k"), put, touchOp("k")])
      f.write("k", { kind: "txn", body: encodeTxn({ ...emptyTxn, then: [op] }, (key) => key), attribution });
    f.run("k", [put, touchOp("k"), put], "independent");
    expect(f.versions().map((version) => version.bytes <= 201)).toEqual([true, true, true, true, true]);
  });

  it("gets, scans and listings return the rows that renewals have replaced", () => {
    const f = compact();
    const random = seededRandom(5);
    const names = ["b", "c", "k"];
    const states = Array.from({ length: 300 }, () => {
      const key = names[random.below(3)]!;
      const other = random.chance(0.2) ? deleteOp(key) : putOp(key, `${random.below(3)}`.repeat(200), 9_000);
      f.nowMicros += random.chance(0.1) ? 1_000_000 : 0;
      f.run(key, [random.chance(0.8) ? touchOp(key) : other]);
      return {
        micros: f.nowMicros,
        rows: names.map((name) => f.liveRow(name)).map((row) => row && hexOf(row)),
      };
    });
    expect(f.versions().filter(({ bodyDigest }) => bodyDigest).length).toBeGreaterThan(100);
    for (const { micros, rows } of states) {
      expect(names.map((name) => f.rowAt(name, micros))).toEqual(rows);
      for (const reverse of [false, true]) {
        const page = stateAtTime(f.node.engine, 1, micros).rows.scan(dataRange(testDescriptor), {
          limit: 9,
          reverse,
        });
        const found = page.rows.filter((row, at) => at % 2 === 1 && row !== absentRow).map(hexOf);
        expect(reverse ? found.reverse() : found).toEqual(rows.filter(Boolean));
      }
    }
    for (const order of ["key", "time"]) {
      const request = {
        keyspace: 1,
        from: { key: bytes("b") },
        end: bytes("l"),
        limit: 500,
        order,
        rows: "both",
      };
      const window = { earliestMicros: 0, clockMicros: f.nowMicros, isNearLimit: false };
      const { versions } = new VersionListing(f.node.engine, request as never, testDescriptor, window).read();
      expect(versions.length).toBeGreaterThan(50);
      for (const { key, micros, previous, after } of versions) {
        const name = Buffer.from(key).toString();
        expect([previous, after].map((row) => row && hexOf(row))).toEqual([
          f.rowAt(name, micros - 1),
          f.rowAt(name, micros),
        ]);
      }
    }
  });

  it("R13: finds the value of 1,000 renewals with a few reads, and bounds a page of large ones", () => {
    const f = compact();
    f.put("k", 300);
    const [micros, row] = [f.nowMicros, hexOf(f.liveRow("k")!)];
    for (let i = 0; i < 1_000; i++) f.run("k", [touchOp("k")]);
    for (let i = 0; i < 50; i++) f.put("k", 300);
    let reads = 0;
    const counted = metered(f.node.engine, 0, () => reads++);
    expect(hexOf(stateAtTime(counted, 1, micros).rows.get("data", dataKey(1, bytes("k")))!)).toBe(row);
    expect(reads).toBeLessThan(25);

    const names = Array.from({ length: 10 }, (_, i) => `b${i}`);
    for (const name of names) f.put(name, 400_000);
    const past = stateAtTime(f.node.engine, 1, f.nowMicros).rows;
    for (const name of names) f.run(name, [touchOp(name)]);
    const page = past.scan(dataRange(testDescriptor), { limit: 100 });
    expect([page.rows.length / 2, page.finished]).toEqual([3, false]);
  });

  it("a merge drops no version for size, and later writes meet the byte limit again", () => {
    const f = compact(100_000);
    f.split("k");
    for (let i = 0; i < 180; i++) f.put(i % 2 ? "p" : "b", 1_000);
    f.merge(f.shardOf("p"), f.shardOf("b"));
    f.other.flush();
    f.other.load(first);
    for (let i = 0; i < 50; i++) f.put("b", 1_000);
    f.trimAll();
    expect(f.versions()).toHaveLength(230);
    for (let i = 0; i < 50; i++) f.put("b", 1_000);
    f.trimAll();
    expect(f.versionBytes).toBeLessThanOrEqual(75_000);
    expect(f.shardOf("b").versions.report(f.nowMicros, 1e9)?.limitedBy).toBe("shard_limit");
    f.expectSameReplicas();
  });

  it("R119: the budget raises the start, also during a sweep, and never beyond the shard's clock", () => {
    const f = compact();
    const shard = f.shardOf("b");
    const times = Array.from({ length: 600 }, (_, i) => {
      f.put(`b${i % 7}`, 50);
      return f.nowMicros;
    });
    f.apply(shard, encodeShortenHistory(times[99]!));
    f.apply(shard, encodeTrimVersions(1));
    f.apply(shard, encodeShortenHistory(times[299]!));
    f.apply(shard, encodeShortenHistory(times[0]!));
    f.other.flush();
    f.other.load(first);
    f.trimAll();
    expect(f.versions()).toHaveLength(300);
    const bytesOf = (storedBytes: number) =>
      shard.versions.report(f.nowMicros, storedBytes)!.buckets.reduce((sum, bucket) => sum + bucket.bytes, 0);
    expect(shard.versions.report(f.nowMicros, 0)).toMatchObject({
      sinceMicros: times[299],
      limitedBy: "budget",
    });
    expect([bytesOf(1e9), bytesOf(0)]).toEqual([f.versionBytes, 0]);
    f.apply(shard, encodeShortenHistory(2 * f.nowMicros));
    f.put("b");
    f.trimAll();
    expect(f.versions()).toHaveLength(1);
    f.expectSameReplicas();
  });

  it("keeps its bytes (R11)", () => {
    const f = compact();
    const limits = {
      serial: 1,
      keepMs: 1_000,
      keepBytes: 65_536,
      partition: "hash",
      isCompact: true,
    } as const;
    const commands = [encodeHistoryLimits(limits), encodeShortenHistory(7)];
    f.put("b", 200);
    f.run("b", [touchOp("b")]);
    const renewal = [...allRows(f.node.engine, versionsRange(testDescriptor))][1]![1];
    const state = f.node.engine.get("meta", stateRow(first, stateParts.versions))!;
    expect([...commands, renewal, state].map(hexOf)).toMatchInlineSnapshot(`
      [
        "964d01cd03e8ce00010000a468617368c3",
        "925107",
        "84ffff4202a05f5e8000000000014202a05f5e800000415f57bddab57fd74cc0b971cf68b8ee",
        "9f0101ce0036ee80ce40000000a572616e6765cf00000002540be7e8cf00000002540bebd000c290c0c3000000",
      ]
    `);
  });
});
