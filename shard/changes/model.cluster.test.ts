import * as fc from "fast-check";
import { expect, it } from "vitest";
import {
  type Change,
  type ChangesRequest,
  type ChangesResult,
  dataKey,
  decodeValueRow,
  emptyTxn,
  encodeCommand,
  encodeExpire,
  encodeKeepHistory,
  encodeSplit,
  encodeTxn,
  type GroupId,
  inRange,
  type KvOperation,
  type ShardDescriptor,
  type TxnOp,
} from "#proto";
import { VirtualClock } from "#runtime";
import type { Engine } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { encodeEntry } from "../apply/entry.ts";
import { ShardStateMachine } from "../apply/state-machine.ts";
import { allRows } from "../store/ranges.ts";
import { initialRows } from "../store/state-rows.ts";
import { testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import { TestWatcher } from "../testing/watcher.ts";
import { readChanges, resolvePosition } from "./reader.ts";

const none = new Uint8Array(0);
const keys = ["a", "b", "c", "d", "e", "f"].map((text) => Uint8Array.from(Buffer.from(text)));
const keepMs = 1_000;
/** Large enough that a few fill a chunk. */
const large = Buffer.alloc(400);
const first: ShardDescriptor = { ...testDescriptor, id: 1, start: none, end: none };

/** One node's replicas of all shards, and their unapplied entries. */
class Replicas {
  readonly engine: Engine = openMemory(new MemoryDisk());
  readonly machines: Map<GroupId, ShardStateMachine> = new Map();
  readonly #waiting: { readonly group: GroupId; readonly data: Uint8Array }[] = [];
  #index = 0;

  constructor() {
    writeRows(this.engine, initialRows(first));
    this.open(first.id);
  }

  open(group: GroupId): void {
    const { engine } = this;
    const machine = new ShardStateMachine({ group, replica: 11, engine, clock: new VirtualClock() });
    machine.load();
    this.machines.set(group, machine);
  }

  wait(group: GroupId, data: Uint8Array): void {
    this.#waiting.push({ group, data });
  }

  /** Applies all pending entries, with one batch for each run of entries of one shard. */
  catchUp(): void {
    while (this.#waiting.length > 0) {
      const group = this.#waiting[0]!.group;
      const machine = this.machines.get(group)!;
      const made: GroupId[] = [];
      writeRows(this.engine, (tx) => {
        while (this.#waiting[0]?.group === group) {
          const { data } = this.#waiting.shift()!;
          this.#index += 1;
          machine.apply({ index: this.#index, term: 1, kind: "normal", data }, tx);
          for (const child of machine.takeChildren()) {
            child.rows(tx);
            made.push(child.group);
          }
        }
        machine.checkpoint(tx);
      });
      for (const child of made) this.open(child);
    }
  }

  /** Replaces this node's replica of a shard. */
  install(group: GroupId, from: Replicas): void {
    writeRows(this.engine, (tx) => {
      const ranges = this.machines.get(group)!.snapshotRanges();
      for (const range of ranges)
        for (const [row] of allRows(this.engine, range)) tx.delete(range.family, row);
      for (const range of from.machines.get(group)!.snapshotRanges())
        for (const [row, value] of allRows(from.engine, range)) tx.put(range.family, row, value);
    });
    this.open(group);
  }
}

/** Two replicas of each shard, and the complete history of each key. */
class World {
  nowMicros = 10 ** 9;
  readonly truth: Change[] = [];
  readonly replicas = [new Replicas(), new Replicas()] as const;
  readonly keepBytes: number;
  #sequence = 0;
  #nextShard = 2;

  constructor(keepBytes: number) {
    this.keepBytes = keepBytes;
    this.keep();
    this.replicas[1].catchUp();
  }

  shards(): readonly ShardDescriptor[] {
    return [...this.replicas[0].machines.values()].map((machine) => machine.descriptor!);
  }

  #holder(key: Uint8Array): ShardDescriptor {
    return this.shards().find(({ start, end }) => inRange(key, start, end))!;
  }

  /** Appends to both replicas; the first applies at once. */
  #entry(group: GroupId, ...commands: readonly Uint8Array[]): void {
    const data = encodeEntry({ stampMicros: this.nowMicros, commands });
    for (const replicas of this.replicas) replicas.wait(group, data);
    this.replicas[0].catchUp();
  }

  /** @param isTimed - an ordered feed shares the log, which plain watchers must not notice */
  keep(isTimed = false): void {
    const how = encodeKeepHistory({ keepMs, keepBytes: this.keepBytes, isTimed });
    for (const { id } of this.shards()) this.#entry(id, how);
  }

  #command(operation: KvOperation, key: Uint8Array, shard: ShardDescriptor): Uint8Array {
    this.#sequence += 1;
    const attempt = { sequence: this.#sequence, deadlineMicros: 10 ** 15 };
    return encodeCommand(testCommand({ operation, key, version: shard.epoch.version, attempt }));
  }

  /** Derives the expected changes by comparing all keys with their previous state. */
  #noting(kind: "delete" | "expire", run: () => void): void {
    const look = () => keys.map((key) => this.replicas[0].engine.get("data", dataKey(1, key)));
    const before = look();
    run();
    const after = look();
    for (const [i, key] of keys.entries()) {
      const [old, now] = [before[i], after[i]];
      if (now === undefined && old === undefined) continue;
      if (now === undefined) this.truth.push({ kind, key, revision: 0 });
      else {
        const { revision, value } = decodeValueRow(now);
        if (old === undefined || decodeValueRow(old).revision !== revision)
          this.truth.push({ kind: "put", key, revision, value });
      }
    }
  }

  write(key: Uint8Array, operation: KvOperation): void {
    const shard = this.#holder(key);
    this.#noting("delete", () => this.#entry(shard.id, this.#command(operation, key, shard)));
  }

  txn(ops: readonly TxnOp[]): void {
    const [{ key }] = ops as [TxnOp];
    const shard = this.#holder(key);
    const here = ops.filter((step) => inRange(step.key, shard.start, shard.end));
    const txn = encodeTxn({ ...emptyTxn, then: here }, (k) => k);
    this.write(key, { kind: "txn", body: txn });
  }

  expire(): void {
    for (const { id, start, end } of this.shards()) {
      const due = keys.flatMap((key) => {
        const row = inRange(key, start, end)
          ? this.replicas[0].engine.get("data", dataKey(1, key))
          : undefined;
        const expiresMs = row && decodeValueRow(row).expiresMs;
        return expiresMs === undefined ? [] : [{ key, expiresMs }];
      });
      this.#noting("expire", () => this.#entry(id, encodeExpire({ keyspace: 1, keys: due })));
    }
  }

  split(key: Uint8Array): void {
    const shard = this.#holder(key);
    if (Buffer.compare(shard.start, key) === 0) return;
    const id = this.#nextShard++;
    const replicas = shard.replicas.map(({ replicaId }, i) => ({ parent: replicaId, child: 100 * id + i }));
    const split = {
      expected: shard.epoch,
      partition: "range",
      boundaries: [key],
      children: [{ id, replicas }],
    };
    this.#entry(shard.id, encodeSplit(split as Parameters<typeof encodeSplit>[0]));
  }

  ask(request: ChangesRequest, node: 0 | 1): ChangesResult {
    const shard = this.replicas[node].machines.get(request.shard);
    const [descriptor, terms] = [shard?.descriptor, shard?.changeLog.retention];
    if (shard === undefined || descriptor === undefined) return { kind: "no_replica" };
    if (terms === undefined || terms.untilMicros < shard.clockMicros) return { kind: "not_now", detail: "" };
    const kept = { shard, descriptor, retention: terms };
    const place = resolvePosition(kept, request, request.after ?? { revision: shard.clockMicros });
    if (typeof place !== "number") return place;
    const { clockMicros, resolvedMicros } = shard;
    const log = {
      retention: terms,
      chunks: shard.changeLog.chunks,
      purges: shard.changeLog.purges,
      clockMicros,
      resolvedMicros,
    };
    const reading = readChanges(log, request, place, this.nowMicros);
    if (reading.kind !== "changes") return reading;
    const { changes, upTo, more } = reading;
    const news = descriptor.epoch.version === request.version ? {} : { shard: descriptor };
    return { kind: "changes", changes, upTo, more, ...news };
  }
}

