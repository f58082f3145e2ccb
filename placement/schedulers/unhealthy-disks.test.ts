import { describe, expect, it } from "vitest";
import type { DiskCondition, NodeId } from "#proto";
import { newTask, taskBlocker } from "../checkers/jobs.ts";
import { planKeyspace } from "../checkers/keyspaces.ts";
import { checkRepair } from "../checkers/repair.ts";
import type { Model } from "../model/model.ts";
import { complete } from "../model/steps.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import type { Command } from "../state/commands.ts";
import type { OperationRow } from "../state/records.ts";
import { modelOf, operationOf, type ShardSpec } from "../testing/model-fixture.ts";
import { balanceLeaders } from "./balance-leaders.ts";
import { balanceReplicas, evacuateFullDisks } from "./balance-replicas.ts";

interface Spec {
  readonly shards: readonly ShardSpec[];
  readonly ailments?: Readonly<Record<NodeId, DiskCondition>>;
  readonly operations?: readonly OperationRow[];
  readonly nodes?: number;
}

/** As in the real model, a node with an unhealthy disk is not settled. */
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

describe("a node with an unhealthy disk (R39)", () => {
  const crowded = [1, 2, 3, 4].map((id) => ({ id, on: [1, 2, 3] }));

  it("receives no replicas from the balancer", () => {
    expect(new Set(nodesTo(complete(balanceReplicas(clusterOf({ shards: crowded })))))).toContain(5);
    const ailments = { 5: "slow_disk" } as const;
    expect(new Set(nodesTo(complete(balanceReplicas(clusterOf({ shards: crowded, ailments })))))).toEqual(
      new Set([4]),
    );
  });

  it.each([
    { name: "not if a healthy node exists", ailments: { 3: "slow_disk", 4: "slow_disk" }, want: [5] },
    {
      name: "a slow disk as a last resort",
      ailments: { 3: "low_space", 4: "slow_disk", 5: "no_space" },
      want: [4],
    },
    { name: "never a full disk", ailments: { 3: "low_space", 4: "low_space", 5: "no_space" }, want: [] },
  ] as const)("as a repair target: $name", ({ ailments, want }) => {
    expect(
      nodesTo(complete(checkRepair(clusterOf({ shards: [{ id: 1, on: [1, 2, 9] }], ailments })))),
    ).toEqual(want);
  });

  it("receives no shards of a new keyspace if other nodes suffice", () => {
    const chosenNodes = (ailments: Spec["ailments"]): NodeId[] => {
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
    expect(chosenNodes({ 1: "slow_disk", 2: "low_space" })).toEqual([3, 4, 5]);
    expect(chosenNodes({ 1: "slow_disk", 2: "low_space", 3: "no_space" })).toHaveLength(3);
  });

  it("delays moves to it until it recovers", () => {
    const shards = [{ id: 1, on: [1, 2, 3] }];
    const task = { action: "move", shard: 1, from: 1, to: 4, bytes: 0, reason: "", ...newTask } as const;
    const wait = (model: Model): string | undefined => taskBlocker(model, task, new MoveLimiter(model));
    expect(wait(clusterOf({ shards }))).toBeUndefined();
    expect(wait(clusterOf({ shards, ailments: { 4: "no_space" } }))).toBe(
      "n4 has an unhealthy disk (no_space)",
    );
  });
});

describe("a nearly full disk (R36, R39)", () => {
  const shards = [1, 2, 3].map((id) => ({ id, on: [1, 2, 3] }));
  const moved = (agoMs: number): OperationRow =>
    failed(agoMs, { state: "done", move: { from: 1, to: 4, bytes: 0 } });

  it.each([
    { name: "is evacuated one replica at a time", ailments: { 1: "low_space" }, operations: [], want: 1 },
    {
      name: "waits for the last move to free its space",
      ailments: { 1: "low_space" },
      operations: [moved(10_000)],
      want: 0,
    },
    {
      name: "moves the next replica after the cool-down",
      ailments: { 1: "no_space" },
      operations: [moved(40_000)],
      want: 1,
    },
    { name: "is not confused with a slow disk", ailments: { 1: "slow_disk" }, operations: [], want: 0 },
  ] as const)("$name", ({ ailments, operations, want }) => {
    expect(evacuateFullDisks(clusterOf({ shards, ailments, operations }))).toHaveLength(want);
  });

  it.each([
    { name: "receives no replica close to its margin", diskMarginBytes: 10e9, want: [] },
    { name: "receives one if its release reports no margin", diskMarginBytes: undefined, want: [3] },
  ])("$name", ({ diskMarginBytes, want }) => {
    const model = clusterOf({ shards: [{ id: 1, on: [1, 2, 9] }], nodes: 3 });
    Object.assign(model.nodes.get(3)?.reported ?? {}, { diskFreeBytes: 25e9, diskMarginBytes });
    expect(nodesTo(complete(checkRepair(model)))).toEqual(want);
  });

  it("keeps its replicas if no other node can take them", () => {
    expect(evacuateFullDisks(clusterOf({ shards, ailments: { 1: "low_space" }, nodes: 3 }))).toEqual([]);
  });
});

describe("the target of a failed operation cools down (R39)", () => {
  it("it receives no replicas of other shards", () => {
    const shards = [1, 2, 3, 4].map((id) => ({ id, on: [1, 2, 3] }));
    const to = (agoMs: number): Set<NodeId | undefined> => {
      const operations = [failed(agoMs, { group: 9, move: { from: 1, to: 5, bytes: 0 } })];
      return new Set(nodesTo(complete(balanceReplicas(clusterOf({ shards, operations })))));
    };
    expect(to(10_000)).toEqual(new Set([4]));
    expect(to(70_000)).toContain(5);
  });

  it("it receives no leaders of other shards", () => {
    const shards = [1, 2, 3, 4, 5, 6].map((id) => ({ id, on: [1, 2, 3] }));
    const to = (agoMs: number): Set<number> => {
      const steps = [{ kind: "transfer", to: 62 } as const];
      const operations = [failed(agoMs, { kind: "transfer_leader", group: 6, steps })];
      const commands = complete(balanceLeaders(clusterOf({ shards, operations, nodes: 3 })));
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
