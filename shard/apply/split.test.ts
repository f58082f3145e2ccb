import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import {
  dataKey,
  decodeCommand,
  decodeSplit,
  decodeValueRow,
  encodeCommand,
  encodeSplit,
  firstLogIndex,
  firstLogTerm,
  inRange,
  type KvCommand,
  ProtocolError,
  revisionOfRow,
  type ShardDescriptor,
  type SplitCommand,
  tiles,
  type WriteResult,
} from "#proto";
import type { ChildInit } from "#raft/host";
import { OverlayBatch } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { ownedRanges } from "../store/owned-rows.ts";
import { allRows } from "../store/ranges.ts";
import { ReplicaFixture, testCommand, testDescriptor, writeRows } from "../testing/replica-fixture.ts";
import type { CommandResult, SplitResult } from "./command.ts";
import { encodeEntry } from "./entry.ts";
import { validateSplit } from "./split.ts";
import type { ShardStateMachine } from "./state-machine.ts";

const bytes = (text: string): Uint8Array => Uint8Array.from(Buffer.from(text));
const childReplicas = (base: number): SplitCommand["children"][number]["replicas"] =>
  testDescriptor.replicas.map(({ replicaId }, i) => ({ parent: replicaId, child: base + i }));

/** Splits [a, t) at "h" and "m": [h, m) becomes shard 20, and [m, t) shard 30. */
const threeWays: SplitCommand = {
  expected: testDescriptor.epoch,
  partition: "range",
  boundaries: [bytes("h"), bytes("m")],
  children: [
    { id: 20, replicas: childReplicas(201) },
    { id: 30, replicas: childReplicas(301) },
  ],
};

const splitOf = (result: CommandResult | undefined): SplitResult | undefined =>
  result !== undefined && "split" in result ? result.split : undefined;

/** Writes a child's initial state as the host does, without the Raft rows. */
function openChild(replica: ReplicaFixture, child: ChildInit): ShardStateMachine {
  writeRows(replica.engine, child.rows);
  return replica.open(child.group, child.replica ?? 0);
}

function applyTo(
  replica: ReplicaFixture,
  machine: ShardStateMachine,
  stampMicros: number,
  command: KvCommand,
): CommandResult {
  const tx = new OverlayBatch(replica.engine);
  const data = encodeEntry({ stampMicros, commands: [encodeCommand(command)] });
  const [result] = machine.apply({ index: 99, term: 1, kind: "normal", data }, tx);
  machine.checkpoint(tx);
  replica.engine.write(tx.batch, { sync: false }, () => {});
  return result!;
}

describe("a split", () => {
  it("leaves the parent the first part, gives all shards one new version and keeps the conf version (R6)", () => {
    const replica = new ReplicaFixture();
    const [result] = replica.apply(500, encodeSplit(threeWays));
    const epoch = { version: 4, confVersion: 5 };
    const split = splitOf(result);
    expect(split?.kind).toBe("split");
    const [parent, first, second] = split?.kind === "split" ? split.shards : [];
    expect(parent).toEqual({ ...testDescriptor, end: bytes("h"), epoch });
    expect(first).toMatchObject({ id: 20, keyspace: 1, start: bytes("h"), end: bytes("m"), epoch });
    expect(second).toMatchObject({ id: 30, start: bytes("m"), end: testDescriptor.end, epoch });
    expect(first?.replicas).toEqual([
      { replicaId: 201, nodeId: 1, role: "voter" },
      { replicaId: 202, nodeId: 2, role: "voter" },
      { replicaId: 203, nodeId: 3, role: "voter" },
    ]);
    expect(replica.machine.descriptor).toEqual(parent);
    expect(replica.reload().descriptor).toEqual(parent);
  });

  it("announces each child once: this node's replica, the fixed first state, the parent's clock (R5, R25)", () => {
    const replica = new ReplicaFixture();
    replica.apply(500, encodeSplit(threeWays));
    const children = replica.machine.takeChildren();
    expect(children).toMatchObject([
      {
        group: 20,
        replica: 201,
        index: firstLogIndex,
        term: firstLogTerm,
        conf: { voters: [201, 202, 203] },
      },
      {
        group: 30,
        replica: 301,
        index: firstLogIndex,
        term: firstLogTerm,
        conf: { voters: [301, 302, 303] },
      },
    ]);
    expect(replica.machine.takeChildren()).toEqual([]);
    expect(openChild(replica, children[0]!).clockMicros).toBe(500);
  });

  it("keeps learners as learners", () => {
    const replicas = testDescriptor.replicas.map((r, i) =>
      i === 2 ? { ...r, role: "learner" as const } : r,
    );
    const replica = new ReplicaFixture({ ...testDescriptor, replicas });
    replica.apply(500, encodeSplit(threeWays));
    expect(replica.machine.takeChildren()[0]?.conf).toMatchObject({ voters: [201, 202], learners: [203] });
  });

  it("cannot be proposed by a router", () => {
    expect(() => decodeCommand(encodeSplit(threeWays))).toThrow(ProtocolError);
    expect(decodeSplit(encodeSplit(threeWays))).toEqual(threeWays);
  });

  it("is void when repeated, so no child is created twice (R6)", () => {
    const replica = new ReplicaFixture();
    const results = replica.apply(500, encodeSplit(threeWays), encodeSplit(threeWays));
    expect(results.map((result) => splitOf(result)?.kind)).toEqual(["split", "void"]);
    expect(replica.machine.takeChildren()).toHaveLength(2);
  });
});