const key = fc.constantFrom(...keys);
const step: fc.Arbitrary<TxnOp> = fc.oneof(
  key.map((k) => ({ kind: "put", key: k, value: Buffer.from("p"), contentType: "" }) as const),
  key.map(
    (k) =>
      ({
        kind: "put",
        key: k,
        value: Buffer.from("t"),
        contentType: "",
        lifetime: { kind: "for", ms: 5 },
      }) as const,
  ),
  key.map((k) => ({ kind: "delete", key: k }) as const),
  // A touch of an absent key aborts the whole transaction.
  key.map((k) => ({ kind: "touch", key: k, lifetime: { kind: "for", ms: 5 } }) as const),
);
const event = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("put" as const), key }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("delete" as const), key }) },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constant("txn" as const),
      ops: fc.array(step, { minLength: 1, maxLength: 6 }),
    }),
  },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("expire" as const) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("split" as const), key }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constant("pass" as const), ms: fc.nat(600) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("keep" as const), isTimed: fc.boolean() }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("lapse" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("restart" as const) }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("catchUp" as const) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("install" as const) }) },
  {
    weight: 5,
    arbitrary: fc.record({
      kind: fc.constant("follow" as const),
      who: fc.nat(2),
      node: fc.constantFrom(0, 1),
    }),
  },
);

