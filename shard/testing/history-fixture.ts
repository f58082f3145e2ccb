/**
 * The shards of one keyspace with key history, on two nodes. The test supplies the commands.
 * @module
 */
import {
  compareBytes,
  dataKey,
  emptyTxn,
  encodeCommand,
  encodeHistoryLimits,
  encodeMergeStep,
  encodePurge,
  encodeSplit,
  encodeTrimVersions,
  encodeTxn,
  type GroupId,
  hexOf,
  type KvOperation,
  latin1Of,
  type Txn,
  type TxnOp,
} from "#proto";
import { invariant, VirtualClock } from "#runtime";
import { type Engine, OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import type { CommandResult } from "../apply/command.ts";
import { stateAtTime } from "../apply/read-state.ts";
import { ShardStateMachine } from "../apply/state-machine.ts";
import { versionsRange } from "../store/owned-rows.ts";
import { absentRow, keyOfSaved, timeOfSaved } from "../store/past-rows.ts";
import { allRows, type RowSource } from "../store/ranges.ts";
import { initialRows } from "../store/state-rows.ts";
import type { VersionSource } from "../store/version-reader.ts";
import { decodeVersion, type Version } from "../store/versions.ts";
import { storedRecords, versionLogViolation } from "../versions/log-check.ts";
import { bytes } from "./commit-steps.ts";
import { encodeAnyEntry } from "./entries.ts";
import { testCommand, testDescriptor, writeRows } from "./replica-fixture.ts";

export const first: GroupId = testDescriptor.id;
export const hourMs = 3_600_000;

/** One node's replicas. Its batch stays open until `flush`, or until an entry needs the stored rows. */
class Replicas {
  /** Whether entries have the format of cluster version 11, which fills the version log. */
  separatesWrites = false;
  readonly engine: Engine = openMemory(new MemoryDisk());
  readonly shards: Map<GroupId, ShardStateMachine> = new Map();
  #tx = new OverlayBatch(this.engine);
  #index = 10;

  constructor() {
    writeRows(this.engine, initialRows(testDescriptor));
    this.load(first);
  }

  load(group: GroupId): void {
    const sibling = (other: GroupId): ShardStateMachine | undefined => this.shards.get(other);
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
    const machine = defined(this.shards.get(group));
    const format = this.separatesWrites ? { isBounded: true, keepsJson: true, separatesWrites: true } : {};
    const data = encodeAnyEntry({ stampMicros, commands: [command], ...format });
    const entry = { index: ++this.#index, term: 1, kind: "normal", data } as const;
    // A dry run must change nothing, so only the node that writes after every entry has one.
    if (this.#tx.size === 0) machine.prefetch(entry, this.#tx);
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
export class HistoryFixture {
  readonly node: Replicas = new Replicas();
  readonly other: Replicas = new Replicas();
  nowMicros = 10_000_000_000;
  #sequence = 0;
  #serial = 0;
  /** Whether `setLimits` uses the format of cluster version 10. */
  isCompact = false;
  #lastGroup = first;

  /** Gives the following entries the format of cluster version 11. */
  upgrade(): this {
    for (const replicas of [this.node, this.other]) replicas.separatesWrites = true;
    return this;
  }

  get shards(): ShardStateMachine[] {
    const all = [...this.node.shards.values()];
    return all.sort((a, b) => Buffer.compare(a.currentDescriptor.start, b.currentDescriptor.start));
  }

  shardOf(key: string): ShardStateMachine {
    return defined(this.shards.find((shard) => shard.holds(1, bytes(key))));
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

  setLimits(keepMs: number, keepBytes: number = 2 ** 30, shards: ShardStateMachine[] = this.shards): void {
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
    const shard = defined(this.shards.find((each) => each.holds(1, start)));
    const bound = untilMicros === undefined ? {} : { untilMicros, erasesCopies: true, erasesResults: true };
    const result = this.apply(shard, encodePurge({ span: { start, end }, inSlots: undefined, ...bound }));
    return result !== undefined && "purged" in result ? result.purged?.rest : undefined;
  }

  /** It is void while the version log needs more than one slice of division. */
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

  sourceOf(key: string, rows: RowSource = this.node.engine): VersionSource {
    return this.shardOf(key).versions.sourceOf(rows, 1);
  }

  /** The rows at a time, of the shard that holds a key. */
  rowsAt(key: string, micros: number): RowSource {
    return stateAtTime(this.sourceOf(key), micros).rows;
  }

  rowAt(key: string, micros: number): string | undefined {
    const row = this.rowsAt(key, micros).get("data", dataKey(1, bytes(key)));
    return row === undefined || hexOf(row) === hexOf(absentRow) ? undefined : hexOf(row);
  }

  /** All stored versions, by key and time. */
  versions(): StoredVersion[] {
    const { engine } = this.node;
    const keyed = [...allRows(engine, versionsRange(testDescriptor))].map(([row, value]) => ({
      ...decodeVersion(value),
      key: latin1Of(keyOfSaved(row)),
      micros: timeOfSaved(row),
      bytes: row.length + value.length,
      isLogged: false,
    }));
    const logged = storedRecords(engine, testDescriptor).map(({ record }) => ({
      ...decodeVersion(record.value),
      key: latin1Of(record.key),
      micros: record.micros,
      bytes: record.bytes.length,
      isLogged: true,
    }));
    return [...keyed, ...logged].sort(
      (a, b) => compareBytes(bytes(a.key), bytes(b.key)) || a.micros - b.micros,
    );
  }

  get versionBytes(): number {
    return this.versions().reduce((sum, version) => sum + version.bytes, 0);
  }

  /** Also checks the invariants of the version logs (R142). */
  assertSameReplicas(): void {
    this.other.flush();
    const hashes = ({ shards }: Replicas): string[] => [...shards.values()].map((shard) => shard.stateHash());
    invariant(`${hashes(this.other)}` === `${hashes(this.node)}`, "replicas are equal (R38)");
    for (const { currentDescriptor, versions } of this.shards) {
      const violation = versionLogViolation(this.node.engine, currentDescriptor, versions);
      invariant(violation === undefined, `${violation} (R142)`);
    }
  }
}

interface StoredVersion extends Version {
  readonly key: string;
  readonly micros: number;
  readonly bytes: number;
  readonly isLogged: boolean;
}

function defined<T>(value: T | undefined): T {
  invariant(value !== undefined, "the fixture has the shard");
  return value;
}

export function deleteOp(key: string): TxnOp {
  return { kind: "delete", key: bytes(key) };
}

export function touchOp(key: string): TxnOp {
  return { kind: "touch", key: bytes(key), lifetime: { kind: "for", ms: 30 } };
}