describe("a split is void, and changes nothing, when", () => {
  const joint: ShardDescriptor = {
    ...testDescriptor,
    replicas: testDescriptor.replicas.map((r, i) => (i === 0 ? { ...r, role: "outgoing" } : r)),
  };
  const [one, two] = threeWays.children;
  const at = (...boundaries: string[]): SplitCommand => ({
    ...threeWays,
    boundaries: boundaries.map(bytes),
    children: threeWays.children.slice(0, boundaries.length),
  });
  const withReplicas = (replicas: SplitCommand["children"][number]["replicas"]): SplitCommand => ({
    ...threeWays,
    children: [{ id: 20, replicas }, two!],
  });
  it.each<[string, SplitCommand, ShardDescriptor?]>([
    ["the version differs", { ...threeWays, expected: { version: 2, confVersion: 5 } }],
    ["the conf version differs", { ...threeWays, expected: { version: 3, confVersion: 4 } }],
    ["the configuration is joint", threeWays, joint],
    ["a boundary is the shard's start", at("a", "m")],
    ["a boundary is the shard's end", at("h", "t")],
    ["a boundary is after the range", at("h", "z")],
    ["a boundary is before the range", at("A", "h")],
    ["boundaries descend", at("m", "h")],
    ["a boundary is repeated", at("h", "h")],
    ["a hash keyspace would be cut inside a slot", { ...at("hhh", "m"), partition: "hash" }],
    ["two children have the same id", { ...threeWays, children: [one!, { ...two!, id: 20 }] }],
    ["a child has the parent's id", { ...threeWays, children: [one!, { ...two!, id: 7 }] }],
    ["a replica has no child", withReplicas(one!.replicas.slice(1))],
    [
      "a child's replica has no parent replica",
      withReplicas(one!.replicas.map((r) => ({ ...r, parent: r.parent + 50 }))),
    ],
    [
      "two replicas of a child have the same id",
      withReplicas(one!.replicas.map((r) => ({ ...r, child: 201 }))),
    ],
  ])("%s", (_why, command, descriptor = testDescriptor) => {
    const replica = new ReplicaFixture(descriptor);
    const [result] = replica.apply(500, encodeSplit(command));
    expect(splitOf(result)).toMatchObject({ kind: "void", current: descriptor });
    expect(replica.machine.descriptor).toEqual(descriptor);
    expect(replica.machine.takeChildren()).toEqual([]);
  });
});

