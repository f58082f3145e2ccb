import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { spreadShards } from "./initial-placement.ts";
import { type Leadership, leaderMoves } from "./leader-moves.ts";

function counts(values: readonly number[]): Map<number, number> {
  const found = new Map<number, number>();
  for (const value of values) found.set(value, (found.get(value) ?? 0) + 1);
  return found;
}

function spreadOf(nodes: readonly number[], values: readonly number[]): number {
  const found = counts(values);
  const each = nodes.map((node) => found.get(node) ?? 0);
  return Math.max(...each) - Math.min(...each);
}

describe("initial placement", () => {
  it("uses distinct nodes, and balances replica and leader counts to within one", async () => {
    await fc.assert(
      fc.property(
        fc.integer({ min: 1, max: 9 }),
        fc.integer({ min: 1, max: 60 }),
        fc.constantFrom(1, 3, 5),
        (nodes, shards, replicas) => {
          const sites = Array.from({ length: nodes }, (_, i) => ({ id: i + 1, labels: {}, replicas: 0 }));
          const placed = spreadShards(sites, shards, replicas);
          if (nodes < replicas) {
            expect(placed).toBeUndefined();
            return;
          }
          const ids = sites.map((site) => site.id);
          expect(placed).toHaveLength(shards);
          for (const on of placed ?? []) expect(new Set(on).size).toBe(replicas);
          expect(spreadOf(ids, (placed ?? []).flat())).toBeLessThanOrEqual(1);
          expect(
            spreadOf(
              ids,
              (placed ?? []).map((on) => on[0] ?? 0),
            ),
          ).toBeLessThanOrEqual(1);
        },
      ),
    );
  });

  it("fills the nodes with the fewest replicas first", () => {
    const sites = [
      { id: 1, labels: {}, replicas: 10 },
      { id: 2, labels: {}, replicas: 0 },
      { id: 3, labels: {}, replicas: 0 },
    ];
    expect(counts((spreadShards(sites, 4, 1) ?? []).flat())).toEqual(
      new Map([
        [2, 2],
        [3, 2],
      ]),
    );
  });

  it("keeps a shard's replicas in different zones if there are enough", () => {
    const zones = ["a", "a", "b", "b", "c", "c"];
    const sites = zones.map((zone, i) => ({ id: i + 1, labels: { zone }, replicas: 0 }));
    for (const on of spreadShards(sites, 12, 3) ?? []) {
      expect(new Set(on.map((id) => zones[id - 1])).size).toBe(3);
    }
  });
});

/** Random groups, each on `replicas` of the nodes and led by one of them. */
const cluster = fc
  .record({ nodes: fc.integer({ min: 1, max: 7 }), replicas: fc.constantFrom(1, 3, 5) })
  .chain(({ nodes, replicas }) => {
    const ids = Array.from({ length: nodes }, (_, i) => i + 1);
    const members = fc.shuffledSubarray(ids, {
      minLength: Math.min(replicas, nodes),
      maxLength: Math.min(replicas, nodes),
    });
    return fc.array(members, { maxLength: 40 }).map((groups) => ({
      ids,
      leaderships: groups.map(
        (on, group): Leadership => ({ group, leader: on[0] ?? 0, candidates: on.slice(1) }),
      ),
    }));
  });

function after(leaderships: readonly Leadership[], moves: ReturnType<typeof leaderMoves>): Leadership[] {
  const to = new Map(moves.map((move) => [move.group, move.to]));
  return leaderships.map((leadership) => {
    const leader = to.get(leadership.group) ?? leadership.leader;
    const all = [leadership.leader, ...leadership.candidates];
    return { ...leadership, leader, candidates: all.filter((node) => node !== leader) };
  });
}

describe("moving leaders", () => {
  it("converges, and transfers only to candidates", async () => {
    await fc.assert(
      fc.property(cluster, ({ ids, leaderships }) => {
        const moves = leaderMoves(ids, leaderships, Number.POSITIVE_INFINITY);
        for (const { group, from, to } of moves) {
          const leadership = leaderships.find((s) => s.group === group);
          expect(leadership?.leader).toBe(from);
          expect(leadership?.candidates).toContain(to);
        }
        expect(leaderMoves(ids, after(leaderships, moves), Number.POSITIVE_INFINITY)).toEqual([]);
      }),
    );
  });

  it("balances to within one if every group is on every node", async () => {
    await fc.assert(
      fc.property(fc.integer({ min: 2, max: 6 }), fc.array(fc.nat()), (nodes, leaders) => {
        const ids = Array.from({ length: nodes }, (_, i) => i + 1);
        const leaderships = leaders.map((n, group): Leadership => {
          const leader = (n % nodes) + 1;
          return { group, leader, candidates: ids.filter((id) => id !== leader) };
        });
        const moved = after(leaderships, leaderMoves(ids, leaderships, Number.POSITIVE_INFINITY));
        expect(
          spreadOf(
            ids,
            moved.map((leadership) => leadership.leader),
          ),
        ).toBeLessThanOrEqual(1);
      }),
    );
  });

  it.each([
    { name: "balanced: no transfer", leaders: [1, 2, 3], want: 0 },
    { name: "a difference of one: no transfer", leaders: [1, 1, 2, 3], want: 0 },
    { name: "a difference of two: one transfer", leaders: [1, 1, 1, 2], want: 1 },
    { name: "all on one node", leaders: [1, 1, 1, 1, 1, 1], want: 4 },
  ])("$name", ({ leaders, want }) => {
    const ids = [1, 2, 3];
    const leaderships = leaders.map((leader, group) => ({
      group,
      leader,
      candidates: ids.filter((id) => id !== leader),
    }));
    expect(leaderMoves(ids, leaderships, 100)).toHaveLength(want);
  });

  it("chains transfers through a third node if no direct transfer exists", () => {
    const leaderships = [
      { group: 1, leader: 1, candidates: [2] },
      { group: 2, leader: 1, candidates: [2] },
      { group: 3, leader: 2, candidates: [3] },
    ];
    expect(leaderMoves([1, 2, 3], leaderships, 10).map(({ group, to }) => [group, to])).toEqual([
      [1, 2],
      [3, 3],
    ]);
  });

  it("respects the limit and never targets an excluded node", () => {
    const leaderships = Array.from({ length: 9 }, (_, group) => ({ group, leader: 1, candidates: [2, 3] }));
    expect(leaderMoves([1, 2, 3], leaderships, 2)).toHaveLength(2);
    expect(leaderMoves([1, 2], leaderships, 100).every((move) => move.to === 2)).toBe(true);
  });
});
