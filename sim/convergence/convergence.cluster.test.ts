// @module-tag slow
import { describe, expect, it } from "vitest";
import { neededBytes } from "./checks/moved-bytes.ts";
import { remainingWork } from "./checks/rest.ts";
import { ModelledCluster } from "./model/cluster.ts";
import { type ConvergencePlan, calmPlan, planConvergence } from "./plan.ts";
import { describeDivergence, runConvergence } from "./run.ts";

function expectConvergence(plan: ConvergencePlan): ReturnType<typeof runConvergence> {
  const result = runConvergence(plan);
  expect(result.violation, describeDivergence(result, "--convergence")).toBeUndefined();
  return result;
}

describe("placement converges", () => {
  it.each([
    { seed: 79, subject: "a repair whose leaders change while balancing resumes" },
    { seed: 108, subject: "a decommission that changes the shares of small disks" },
    { seed: 113, subject: "balancing beside the relief of a full disk" },
    { seed: 143, subject: "the relief of a full disk that has a single target" },
    { seed: 747069512, subject: "a separation of zones with two possible sources" },
    { seed: 830384071, subject: "a join that adds a zone" },
    { seed: 507132060, subject: "a small imbalance that only a return would correct" },
    { seed: 11304675, subject: "copies that would fill a disk only together" },
    { seed: 377915291, subject: "a change of the replica count that must be retried" },
    { seed: 589627018, subject: "a decommission whose shards split while other tasks are blocked" },
    { seed: 57253472, subject: "a planned transfer that starts after balancing has moved the leader" },
    { seed: 546814220, subject: "load that passes through a node on its way to a new one" },
    { seed: 887004888, subject: "a decommission whose bytes must pass through two nodes" },
    { seed: 585586451, subject: "balancing beside shards whose size no leader reports" },
    { seed: 213190376, subject: "a decommission whose only target returns" },
    { seed: 714248768, subject: "two planned moves of one shard, of which only the second can start" },
    { seed: 794601388, subject: "a single spare node for a dead and a leaving voter of placement" },
  ])("in $subject", ({ seed }) => {
    expectConvergence(planConvergence(seed));
  });

  it("with the same events in a replay", () => {
    expect(runConvergence(planConvergence(6)).events).toEqual(runConvergence(planConvergence(6)).events);
  });

  it("after one node joins three copysets, with no copy between the old nodes", () => {
    const cluster = new ModelledCluster({ nodes: 9, shards: 30 });
    const targets: number[] = [];
    cluster.listeners.push((change) => change.kind === "added" && targets.push(change.node));
    cluster.join();
    cluster.run(40_000);
    expect(targets).toEqual(Array(9).fill(10));
  });

  it("from unequal shards, without moving a replica back and forth", () => {
    const shardBytes = { min: 2 ** 20, max: 200 * 2 ** 20 };
    const { operations } = expectConvergence({
      ...calmPlan(20),
      nodes: 7,
      shards: 32,
      nodesPerHost: 1,
      disks: [1.5, 3, 6],
      shardBytes,
    });
    expect(operations).toBeGreaterThan(0);
  });
});

it("R39: a leader that must leave passes over a full disk, although the other voter is leaving too", () => {
  const cluster = new ModelledCluster({
    nodes: 5,
    shards: [[1, 2, 3]],
    settings: { rebalance_enabled: false },
  });
  cluster.node(2).foreignBytes = cluster.node(2).freeBytes;
  cluster.run(1_000);
  for (const name of ["n1", "n3"]) cluster.admin("nodes.decommission", { name });
  cluster.run(10_000);
  expect(cluster.group(1).on.sort()).toEqual([2, 4, 5]);
});

it("R10: a leader without a successor names that blocker, and leaves after a dead voter is replaced", () => {
  const settings = { rebalance_enabled: false, down_after_ms: 10_000 };
  const cluster = new ModelledCluster({ nodes: 5, shards: [[1, 2, 3]], settings });
  cluster.admin("nodes.drain", { name: "n2" });
  cluster.node(3).kill();
  cluster.run(5_000);
  cluster.admin("nodes.decommission", { name: "n1" });
  cluster.run(1_000);
  expect(cluster.admin("operations.get", { id: `${cluster.log.jobs[0]!.id}` })).toMatchObject({
    body: { blocked_by: expect.stringContaining("no other voter of shard 1 can lead") },
  });
  cluster.until("the decommission ends", () => cluster.log.jobs.length === 0);
  for (const group of [0, 1]) expect(cluster.group(group).on.sort()).toEqual([2, 4, 5]);
});

it("placement adds no learner on a disk without space, and replaces its dead voter once there is some", () => {
  const cluster = new ModelledCluster({ nodes: 4, shards: 1, settings: { down_after_ms: 2_000 } });
  cluster.node(4).foreignBytes = cluster.node(4).freeBytes;
  cluster.node(3).kill();
  cluster.run(5_000);
  expect(cluster.log.state.operations.size).toBe(0);
  cluster.node(4).foreignBytes = 0;
  cluster.run(3_000);
  expect(cluster.group(0).on).toEqual([1, 2, 4]);
});

describe("the checks", () => {
  it("count a byte twice only if zones forbid its direct move", () => {
    const before = [
      [1, 2, 3],
      [2, 3, 4],
    ].map((on, id) => ({ id, on, bytes: 10 }));
    const after = [
      [4, 2, 3],
      [2, 3, 5],
    ].map((on, id) => ({ id, on, bytes: 10 }));
    const neededIn = (zones: string): number => {
      const nodes = [...zones].map((zone) => ({ labels: { zone } }));
      return neededBytes(new ModelledCluster({ nodes, shards: 1 }), before, after);
    };
    expect(["abcaa", "abcab"].map(neededIn)).toEqual([10, 20]);
  });

  it("do not accept an empty node as a state of rest", () => {
    const cluster = new ModelledCluster({ nodes: 3, shards: 6 });
    expect([...remainingWork(cluster)]).toEqual([]);
    cluster.join();
    expect([...remainingWork(cluster)]).toContain("n1 has 6 replicas, and n4 with 0 can take shard 1");
  });
});
