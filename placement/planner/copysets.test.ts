import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { seededRandom } from "#runtime";
import { complete } from "../model/steps.ts";
import { Peers } from "./copysets.ts";
import { spreadShards } from "./initial-placement.ts";
import { Layout, type LayoutNode } from "./layout.ts";
import { regroupInSteps } from "./regroup.ts";
import { backgroundTolerance, balanceInSteps, evacuate } from "./replica-moves.ts";

type Labels = (id: number) => Record<string, string>;
type Placements = readonly (readonly number[])[];
const unlimited = Number.POSITIVE_INFINITY;
const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);

function nodesOf(count: number, labels: Labels = () => ({})): LayoutNode[] {
  return range(count).map((id) => ({
    id,
    labels: labels(id),
    weight: 1,
    acceptsReplicas: true,
    freeBytes: 1e12,
  }));
}

function layoutOf(nodes: readonly LayoutNode[], placements: Placements): Layout {
  return new Layout(
    nodes,
    placements.map((on, at) => ({ id: at + 1, on, bytes: 0, movable: true })),
  );
}

function spread(nodes: readonly LayoutNode[], shards: number, replicas = 3): number[][] {
  const sites = nodes.map((node) => ({ ...node, replicas: 0 }));
  return spreadShards(sites, shards, replicas, { distinctHosts: true }) ?? [];
}

const placementsOf = (layout: Layout): Placements => [...layout.shards.keys()].map((id) => layout.on(id));

function peersMax(placements: Placements): number {
  const peersOf = (node: number): number =>
    new Set(placements.filter((on) => on.includes(node)).flat()).size - 1;
  return Math.max(...[...new Set(placements.flat())].map(peersOf));
}

function difference(nodes: readonly LayoutNode[], held: readonly (number | undefined)[]): number {
  const counts = nodes.map(({ id }) => held.filter((node) => node === id).length);
  return Math.max(...counts) - Math.min(...counts);
}

function scattered(nodes: number, shards: number): Placements {
  const random = seededRandom("scattered");
  return range(shards).map(() => {
    const on = new Set<number>();
    while (on.size < 3) on.add(1 + random.below(nodes));
    return [...on];
  });
}

describe("new shards", () => {
  it("give a node fewer than twice as many peers as replicas, with replicas and leaders within one", async () => {
    const sizes = [
      fc.integer({ min: 5, max: 50 }),
      fc.integer({ min: 1, max: 150 }),
      fc.constantFrom(3, 5),
    ] as const;
    await fc.assert(
      fc.property(...sizes, (count, shards, replicas) => {
        const nodes = nodesOf(count);
        const placed = spread(nodes, shards, replicas);
        expect(peersMax(placed)).toBeLessThanOrEqual(replicas - 1 + (count % replicas));
        expect(difference(nodes, placed.flat())).toBeLessThanOrEqual(1);
        expect(
          difference(
            nodes,
            placed.map(([leader]) => leader),
          ),
        ).toBeLessThanOrEqual(1);
      }),
      { numRuns: 40 },
    );
  });

  it.each([
    { name: "three zones", label: "zone", count: 12, of: (id: number) => Math.ceil(id / 4) },
    { name: "four hosts", label: "host", count: 12, of: (id: number) => Math.ceil(id / 3) },
    { name: "five hosts", label: "host", count: 30, of: (id: number) => id % 5 },
  ])("form copysets of three across $name", ({ label, count, of }) => {
    const nodes = nodesOf(count, (id) => ({ [label]: String(of(id)) }));
    const placed = spread(nodes, 5 * count);
    for (const on of placed) expect(new Set(on.map(of)).size).toBe(3);
    expect(peersMax(placed)).toBe(2);
    expect(difference(nodes, placed.flat())).toBe(0);
  });

  it("put zones before copysets", () => {
    const zone = (id: number): string => String(Math.min(id, 3));
    for (const on of spread(
      nodesOf(9, (id) => ({ zone: zone(id) })),
      20,
    ))
      expect(new Set(on.map(zone)).size).toBe(3);
  });

  it("use the copysets of the existing shards", () => {
    const existing = [
      [1, 4, 5],
      [2, 3, 6],
    ];
    const sites = nodesOf(6).map((node) => ({ ...node, replicas: 1 }));
    const placed = spreadShards(sites, 10, 3, { existing }) ?? [];
    expect(new Set(placed.map((on) => [...on].sort().join()))).toEqual(new Set(["1,4,5", "2,3,6"]));
  });
});

