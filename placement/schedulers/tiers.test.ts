import { describe, expect, it } from "vitest";
import type { KeyspaceTier, NodeId } from "#proto";
import { tiersView } from "../admin/views/tier-views.ts";
import { planKeyspace } from "../checkers/keyspaces.ts";
import { checkPlacementVoters } from "../checkers/membership.ts";
import { checkMerges } from "../checkers/merges.ts";
import { checkRepair } from "../checkers/repair.ts";
import { checkReplicaCount } from "../checkers/replica-count.ts";
import type { Model } from "../model/model.ts";
import type { ReportedNode } from "../model/reports.ts";
import { complete } from "../model/steps.ts";
import { buildLayout } from "../planner/build-layout.ts";
import { withTier } from "../state/apply/tiers.ts";
import type { Command } from "../state/commands.ts";
import { modelOf, type ShardSpec } from "../testing/model-fixture.ts";
import { planRebalance } from "../testing/plan-rebalance.ts";
import { balanceLeaders } from "./balance-leaders.ts";
import { balanceReplicas } from "./balance-replicas.ts";
import { planDecommission, planScatter } from "./plans.ts";
import { moveToTiers } from "./tiers.ts";

interface Spec extends ShardSpec {
  readonly tier?: KeyspaceTier;
}
type Parts = NonNullable<Parameters<typeof modelOf>[2]> & {
  readonly down?: NodeId;
  readonly replicas?: number;
};

const keyspaceIds = { warm: 1, cold: 2, auto: 3 };
const reported = {
  diskFreeBytes: 1e12,
  diskTotalBytes: 2e12,
  replicas: new Map(),
} as unknown as ReportedNode;

/** Nodes 1 to `warm` are warm, and the next `cold` are cold. */
function tiered(warm: number, cold: number, specs: readonly Spec[], parts: Parts = {}): Model {
  const labels = (node: NodeId) => ({ ...parts.labels?.(node), ...(node > warm ? { tier: "cold" } : {}) });
  const model = modelOf(warm + cold, specs, { ...parts, labels });
  const defaultKeyspace = { shards: 1, replicas: 3, partition: "range" } as const;
  model.state.cluster = { id: "c", name: "test", createdMicros: 0, version: 5, defaultKeyspace, secret: "" };
  const shards = specs.map(({ id, tier = "warm" }) => {
    const shard = model.shards.get(id)!;
    const keyspace = withTier(
      { ...shard.keyspace!, id: keyspaceIds[tier], replicas: parts.replicas ?? 3 },
      tier,
    );
    const descriptor = {
      ...shard.descriptor,
      keyspace: keyspace.id,
      start: Uint8Array.of(id),
      end: Uint8Array.of(id + 1),
    };
    model.state.keyspaces.set(keyspace.id, keyspace);
    model.state.shards.set(id, { descriptor });
    return [id, { ...shard, keyspace, descriptor }] as const;
  });
  const nodes = [...model.nodes].map(([id, node]) => {
    const down = { liveness: "down", usable: false, settled: false } as const;
    return [id, id === parts.down ? { ...node, ...down } : { ...node, reported }] as const;
  });
  return { ...model, shards: new Map(shards), nodes: new Map(nodes) };
}

const many = (
  count: number,
  first: number,
  on: (i: number) => NodeId[],
  tier: KeyspaceTier = "warm",
): Spec[] => Array.from({ length: count }, (_, i) => ({ id: first + i, on: on(i), tier }));
const rotated = (nodes: readonly NodeId[]) => (i: number) =>
  [0, 1, 2].map((n) => nodes[(i + n) % nodes.length]!);
const movesOf = (commands: readonly Command[]) =>
  commands.flatMap((c) =>
    c.name === "operation.begin" && c.move ? [[c.group, c.move.from, c.move.to]] : [],
  );
const reasonsOf = (commands: readonly Command[]) => commands.map((c) => ("reason" in c ? c.reason : ""));

/** Applies the moves of a requested rebalance. */
function rebalanced(model: Model): NodeId[][] {
  const layout = buildLayout(model, { background: false });
  for (const step of planRebalance(model).steps) if (step.action === "move") layout.move(step);
  return [...model.shards.keys()].map((id) => [...layout.on(id)].sort((a, b) => a - b));
}

