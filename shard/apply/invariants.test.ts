/**
 * The assertions of apply. One that a log entry could trip would stop every replica permanently, so no
 * sequence of decodable commands may reach it (R12).
 * @module
 */
import { describe, expect, it } from "vitest";
import {
  type CommitStep,
  decodeWrite,
  emptyTxn,
  encodeCommand,
  encodeCommitStep,
  encodeExpire,
  encodeMergeStep,
  encodeSettle,
  encodeSplit,
  encodeTxn,
  encodeWatermark,
  type GroupId,
  type KvOperation,
  leaseIdOfHex,
  type ShardDescriptor,
  type TxnOp,
} from "#proto";
import { InvariantError, type Random, seededRandom, VirtualClock } from "#runtime";
import { MemoryDisk, openMemory } from "#storage/testing";
import { initialRows, putDescriptor } from "../store/state-rows.ts";
import { storedExpiryMs } from "../store/user-rows.ts";
import { WriteSet } from "../store/write-set.ts";
import {
  bytes,
  decideStep,
  getOp,
  type PartSpec,
  prepareStep,
  putOp,
  responseOf,
  stepOperation,
} from "../testing/commit-steps.ts";
import { ReplicaFixture, testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import type { CommandResult } from "./command.ts";
import { evaluateStep } from "./commit-step.ts";
import { encodeEntry } from "./entry.ts";
import { ShardStateMachine } from "./state-machine.ts";

const lease = leaseIdOfHex("ab".repeat(16));
const parent = testDescriptor.id;
const verdicts = ["abort", "then", "else"] as const;

/** One node's replicas of a shard and of the child that it splits off. */
class Replicas {
  readonly engine = openMemory(new MemoryDisk());
  readonly shards = new Map<GroupId, ShardStateMachine>();
  #index = 10;

  constructor() {
    writeRows(this.engine, initialRows(testDescriptor));
    this.load(parent);
  }

  load(group: GroupId): void {
    const machine = new ShardStateMachine({
      group,
      replica: 11,
      engine: this.engine,
      clock: new VirtualClock(),
      sibling: (other) => this.shards.get(other),
    });
    machine.load();
    this.shards.set(group, machine);
  }

  shard(group: GroupId): ShardStateMachine {
    const machine = this.shards.get(group);
    if (machine === undefined) throw new Error(`no shard ${group}`);
    return machine;
  }

  apply(group: GroupId, nowMs: number, commands: readonly Uint8Array[]): readonly CommandResult[] {
    const machine = this.shard(group);
    const data = encodeEntry({ stampMicros: nowMs * 1000, commands });
    const entry = { index: ++this.#index, term: 1, kind: "normal", data } as const;
    const before = new Set(machine.takenOver());
    const results = writeRows(this.engine, (tx) => {
      const applied = machine.apply(entry, tx, () => {});
      machine.checkpoint(tx);
      return applied;
    });
    for (const source of machine.takenOver()) if (!before.has(source)) this.shards.delete(source);
    for (const child of machine.takeChildren()) {
      writeRows(this.engine, child.rows);
      this.load(child.group);
    }
    return results;
  }

  /** Changes a range outside the log, as a recovery does (R57). */
  recover(descriptor: ShardDescriptor): void {
    writeRows(this.engine, (tx) => putDescriptor(tx, descriptor));
    this.load(descriptor.id);
  }
}

/** Draws commands that follow no protocol: steps come in any order, and reuse a few transaction ids. */
class Commands {
  readonly #random: Random;
  readonly #replicas: Replicas;
  readonly #sent: Uint8Array[] = [];
  #lastChild = parent;

  constructor(random: Random, replicas: Replicas) {
    this.#random = random;
    this.#replicas = replicas;
  }

  pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T;
  }

  next(shard: ShardStateMachine, nowMs: number): Uint8Array {
    const roll = this.#random.below(100);
    if (roll < 10 && this.#sent.length > 0) return this.pick(this.#sent);
    if (roll < 25) return this.#reshape(shard);
    if (roll < 45) return this.#maintain(shard, nowMs);
    const key = this.#key();
    const command = encodeCommand(
      testCommand({
        key: bytes(key),
        version: shard.currentDescriptor.epoch.version,
        operation: this.#operation(key),
        attempt: { sequence: this.#sent.length + 1 },
      }),
    );
    this.#sent.push(command);
    return command;
  }

  #key(): string {
    return this.pick(["b", "c", "k", "p"]);
  }

  #operation(routingKey: string): KvOperation {
    const roll = this.#random.below(10);
    if (roll === 0) return { kind: "put", value: bytes("1"), contentType: "" };
    const txn = { ...emptyTxn, then: [this.#op(routingKey), this.#op()] };
    if (roll <= 2) return { kind: "txn", body: encodeTxn(txn, (key) => key) };
    const step = this.#step();
    return stepOperation(step, step.kind === "decide" && this.#random.chance(0.2) ? "id" : undefined);
  }

  #step(): CommitStep {
    const [txnId, ticket] = [this.pick(["t", "u", "v"]), 1 + this.#random.below(this.#sent.length + 1)];
    return this.pick<CommitStep>([
      prepareStep(txnId, this.#part()),
      prepareStep(txnId, this.#part()),
      decideStep(txnId, this.#part(), { ticket, ...(this.#random.chance(0.2) ? { parts: [] } : {}) }),
      { kind: "finish", txnId, verdict: this.pick(verdicts) },
      { kind: "resolve", txnId, ticket },
      { kind: "forget", txnIds: [txnId] },
    ]);
  }

  #part(): PartSpec {
    const some = <T>(draw: () => T): T[] => Array.from({ length: this.pick([0, 0, 1, 2]) }, draw);
    return {
      if: some(() => ({ kind: "revision", key: bytes(this.#key()), revision: this.pick([0, 1]) }) as const),
      then: some(() => this.#op()),
      else: some(() => this.#op()),
      mode: this.pick(["atomic", "best_effort"]),
      ranges: this.#random.chance(0.2) ? [{ start: bytes(this.#key()), end: bytes(this.#key()) }] : [],
    };
  }

  #op(name = this.#key()): TxnOp {
    const key = bytes(name);
    const put = { kind: "put", key, value: bytes("1"), contentType: "" } as const;
    return this.pick<TxnOp>([
      getOp(name),
      putOp(name, "text", 20),
      { ...put, lease, outlivesLease: true },
      { ...put, lease, lifetime: { kind: "for", ms: 20 } },
      { ...put, lifetime: { kind: "kept" } },
      { kind: "delete", key, condition: { match: "any" } },
      { kind: "increment", key, by: 1, ttlMs: 20 },
      { kind: "append", key, value: bytes("1"), contentType: "", valueBytesMax: 4 },
      { kind: "touch", key, lifetime: { kind: "for", ms: 20 } },
      { kind: "mark", key },
      { kind: "members", key, add: [key], remove: [] },
      { kind: "evict", key, lease },
    ]);
  }

  #maintain({ transactions, watermarkMs, currentDescriptor }: ShardStateMachine, nowMs: number): Uint8Array {
    const key = bytes(this.#key());
    const expiresMs = Math.min(storedExpiryMs(this.#replicas.engine, 1, key), nowMs);
    const finishes = [...transactions.locks.holders, { txnId: "t", key }].map((part) =>
      encodeSettle({ kind: "finish", txnId: part.txnId, key: part.key, verdict: this.pick(verdicts) }),
    );
    return this.pick([
      ...finishes,
      ...finishes,
      encodeSettle({ kind: "forget", txnId: "t" }),
      encodeExpire({ keyspace: 1, keys: [{ key, expiresMs }] }),
      encodeWatermark({ kind: "raise", ms: nowMs }),
      encodeWatermark({ kind: "clear", ms: watermarkMs, version: currentDescriptor.epoch.version }),
    ]);
  }

  /** Follows placement's protocol, because no router can propose these commands. */
  #reshape({ group, currentDescriptor: { epoch: expected, replicas } }: ShardStateMachine): Uint8Array {
    const thaw = encodeMergeStep({ kind: "thaw", operation: 1, version: 0 });
    const freeze = encodeMergeStep({ kind: "freeze", operation: 1, target: parent, expected });
    if (group !== parent) return this.pick([freeze, freeze, freeze, thaw]);
    const child = [...this.#replicas.shards.values()].find((shard) => shard.group !== parent);
    if (child?.frozen !== undefined)
      return encodeMergeStep({ ...child.frozen, kind: "merge", expected, source: child.currentDescriptor });
    const ids = replicas.map(({ replicaId }) => ({ parent: replicaId, child: replicaId }));
    const children = [{ id: ++this.#lastChild, replicas: ids }];
    return encodeSplit({ expected, partition: "range", boundaries: [bytes("h")], children });
  }
}

function outcomeOf(applied: CommandResult): string | undefined {
  if ("split" in applied) return `split ${applied.split.kind}`;
  if ("merge" in applied) return `merge ${applied.merge.kind}`;
  return responseOf(applied.result)?.kind;
}

it("R12, R38: no sequence of commands trips an assertion, and a replica that reloads stays identical", () => {
  const outcomes = new Set<string | undefined>();
  let merges = 0;
  for (let seed = 1; seed <= 2; seed++) {
    const random = seededRandom(`invariants/${seed}`);
    const [steady, reloading] = [new Replicas(), new Replicas()];
    const commands = new Commands(random, steady);
    for (let nowMs = 1_000; nowMs < 2_500; nowMs += 5) {
      const shard = commands.pick([...steady.shards.values()]);
      const entry = [commands.next(shard, nowMs)];
      if (random.chance(0.2)) entry.push(commands.next(shard, nowMs));
      const results = steady.apply(shard.group, nowMs, entry);
      const outcome = results.map(outcomeOf);
      expect(reloading.apply(shard.group, nowMs, entry).map(outcomeOf), `seed ${seed}`).toEqual(outcome);
      for (const kind of outcome) outcomes.add(kind);
      if (random.chance(0.3)) reloading.load(shard.group);
      if (steady.shards.size > 1 || !random.chance(0.03)) continue;
      const descriptor = { ...shard.currentDescriptor, end: bytes(commands.pick(["m", "t"])) };
      for (const replicas of [steady, reloading]) replicas.recover(descriptor);
    }
    for (const [group, shard] of steady.shards)
      expect(reloading.shard(group).stateHash(), `seed ${seed}`).toBe(shard.stateHash());
    merges += steady.shard(parent).takenOver().length;
  }
  const reached = ["voted", "decided", "stale_ticket", "finished", "locked", "cross_shard", "split split"];
  expect([...outcomes]).toEqual(expect.arrayContaining([...reached, "split void", "merge void"]));
  expect(merges).toBeGreaterThan(0);
});

describe("a bug that corrupts the state stops the replica:", () => {
  const step = prepareStep("t", { then: [putOp("k", "1")] });
  const encoded = encodeCommitStep(step);

  /** A replica in which transaction "t" has locked "k". */
  function prepared() {
    const replica = new ReplicaFixture();
    replica.one(1, testCommand({ operation: stepOperation(step) }));
    const { machine, engine } = replica;
    const [part] = machine.transactions.locks.holders;
    if (part === undefined) throw new Error("the part is not prepared");
    return { machine, engine, part, transactions: machine.transactions, tx: engine.batch() };
  }

  it("R49: a part is prepared twice, or finished twice", () => {
    const { transactions, part, tx } = prepared();
    expect(() => transactions.addPart(part, encoded, tx)).toThrow("prepared once");
    transactions.removePart(part, tx);
    expect(() => transactions.removePart(part, tx)).toThrow(InvariantError);
  });

  it("R44: a part takes a lock that another transaction holds", () => {
    const { transactions, part, tx } = prepared();
    const rival = { ...part, prepare: { ...step, txnId: "u" } };
    expect(() => transactions.addPart(rival, encoded, tx)).toThrow("conflicting locks");
  });

  it("R53: keys move without their locks", () => {
    const { transactions, tx } = prepared();
    expect(() => transactions.splitOff(testDescriptor, tx)).toThrow("has no parts");
    expect(() => new ReplicaFixture().machine.transactions.absorb(transactions, tx)).toThrow("has no parts");
  });

  it("R47: a shard resolves a transaction whose home is elsewhere", () => {
    const { machine, engine } = prepared();
    const step: CommitStep = { kind: "resolve", txnId: "t", ticket: 1 };
    const write = decodeWrite(
      encodeCommand(testCommand({ key: bytes("z"), operation: stepOperation(step) })),
    );
    expect(() => writeRows(engine, (tx) => evaluateStep(machine, write, step, tx, 1))).toThrow("key is held");
  });

  it("R61: a key gets both a TTL and a lease", () => {
    const { machine, engine } = prepared();
    const stored = { revision: 1, contentType: "", value: bytes("1"), expiresMs: 5, lease };
    const put = () =>
      writeRows(engine, (tx) => new WriteSet(machine, 1, tx, { by: "", action: "" }).put(bytes("b"), stored));
    expect(put).toThrow("has no TTL");
  });
});
