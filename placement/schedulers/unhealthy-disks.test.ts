import { describe, expect, it } from "vitest";
import type { Ailment, NodeId } from "#proto";
import { newTask, taskBlocker } from "../checkers/jobs.ts";
import { planKeyspace } from "../checkers/keyspaces.ts";
import { checkRepair } from "../checkers/repair.ts";
import type { Model } from "../model/model.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import type { Command } from "../state/commands.ts";
import type { OperationRow } from "../state/records.ts";
import { modelOf, operationOf, type ShardSpec } from "../testing/model-fixture.ts";
import { balanceLeaders } from "./balance-leaders.ts";
import { balanceReplicas, evacuateFullDisks } from "./balance-replicas.ts";

interface Spec {
  readonly shards: readonly ShardSpec[];
  readonly ailments?: Readonly<Record<NodeId, Ailment>>;
  readonly operations?: readonly OperationRow[];
  readonly nodes?: number;
}

/** As the model has it: a sick node does not settle. */
function clusterOf({ shards, ailments = {}, operations = [], nodes = 5 }: Spec): Model {
  const model = modelOf(nodes, shards, { operations });
  for (const [id, node] of model.nodes) {
    const reported = {
      diskFreeBytes: 1e12,
      diskTotalBytes: 1e12,
      replicas: new Map(),
      ailment: ailments[id],
    };
    Object.assign(node, { reported, settled: ailments[id] === undefined });
  }
  return model;
}

const nodesTo = (commands: readonly Command[]): (NodeId | undefined)[] =>
  commands.flatMap((c) => (c.name === "operation.begin" ? [c.move?.to] : []));

const failed = (agoMs: number, parts: Partial<OperationRow>): OperationRow =>
  operationOf({ kind: "move_replica", state: "failed", finishedMicros: 1e12 - agoMs * 1_000, ...parts });

describe("a node with a sick disk (R39)", () => {
  const crowded = [1, 2, 3, 4].map((id) => ({ id, on: [1, 2, 3] }));

  it("gets no replicas that even out the load", () => {
    expect(new Set(nodesTo(balanceReplicas(clusterOf({ shards: crowded }))))).toContain(5);
    const ailments = { 5: "slow_disk" } as const;
    expect(new Set(nodesTo(balanceReplicas(clusterOf({ shards: crowded, ailments }))))).toEqual(new Set([4]));
  });

  it.each([
    { name: "not where another is well", ailments: { 3: "slow_disk", 4: "slow_disk" }, want: [5] },
    {
      name: "where no other is: a slow disk is better than none",
      ailments: { 3: "low_space", 4: "slow_disk", 5: "no_space" },
      want: [4],
    },
    { name: "never a full one", ailments: { 3: "low_space", 4: "low_space", 5: "no_space" }, want: [] },
  ] as const)("gets what a dead node had $name", ({ ailments, want }) => {
    expect(nodesTo(checkRepair(clusterOf({ shards: [{ id: 1, on: [1, 2, 9] }], ailments })))).toEqual(want);
  });

  it("gets no shards of a new keyspace while others suffice", () => {
    const born = (ailments: Spec["ailments"]): NodeId[] => {
      const model = clusterOf({ shards: [], ...(ailments === undefined ? {} : { ailments }) });
      const spec = {
        keyspace: "k",
        partition: "range",
        slots: 0,
        shards: 1,
        replicas: 3,
        reason: "",
      } as const;
      const command = planKeyspace(model, spec);
      if (typeof command === "string" || command.name !== "keyspace.create") throw new Error("not planned");
      return command.placements.flat().sort();
    };
    expect(born({ 1: "slow_disk", 2: "low_space" })).toEqual([3, 4, 5]);
    expect(born({ 1: "slow_disk", 2: "low_space", 3: "no_space" })).toHaveLength(3);
  });

  it("has moves to it wait until it is well", () => {
    const shards = [{ id: 1, on: [1, 2, 3] }];
    const task = { action: "move", shard: 1, from: 1, to: 4, bytes: 0, reason: "", ...newTask } as const;
    const wait = (model: Model): string | undefined => taskBlocker(model, task, new MoveLimiter(model));
    expect(wait(clusterOf({ shards }))).toBeUndefined();
    expect(wait(clusterOf({ shards, ailments: { 4: "no_space" } }))).toBe(
      "n4 has an unhealthy disk (no_space)",
    );
  });
});

describe("a disk with hardly any room left (R36, R39)", () => {
  const shards = [1, 2, 3].map((id) => ({ id, on: [1, 2, 3] }));
  const moved = (agoMs: number): OperationRow =>
    failed(agoMs, { state: "done", move: { from: 1, to: 4, bytes: 0 } });

  it.each([
    { name: "gives replicas away, one at a time", ailments: { 1: "low_space" }, operations: [], want: 1 },
    {
      name: "waits for the last one's room",
      ailments: { 1: "low_space" },
      operations: [moved(10_000)],
      want: 0,
    },
    {
      name: "gives the next one away then",
      ailments: { 1: "no_space" },
      operations: [moved(40_000)],
      want: 1,
    },
    { name: "that is merely slow keeps them", ailments: { 1: "slow_disk" }, operations: [], want: 0 },
  ] as const)("$name", ({ ailments, operations, want }) => {
    expect(evacuateFullDisks(clusterOf({ shards, ailments, operations }))).toHaveLength(want);
  });

  it("keeps them where nobody else could have them", () => {
    expect(evacuateFullDisks(clusterOf({ shards, ailments: { 1: "low_space" }, nodes: 3 }))).toEqual([]);
  });
});

describe("a node that something failed to go to rests (R39)", () => {
  it("replicas of other shards do not go there either", () => {
    const shards = [1, 2, 3, 4].map((id) => ({ id, on: [1, 2, 3] }));
    const to = (agoMs: number): Set<NodeId | undefined> => {
      const operations = [failed(agoMs, { group: 9, move: { from: 1, to: 5, bytes: 0 } })];
      return new Set(nodesTo(balanceReplicas(clusterOf({ shards, operations }))));
    };
    expect(to(10_000)).toEqual(new Set([4]));
    expect(to(70_000)).toContain(5);
  });

  it("leaders of other shards do not go there either", () => {
    const shards = [1, 2, 3, 4, 5, 6].map((id) => ({ id, on: [1, 2, 3] }));
    const to = (agoMs: number): Set<number> => {
      const steps = [{ kind: "transfer", to: 62 } as const];
      const operations = [failed(agoMs, { kind: "transfer_leader", group: 6, steps })];
      const commands = balanceLeaders(clusterOf({ shards, operations, nodes: 3 }));
      return new Set(
        commands.flatMap((c) => {
          const step = c.name === "operation.begin" ? c.steps[0] : undefined;
          return step?.kind === "transfer" ? [step.to % 10] : [];
        }),
      );
    };
    expect(to(10_000)).toEqual(new Set([3]));
    expect(to(70_000)).toEqual(new Set([2, 3]));
  });
});