describe("keys that moved to a child", () => {
  const toChild = (part: Parameters<typeof testCommand>[0] = {}): KvCommand =>
    testCommand({ key: Buffer.from("k"), ...part });

  it("are rejected by the parent with both descriptors, even in the split's own entry", () => {
    const replica = new ReplicaFixture();
    const [, result] = replica.apply(500, encodeSplit(threeWays), encodeCommand(toChild()));
    const { current } = result!.result as Extract<WriteResult, { kind: "epoch_mismatch" }>;
    expect(current.map((shard) => shard.id)).toEqual([7, 20]);
  });

  it("have their session records in both child and parent (R22, R23)", () => {
    const replica = new ReplicaFixture();
    const first = replica.one(100, toChild());
    replica.apply(500, encodeSplit(threeWays));
    const child = openChild(replica, replica.machine.takeChildren()[0]!);
    for (const version of [3, 4]) {
      expect(replica.one(600, toChild({ version }))).toEqual(first);
      expect(applyTo(replica, child, 700, toChild({ version })).result).toEqual(first);
    }
  });

  it("never get `deadline` from the parent, which would contradict the child's records (R24)", () => {
    const replica = new ReplicaFixture();
    replica.apply(500, encodeSplit(threeWays));
    const child = openChild(replica, replica.machine.takeChildren()[0]!);
    const command = toChild({ version: 4, attempt: { deadlineMicros: 700 } });
    expect(applyTo(replica, child, 600, command).result).toEqual({ kind: "put", revision: 600 });
    expect(replica.one(800, command)).toMatchObject({ kind: "epoch_mismatch" });
  });

  it("stay rejected for a deadline that passed in the parent, because the clock continues (R23, R25)", () => {
    const replica = new ReplicaFixture();
    const command = toChild({ attempt: { deadlineMicros: 200 } });
    expect(replica.one(300, command)).toEqual({ kind: "deadline" });
    replica.apply(0, encodeSplit(threeWays));
    const child = openChild(replica, replica.machine.takeChildren()[0]!);
    expect(applyTo(replica, child, 0, { ...command, version: 4 }).result).toEqual({ kind: "deadline" });
  });

  it("keep their records when a router acknowledges writes to the parent (R23)", () => {
    const replica = new ReplicaFixture();
    const first = replica.one(100, toChild());
    replica.apply(500, encodeSplit(threeWays));
    const child = openChild(replica, replica.machine.takeChildren()[0]!);
    const next = { sequence: 9, lowestUnanswered: 9 };
    replica.one(600, testCommand({ version: 4, key: Buffer.from("b"), attempt: next }));
    expect(applyTo(replica, child, 700, toChild({ version: 4 })).result).toEqual(first);
    applyTo(replica, child, 800, toChild({ version: 4, attempt: next }));
    expect(applyTo(replica, child, 900, toChild({ version: 4 })).result).toEqual({ kind: "unknown" });
  });
});

it("the cost of a split does not grow with recent writes (R13)", () => {
  const rowsOf = (writes: number): number => {
    const replica = new ReplicaFixture();
    for (let sequence = 1; sequence <= writes; sequence++) {
      const key = Buffer.from(`k${sequence % 7}`);
      replica.one(sequence, testCommand({ key, attempt: { sequence, lowestUnanswered: sequence } }));
    }
    replica.apply(writes, encodeSplit(threeWays));
    const born = replica.machine.takeChildren().map((child) => openChild(replica, child));
    // Opening a child reads everything except the user rows.
    const read = born.flatMap((child) => ownedRanges(child.group, child.descriptor)).filter(isMeta);
    return read.flatMap((range) => [...allRows(replica.engine, range)]).length;
  };
  const isMeta = ({ family }: { family: string }): boolean => family === "meta";
  expect(rowsOf(3000)).toBe(rowsOf(1));
});

// Comparison with a shard that is never split

interface Step {
  readonly kind: "put" | "again" | "split" | "reload";
  readonly key: number;
  readonly pick: number;
  readonly create: boolean;
}

const keys = ["b", "b\0", "bb", "d", "h", "m\0", "m", "s"].map((key) => Buffer.from(key));
const step: fc.Arbitrary<Step> = fc.record({
  kind: fc.oneof(
    { weight: 6, arbitrary: fc.constant("put" as const) },
    { weight: 3, arbitrary: fc.constant("again" as const) },
    { weight: 2, arbitrary: fc.constant("split" as const) },
    { weight: 1, arbitrary: fc.constant("reload" as const) },
  ),
  key: fc.nat({ max: keys.length - 1 }),
  pick: fc.nat({ max: 1000 }),
  create: fc.boolean(),
});

/** All descendants of one shard, on one node. */
class Family {
  readonly replica = new ReplicaFixture(testDescriptor, openMemory(new MemoryDisk()));
  machines: ShardStateMachine[] = [this.replica.machine];
  #index = 100;

  holder(key: Uint8Array): ShardStateMachine {
    const holders = this.machines.filter(({ descriptor: d }) => inRange(key, d!.start, d!.end));
    expect(holders).toHaveLength(1);
    return holders[0]!;
  }

