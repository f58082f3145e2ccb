import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { complete } from "../model/steps.ts";
import { Layout, type LayoutNode, type LayoutShard, type ReplicaMove } from "./layout.ts";
import { backgroundTolerance, balanceInSteps, evacuate, planSeparation } from "./replica-moves.ts";

const mib = 1024 * 1024;

function node(id: number, parts: Partial<LayoutNode> = {}): LayoutNode {
  const freeBytes = 1e12;
  return {
    id,

    weight: 1,
    labels: {},
    acceptsReplicas: true,

    freeBytes,
    ...parts,
  };
}

function shard(id: number, on: readonly number[], parts: Partial<LayoutShard> = {}): LayoutShard {
  return { id, on, leader: on[0] ?? 1, bytes: 0, movable: true, ...parts };
}

interface Cluster {
  readonly nodes: readonly LayoutNode[];
  readonly shards: readonly LayoutShard[];
}

/** Random clusters with weights, zones, sizes, nodes that accept no replicas, and pinned shards. */
const cluster: fc.Arbitrary<Cluster> = fc
  .record({
    count: fc.integer({ min: 1, max: 8 }),
    replicas: fc.constantFrom(1, 3, 5),
    zones: fc.integer({ min: 0, max: 4 }),
  })
  .chain(({ count, replicas, zones }) => {
    const ids = Array.from({ length: count }, (_, i) => i + 1);
    const size = Math.min(replicas, count % 2 === 0 ? Math.max(1, count - 1) : count);
    const nodes = fc.tuple(
      ...ids.map((id) =>
        fc
          .record({
            weight: fc.constantFrom(1, 1, 1, 2, 0.5),
            acceptsReplicas: fc.integer({ min: 0, max: 9 }).map((n) => n > 0),
            zone: fc.nat(Math.max(0, zones - 1)),
          })
          .map(({ weight, acceptsReplicas, zone }) =>
            node(id, {
              weight,
              acceptsReplicas,

              labels: zones === 0 ? {} : { zone: `z${zone}` },
            }),
          ),
      ),
    );
    const on = fc.shuffledSubarray(ids, { minLength: size, maxLength: size });
    const shards = fc
      .array(fc.record({ on, bytes: fc.constantFrom(0, 0, mib, 16 * mib, 200 * mib), isPinned: fc.nat(9) }), {
        maxLength: 40,
      })
      .map((rows) =>
        rows.map((row, i) => shard(i + 1, row.on, { bytes: row.bytes, movable: row.isPinned > 0 })),
      );
    return fc.record({ nodes: nodes as fc.Arbitrary<LayoutNode[]>, shards });
  });

/** Applies a plan and checks that each move was safe. */
function applyMoves({ nodes, shards }: Cluster, moves: readonly ReplicaMove[]): Cluster {
  const acceptsReplicas = new Set(nodes.filter((n) => n.acceptsReplicas).map((n) => n.id));
  const on = new Map(shards.map((s) => [s.id, [...s.on]]));
  for (const move of moves) {
    const held = on.get(move.shard) ?? [];
    expect(shards.find((s) => s.id === move.shard)?.movable).toBe(true);
    expect(held).toContain(move.from);
    expect(held).not.toContain(move.to);
    expect(acceptsReplicas.has(move.to)).toBe(true);
    on.set(
      move.shard,
      held.map((id) => (id === move.from ? move.to : id)),
    );
  }
  for (const held of on.values()) expect(new Set(held).size).toBe(held.length);
  return { nodes, shards: shards.map((s) => ({ ...s, on: on.get(s.id) ?? [] })) };
}

function conflicts({ nodes, shards }: Cluster): number[] {
  const layout = new Layout(nodes, shards);
  return shards.map((s) => layout.conflicts(s.on));
}

describe("plans over random clusters", () => {
  it.each([
    { name: "background, a few moves at a time", tolerance: backgroundTolerance, limit: 3 },
    { name: "all at once", tolerance: 0, limit: Number.POSITIVE_INFINITY },
  ])("converge and never add conflicts: $name", async ({ tolerance, limit }) => {
    await fc.assert(
      fc.property(cluster, (start) => {
        let now = start;
        let rounds = 0;
        for (; rounds < 500; rounds++) {
          const layout = new Layout(now.nodes, now.shards);
          const before = conflicts(now);
          const separations = planSeparation(layout, limit);
          const moves =
            separations.length > 0 ? separations : complete(balanceInSteps(layout, tolerance, limit));
          if (moves.length === 0) break;
          now = applyMoves(now, moves);
          for (const [i, after] of conflicts(now).entries()) {
            expect(after).toBeLessThanOrEqual(before[i] ?? 0);
          }
        }
        expect(rounds).toBeLessThan(500);
      }),
      { numRuns: 150 },
    );
  });

  it("evacuation empties the node or lists the stuck shards", async () => {
    await fc.assert(
      fc.property(cluster, fc.integer({ min: 1, max: 8 }), (start, gone) => {
        const nodes = start.nodes.map((n) => (n.id === gone ? { ...n, acceptsReplicas: false } : n));
        const { moves, stuck } = evacuate(new Layout(nodes, start.shards), new Set([gone]));
        const after = applyMoves({ nodes, shards: start.shards }, moves);
        const left = after.shards.filter((s) => s.on.includes(gone)).map((s) => s.id);
        expect(left).toEqual(stuck.map((s) => s.shard.id));
        for (const { shard: s } of stuck.filter((x) => x.shard.movable)) {
          const free = nodes.filter((n) => n.acceptsReplicas && !s.on.includes(n.id));
          expect(free).toEqual([]);
        }
      }),
      { numRuns: 150 },
    );
  });
});