interface Asked {
  readonly start: Uint8Array;
  readonly end: Uint8Array;
  readonly maxBytes: number;
  readonly isNaming: boolean;
}

/** Polls a range now and then, and checks the delivered changes against the model. */
class Reader {
  readonly #world: World;
  readonly #follower: TestWatcher;
  readonly #range: { readonly start: Uint8Array; readonly end: Uint8Array };
  #node: 0 | 1 = 0;
  /** The position in the model's history at which it started. */
  readonly #since: number;
  /** When it last caught up. */
  #levelMicros: number;

  constructor(world: World, { start, end, maxBytes, isNaming }: Asked) {
    this.#world = world;
    // The bounds are drawn in either order.
    const isForward = end.length === 0 || Buffer.compare(start, end) < 0;
    const range = isForward ? { start, end } : { start: end, end: start };
    this.#range = range;
    this.#follower = new TestWatcher(
      () => world.shards(),
      (request) => world.ask(request, this.#node),
      range,
      { maxBytes },
      isNaming,
    );
    this.#since = world.truth.length;
    this.#levelMicros = world.nowMicros;
    this.follow(0);
  }

  follow(node: 0 | 1): void {
    this.#node = node;
    const follower = this.#follower;
    for (let i = 0; i < 100 && !follower.compacted; i++) {
      if (!follower.step()) continue;
      if (node === 0 && !follower.compacted) this.#levelMicros = this.#world.nowMicros;
      break;
    }
    this.#check(node === 0);
  }

  #check(isWhole: boolean): void {
    const { compacted, delivered } = this.#follower;
    const { truth, nowMicros, keepBytes } = this.#world;
    if (compacted) {
      const isOld = nowMicros - this.#levelMicros > 1000 * keepMs;
      expect(isOld || keepBytes < 2 ** 20, "changes are retained for the whole window").toBe(true);
    }
    for (const key of keys.filter((k) => inRange(k, this.#range.start, this.#range.end))) {
      const of = (changes: readonly Change[]) =>
        changes.filter((change) => Buffer.compare(change.key, key) === 0);
      const got = of(delivered);
      const want = of(truth.slice(this.#since));
      const text = ({ kind, revision }: Change) => (kind === "put" ? `put ${revision}` : kind);
      expect(got.map(text)).toEqual(want.slice(0, isWhole && !compacted ? undefined : got.length).map(text));
      for (const [i, { revision }] of got.entries())
        expect(revision).toBeGreaterThan(got[i - 1]?.revision ?? 0);
    }
  }
}

it.each([
  { name: "with enough retention", keepBytes: 2 ** 30 },
  { name: "with a small byte limit", keepBytes: 1_500 },
])(
  "R27: a watcher receives each change once and in order, or learns that some are missing: $name",
  async ({ keepBytes }) => {
    const bound = fc.constantFrom(none, ...keys);
    const maxBytes = fc.constantFrom(1, 60, 10_000);
    const reader = fc.record({ start: bound, end: bound, maxBytes, isNaming: fc.boolean() });
    await fc.assert(
      fc.property(
        fc.array(reader, { minLength: 3, maxLength: 3 }),
        fc.array(event, { maxLength: 80 }),
        (asked, events) => {
          const world = new World(keepBytes);
          const readers: (Reader | undefined)[] = [];
          for (const now of events) {
            world.nowMicros += 1_000;
            const [one, other] = world.replicas;
            if (now.kind === "put") world.write(now.key, { kind: "put", value: large, contentType: "" });
            else if (now.kind === "delete") world.write(now.key, { kind: "delete" });
            else if (now.kind === "txn") world.txn(now.ops);
            else if (now.kind === "expire") world.expire();
            else if (now.kind === "split") world.split(now.key);
            else if (now.kind === "pass") world.nowMicros += 1_000 * now.ms;
            else if (now.kind === "keep") world.keep(now.isTimed);
            else if (now.kind === "lapse") {
              world.nowMicros += 400_000_000;
              world.keep();
            } else if (now.kind === "catchUp") other.catchUp();
            else if (now.kind === "restart") for (const { id } of world.shards()) one.open(id);
            else if (now.kind === "install") {
              other.catchUp();
              for (const { id } of world.shards()) other.install(id, one);
            } else {
              const known = readers[now.who];
              if (known === undefined) readers[now.who] = new Reader(world, asked[now.who]!);
              else known.follow(now.node as 0 | 1);
            }
          }
          for (const one of readers) one?.follow(0);
        },
      ),
      { numRuns: 150 },
    );
  },
);