  apply(machine: ShardStateMachine, stampMicros: number, command: Uint8Array): CommandResult {
    const tx = new OverlayBatch(this.replica.engine);
    const data = encodeEntry({ stampMicros, commands: [command] });
    const [result] = machine.apply({ index: this.#index++, term: 1, kind: "normal", data }, tx);
    const children = machine.takeChildren();
    for (const child of children) child.rows(tx);
    machine.checkpoint(tx);
    this.replica.engine.write(tx.batch, { sync: false }, () => {});
    for (const child of children) this.machines.push(this.replica.open(child.group, child.replica!));
    return result!;
  }

  reload(): void {
    this.machines = this.machines.map(({ group, descriptor }) =>
      this.replica.open(group, descriptor!.replicas[0]!.replicaId),
    );
  }
}

function splitAt(shard: ShardDescriptor, key: Uint8Array, id: number): SplitCommand {
  return {
    expected: shard.epoch,
    partition: "range",
    boundaries: [key],
    children: [{ id, replicas: shard.replicas.map((r, i) => ({ parent: r.replicaId, child: id * 10 + i })) }],
  };
}

describe("shards that split repeatedly", () => {
  it("respond like an unsplit shard and tile at every step, across any reloads (R22, R23, R38)", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60, size: "max" }), (steps) => {
        const whole = new ReplicaFixture();
        const one = new Family();
        const other = new Family();
        const made: KvCommand[] = [];
        let stamp = 1000;
        let nextShard = 20;
        for (const now of steps) {
          stamp += 1000;
          const key = keys[now.key]!;
          if (now.kind === "reload") {
            other.reload();
            continue;
          }
          if (now.kind === "split") {
            const { descriptor } = one.holder(key);
            const command = splitAt(descriptor!, key, nextShard++);
            const problem = validateSplit(command, descriptor!);
            const results = [one, other].map((family) =>
              splitOf(family.apply(family.holder(key), stamp, encodeSplit(command))),
            );
            expect(results[0]).toEqual(results[1]);
            expect(results[0]?.kind).toBe(problem === undefined ? "split" : "void");
            continue;
          }
          const command =
            now.kind === "again"
              ? made[now.pick % Math.max(1, made.length)]
              : putOf(whole, key, made.length + 1, now.create);
          if (command === undefined) continue;
          if (now.kind === "put") made.push(command);
          const want = whole.one(stamp, command);
          for (const family of [one, other]) {
            const machine = family.holder(command.key);
            const { version } = machine.descriptor!.epoch;
            expect(family.apply(machine, stamp, encodeCommand({ ...command, version })).result).toEqual(want);
          }
        }
        const sorted = one.machines
          .map(({ descriptor }) => descriptor!)
          .sort((a, b) => Buffer.compare(a.start, b.start));
        const open = sorted.map((shard, i) => ({
          ...shard,
          start: i === 0 ? new Uint8Array(0) : shard.start,
          end: i === sorted.length - 1 ? new Uint8Array(0) : shard.end,
        }));
        expect(tiles(open)).toBe(true);
        for (const key of keys) {
          const row = (replica: ReplicaFixture) => replica.engine.get("data", dataKey(1, key));
          expect(revisionOfRow(row(one.replica))).toBe(revisionOfRow(row(whole)));
          if (row(whole) !== undefined)
            expect(decodeValueRow(row(one.replica)!)).toEqual(decodeValueRow(row(whole)!));
        }
        for (const machine of one.machines) {
          const same = other.machines.find(({ group }) => group === machine.group);
          expect(same?.stateHash()).toBe(machine.stateHash());
        }
      }),
      { numRuns: 80 },
    );
  });
});

function putOf(whole: ReplicaFixture, key: Uint8Array, sequence: number, create: boolean): KvCommand {
  const revision = revisionOfRow(whole.engine.get("data", dataKey(1, key)));
  return testCommand({
    key: Buffer.from(key),
    operation: {
      kind: "put",
      value: Buffer.from(`v${sequence}`),
      contentType: "",
      condition: create || revision === 0 ? { noneMatch: "any" } : { match: [revision] },
    },
    attempt: { sequence, lowestUnanswered: 1, deadlineMicros: 10 ** 12 },
  });
}