const three = [node(1), node(2), node(3)];
const full = (count: number, bytes = 0): LayoutShard[] =>
  Array.from({ length: count }, (_, i) => shard(i + 1, [1, 2, 3], { bytes }));

describe("replica balance", () => {
  it.each([
    { name: "every replica on every node: nothing", nodes: three, shards: full(8), want: 0 },
    { name: "a fourth node takes its share", nodes: [...three, node(4)], shards: full(8), want: 6 },
    {
      name: "half the weight, half the share",
      nodes: [...three, node(4, { weight: 0.5 })],
      shards: full(14),
      want: 6,
    },
    {
      name: "a node that accepts no replicas gets none",
      nodes: [...three, node(4, { acceptsReplicas: false })],
      shards: full(8),
      want: 0,
    },
    {
      name: "a full disk gets nothing",
      nodes: [...three, node(4, { freeBytes: 10 })],
      shards: full(8, 100),
      want: 0,
    },
    { name: "no shards", nodes: three, shards: [], want: 0 },
  ])("$name", ({ nodes, shards, want }) => {
    const layout = new Layout(nodes, shards);
    expect(complete(balanceInSteps(layout, 0, 1_000))).toHaveLength(want);
    expect(complete(balanceInSteps(layout, 0, 1_000))).toEqual([]);
  });

  it("stays within a tenth from three nodes to five and back, without needless moves", () => {
    const shards = full(64, 16 * mib);
    const nodes = [...three, node(4), node(5)];
    const layout = new Layout(nodes, shards);
    const out = complete(balanceInSteps(layout, backgroundTolerance, 1_000));
    expect(layout.imbalance()).toBeLessThanOrEqual(0.1);
    // 192 replicas on five nodes: each of the two new nodes gets 38.
    expect(out.length).toBeLessThanOrEqual(78);
    const spreadOut = shards.map((s) => ({ ...s, on: layout.on(s.id) }));
    const less = nodes.map((n) => (n.id > 3 ? { ...n, acceptsReplicas: false } : n));
    const back = new Layout(less, spreadOut);
    const { stuck } = evacuate(back, new Set([4, 5]));
    expect(stuck).toEqual([]);
    expect(back.imbalance()).toBeLessThanOrEqual(0.1);
  });

  it("prefers to move followers", () => {
    const shards = [shard(1, [1], { leader: 1 }), shard(2, [1], { leader: 2 }), shard(3, [1], { leader: 1 })];
    const [move] = complete(balanceInSteps(new Layout([node(1), node(2)], shards), 0, 1));
    expect(move?.shard).toBe(2);
  });

  it("large shards count for more than small ones", () => {
    const shards = [1, 2, 3, 4].map((id) =>
      shard(id, [id === 1 ? 1 : 2], { bytes: id === 1 ? 300 * mib : mib }),
    );
    // The three small shards cost less than the large one, so no move helps.
    expect(complete(balanceInSteps(new Layout([node(1), node(2)], shards), 0, 10))).toEqual([]);
  });
});

describe("separating replicas that share a failure domain", () => {
  const zones = ["a", "a", "b", "c"];
  const nodes = zones.map((zone, i) => node(i + 1, { labels: { zone } }));

  it("moves one of two replicas in a zone to an unused zone", () => {
    expect(planSeparation(new Layout(nodes, [shard(1, [1, 2, 3])]), 10)).toEqual([
      { shard: 1, from: 1, to: 4, bytes: 0 },
    ]);
  });

  it("moves nothing if no node is better", () => {
    const two = nodes.slice(0, 3);
    expect(planSeparation(new Layout(two, [shard(1, [1, 2, 3])]), 10)).toEqual([]);
  });

  it("R60: does not leave a shared zone for a shared host", () => {
    const here = { zone: "a", host: "x" };
    const layout = new Layout(
      [
        node(1, { labels: here }),
        node(2, { labels: { zone: "b", host: "y" } }),
        node(3, { labels: { zone: "b", host: "z" } }),
        node(4, { labels: { zone: "c", host: "x" } }),
      ],
      [shard(1, [1, 2, 3])],
    );
    expect(planSeparation(layout, 10)).toEqual([]);
  });
});