describe("regrouping", () => {
  it("turns a scattered layout into copysets, once", () => {
    const nodes = nodesOf(12);
    const layout = layoutOf(nodes, scattered(12, 60));
    expect(layout.peers().pairs).toBeGreaterThan(50);
    expect(complete(regroupInSteps(layout)).length).toBeLessThan(90);
    expect(peersMax(placementsOf(layout))).toBe(2);
    expect(layout.imbalance()).toBe(0);
    expect(complete(regroupInSteps(layoutOf(nodes, placementsOf(layout))))).toEqual([]);
  });

  it("moves no more than balancing would when the cluster doubles", () => {
    const layout = layoutOf(nodesOf(12), spread(nodesOf(6), 40));
    const moves = complete(regroupInSteps(layout));
    expect(moves).toHaveLength(60);
    expect(peersMax(placementsOf(layout))).toBe(2);
  });

  it("adds each node of a new host to a different copyset", () => {
    const nodes = nodesOf(16, (id) => ({ host: `h${Math.ceil(id / 4)}` }));
    const layout = layoutOf(nodes, spread(nodes.slice(0, 12), 64));
    expect(complete(regroupInSteps(layout))).toHaveLength(48);
    expect(peersMax(placementsOf(layout))).toBe(3);
    expect(layout.imbalance()).toBe(0);
  });

  it("keeps the pairs of peers linear while nodes join one by one", () => {
    let placed: Placements = spread(nodesOf(3), 120);
    for (let count = 4; count <= 24; count++) {
      const layout = layoutOf(nodesOf(count), placed);
      const moves = complete(regroupInSteps(layout));
      expect(moves.length, `${count} nodes`).toBeLessThanOrEqual((4 * 360) / count);
      complete(balanceInSteps(layout, 0, unlimited));
      placed = placementsOf(layout);
      expect(difference(nodesOf(count), placed.flat())).toBeLessThanOrEqual(1);
      expect(new Peers(placed).pairs, `${count} nodes`).toBeLessThanOrEqual(2.5 * count);
    }
  });

  it("R60: no step of any plan puts two replicas on one host", async () => {
    const hosts = fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 3, maxLength: 6 });
    await fc.assert(
      fc.property(hosts, fc.nat(6), fc.nat(), (sizes, joining, pick) => {
        const hostOf = sizes.flatMap((size, host) => range(size).map(() => host));
        const old = hostOf.length;
        hostOf.push(...range(joining).map((at) => (pick + at * at) % 7));
        const nodes = nodesOf(hostOf.length, (id) => ({ host: `h${hostOf[id - 1]}` }));
        const placed = spread(nodes.slice(0, old), 24);
        const layout = layoutOf(nodes, placed);
        const moves = [
          ...complete(regroupInSteps(layout)),
          ...complete(balanceInSteps(layout, 0, unlimited)),
          ...evacuate(layout, new Set([1 + (pick % old)])).moves,
        ];
        const replay = layoutOf(nodes, placed);
        for (const on of placed) expect(replay.conflicts(on)).toBe(0);
        for (const move of moves) expect(replay.conflicts(replay.on(replay.move(move).shard))).toBe(0);
      }),
      { numRuns: 40 },
    );
  });
});

describe("background balancing", () => {
  it("moves whole shards out of a copyset whose shards have split", () => {
    const placed = [...spread(nodesOf(9), 30), ...range(9).map(() => [1, 2, 3])];
    const layout = layoutOf(nodesOf(9), placed);
    expect(complete(balanceInSteps(layout, backgroundTolerance, unlimited))).toHaveLength(18);
    expect(peersMax(placementsOf(layout))).toBe(2);
  });

  it("leaves a balanced layout alone even if it is scattered", () => {
    const placed = range(24).map((at) => [0, 1, 3].map((step) => 1 + ((at + step) % 12)));
    expect(complete(balanceInSteps(layoutOf(nodesOf(12), placed), 0, unlimited))).toEqual([]);
  });
});