describe("moves between tiers", () => {
  it("start with a follower, obey max_concurrent_moves, and take returning shards first", () => {
    const specs = [...many(8, 1, () => [1, 2, 3], "cold"), { id: 9, on: [4, 5, 6] }];
    const commands = moveToTiers(tiered(3, 3, specs, { settings: { max_concurrent_moves: 1 } }));
    const moves = movesOf(commands);
    expect(moves[0]).toEqual([9, 5, 1]);
    expect(new Set(moves.flatMap(([, from, to]) => [from, to])).size).toBe(2 * moves.length);
    expect(reasonsOf(commands)[0]).toBe(
      "keyspace default has the tier warm: move a replica of shard 9 from n5 to warm node n1",
    );
  });

  it("wait for a requested rebalance while rebalance_enabled is off", () => {
    const model = tiered(3, 3, [{ id: 1, on: [1, 2, 3], tier: "cold" }], {
      settings: { rebalance_enabled: false },
    });
    expect(moveToTiers(model)).toEqual([]);
    expect(rebalanced(model)).toEqual([[4, 5, 6]]);
  });

  it.each([
    { warm: 3, cold: 0, tier: "cold", want: [1, 2, 3] },
    { warm: 3, cold: 2, tier: "cold", want: [1, 4, 5] },
    { warm: 0, cold: 3, tier: "warm", want: [1, 2, 3] },
    { warm: 2, cold: 1, tier: "warm", want: [1, 2, 3] },
  ] as const)(
    "keep every replica with $warm warm and $cold cold nodes, and say why (R65)",
    ({ warm, cold, tier, want }) => {
      const model = tiered(warm, cold, [{ id: 1, on: [1, 2, 3], tier }]);
      expect(rebalanced(model)).toEqual([want]);
      const nodes = tier === "cold" ? cold : warm;
      expect(planRebalance(model).blockers).toEqual([
        {
          reason: `1 shard keeps replicas outside its tier: the cluster has ${nodes} ${tier} nodes for 3 replicas`,
        },
      ]);
    },
  );

  it("never put more replicas into one zone, or two on one host (R60, R65)", () => {
    const shard = { id: 1, on: [1, 2, 3], tier: "cold" } as const;
    const oneColdZone = (node: NodeId) => ({ zone: node > 3 ? "z1" : `z${node}` });
    expect(rebalanced(tiered(3, 3, [shard], { labels: oneColdZone }))).toEqual([[2, 3, 4]]);
    const sharedHosts = tiered(3, 3, [shard], { labels: (node) => ({ host: `h${node % 3}` }) });
    const moves = planRebalance(sharedHosts).steps.filter(({ action }) => action === "move");
    expect(moves.map(({ from, to }) => to - from)).toEqual([3, 3, 3]);
  });

  it("keep a shard in one copyset of its new tier", () => {
    const placed = rebalanced(tiered(3, 6, many(8, 1, rotated([1, 2, 3]), "cold")));
    expect(placed.map(String).sort()).toEqual([...Array(4).fill("4,5,6"), ...Array(4).fill("7,8,9")]);
  });

  it("do not follow labels that predate tiers, and the status says so", () => {
    const model = tiered(3, 3, [...many(3, 1, rotated([1, 2, 3])), ...many(3, 4, rotated([4, 5, 6]))]);
    expect(tiersView(model).note).toBeUndefined();
    model.state.cluster = { ...model.state.cluster!, ignoresTierLabels: true };
    expect(planRebalance(model).steps).toEqual([]);
    expect(tiersView(model).note).toMatch(/no effect until a keyspace's tier is set/);
  });
});

describe("balance is judged within a tier", () => {
  const uneven = [...many(3, 1, rotated([1, 2, 3])), ...many(30, 4, rotated([4, 5, 6]), "cold")];

  it("so a full cold tier beside an empty warm tier is balanced", () => {
    const model = tiered(3, 3, uneven);
    expect([...complete(balanceReplicas(model)), ...complete(balanceLeaders(model))]).toEqual([]);
    expect(planRebalance(model)).toMatchObject({ steps: [], imbalance: { before: 0, after: 0 } });
    expect(planScatter(model, model.shards.get(4)!)).toEqual([]);
  });

  it("so a new cold node receives only cold replicas", () => {
    const moves = movesOf(complete(balanceReplicas(tiered(3, 4, uneven))));
    expect(moves.length).toBeGreaterThan(0);
    for (const [, from, to] of moves) expect([from! > 3, to]).toEqual([true, 7]);
  });

  it("and a shard with a warm replica is led from there", () => {
    const model = tiered(2, 1, many(3, 1, rotated([1, 2, 3])));
    expect(reasonsOf(complete(balanceLeaders(model)))).toEqual([
      "the leader is on cold node n3: transfer to warm node n1",
    ]);
  });
});

describe("replicas that must be placed prefer their tier, but use any node (R65)", () => {
  const cold = { id: 1, on: [4, 5, 6], tier: "cold" } as const;
  const busyCold = many(9, 2, () => [5, 6, 7], "cold");

  it("in a repair", () => {
    expect(movesOf(complete(checkRepair(tiered(3, 4, [cold, ...busyCold], { down: 4 }))))).toEqual([
      [1, 4, 7],
    ]);
    expect(movesOf(complete(checkRepair(tiered(3, 3, [cold], { down: 4 }))))).toEqual([[1, 4, 1]]);
    expect(movesOf(complete(checkRepair(tiered(3, 3, [{ id: 1, on: [1, 2, 3] }], { down: 3 }))))).toEqual([
      [1, 3, 4],
    ]);
  });

  it("in a decommission", () => {
    expect(planDecommission(tiered(3, 4, [cold, ...busyCold]), 4).steps).toMatchObject([{ to: 7 }]);
    expect(planDecommission(tiered(3, 3, [cold]), 4)).toMatchObject({ steps: [{ to: 1 }], blockers: [] });
  });

  it("when the replica count changes", () => {
    const [grow] = reasonsOf(complete(checkReplicaCount(tiered(3, 4, [cold], { replicas: 5 }))));
    expect(grow).toMatch(/add replicas on n7 and n1$/);
    const [shrink] = reasonsOf(complete(checkReplicaCount(tiered(3, 3, [{ ...cold, on: [1, 4, 5, 6, 3] }]))));
    expect(shrink).toMatch(/remove the replicas on n3 and n1$/);
  });

  it.each([
    { warm: 3, cold: 3, tier: "cold", want: 3 },
    { warm: 3, cold: 3, tier: "auto", want: 0 },
    { warm: 2, cold: 4, tier: "warm", want: 1 },
    { warm: 3, cold: 0, tier: "cold", want: 0 },
  ] as const)("in a new $tier keyspace on $warm warm and $cold cold nodes", ({ warm, cold, tier, want }) => {
    const spec = { keyspace: "k", partition: "range", shards: 4, slots: 0, replicas: 3, tier } as const;
    const { placements } = planKeyspace(tiered(warm, cold, []), spec) as Extract<
      Command,
      { name: "keyspace.create" }
    >;
    expect(placements.map((on) => on.filter((node) => node > warm).length)).toEqual([want, want, want, want]);
  });
});

it("placement's voters move to warm nodes, unless that would cost a zone (R65)", () => {
  const voters = [4, 5, 1];
  expect(reasonsOf(checkPlacementVoters(tiered(3, 3, [], { voters })))).toEqual([
    "placement has 3 voters and should have 3: n1, n2, n3",
  ]);
  const labels = (node: NodeId) => ({ zone: node <= 3 ? "a" : `z${node}` });
  expect(checkPlacementVoters(tiered(3, 3, [], { voters, labels }))).toEqual([]);
});

it("shards of different tiers are not merged automatically", () => {
  const model = tiered(
    1,
    1,
    many(3, 1, () => [1], "auto"),
    { settings: { merge_enabled: true } },
  );
  expect(checkMerges(model)).toHaveLength(1);
  model.state.shards.set(2, { ...model.state.shards.get(2)!, cold: true });
  expect(checkMerges(model)).toEqual([]);
});
