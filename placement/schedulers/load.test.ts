import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { checkMerges } from "../checkers/merges.ts";
import { checkSplits } from "../checkers/splits.ts";
import type { Command } from "../state/commands.ts";
import { modelOf, operationOf, type ShardSpec } from "../testing/model-fixture.ts";
import { balanceHotShards } from "./hot-shards.ts";

const three = (id: number, leader: number, rate = 0): ShardSpec => {
  const on = [leader, ...[1, 2, 3].filter((node) => node !== leader)];
  return { id, on, rate };
};

function transfers(commands: readonly Command[]): [number, number][] {
  return commands.flatMap((c): [number, number][] => {
    const step = c.name === "operation.begin" ? c.steps[0] : undefined;
    return c.name === "operation.begin" && step?.kind === "transfer" ? [[c.group, step.to % 10]] : [];
  });
}

describe("hot shards", () => {
  it.each([
    { name: "all quiet: nothing", shards: [three(1, 1), three(2, 2), three(3, 3)], want: [] },
    {
      name: "a single busy shard: no transfer helps",
      shards: [three(1, 1, 5_000), three(2, 2), three(3, 3)],
      want: [],
    },
    {
      name: "two busy shards on a node: one swaps with a quiet shard",
      shards: [three(1, 1, 3_000), three(2, 1, 2_000), three(3, 2), three(4, 2), three(5, 3), three(6, 3)],
      want: [
        [1, 3],
        [5, 1],
      ],
    },
    {
      name: "a small excess is ignored",
      shards: [three(1, 1, 400), three(2, 1, 400), three(3, 2, 700), three(4, 3, 700)],
      want: [],
    },
  ])("$name", ({ shards, want }) => {
    expect(transfers(balanceHotShards(modelOf(3, shards)))).toEqual(want);
  });

  const busy = [three(1, 1, 3_000), three(2, 1, 2_000), three(3, 2), three(4, 2), three(5, 3), three(6, 3)];

  it("a leader that has just moved stays", () => {
    const operations = [operationOf({ kind: "transfer_leader", state: "done", finishedMicros: 1e12 - 30e6 })];
    expect(transfers(balanceHotShards(modelOf(3, busy, { operations })))[0]).toEqual([2, 3]);
  });

  it("a shard's load includes what its previous leader still reports", () => {
    const model = modelOf(3, busy);
    const replicas = new Map([[5, { load: { version: 1, writesPerSecond: 6_000 } }]]);
    Object.assign(model.nodes.get(2)!, { reported: { replicas } });
    expect(balanceHotShards(model)).toEqual([]);
  });

  it("converges under random loads and keeps leader counts balanced", () => {
    const spec = fc.record({ rate: fc.constantFrom(0, 10, 500, 2_000, 9_000) });
    fc.assert(
      fc.property(fc.array(spec, { maxLength: 18 }), (specs) => {
        let shards = specs.map(({ rate }, i) => three(i + 1, (i % 3) + 1, rate));
        let rounds = 0;
        for (; rounds < 100; rounds++) {
          const moves = new Map(transfers(balanceHotShards(modelOf(3, shards))));
          if (moves.size === 0) break;
          shards = shards.map((s) => three(s.id, moves.get(s.id) ?? s.on[0] ?? 1, s.rate));
          const counts = [1, 2, 3].map((node) => shards.filter((s) => s.on[0] === node).length);
          expect(Math.max(...counts) - Math.min(...counts)).toBeLessThanOrEqual(1);
        }
        expect(rounds).toBeLessThan(100);
      }),
    );
  });
});

describe("automatic splits", () => {
  const settings = { split_bytes: 1_000_000, split_qps: 100 };
  const failed = operationOf({
    kind: "split",
    steps: [{ kind: "suggest", by: "size", ways: 2 }],
    state: "failed",
    finishedMicros: 1e12 - 1e6,
  });

  const undividable = { ...failed, steps: [{ kind: "suggest", by: "load", ways: 2 }] } as const;

  it.each([
    {
      name: "large, after its load could not be divided",
      shard: { bytes: 2e6 },
      operations: [undividable],
      want: "size",
    },
    {
      name: "busy, but its load could not be divided",
      shard: { rate: 101 },
      operations: [undividable],
      want: undefined,
    },
    {
      name: "busy, but another split has just reset the rates",
      shard: { rate: 101 },
      operations: [{ ...failed, group: 2, state: "done" } as const],
      want: undefined,
    },
    { name: "small and quiet", shard: { bytes: 10, rate: 1 }, operations: [], want: undefined },
    { name: "large", shard: { bytes: 2e6, rate: 1 }, operations: [], want: "size" },
    { name: "busy", shard: { bytes: 10, rate: 101 }, operations: [], want: "load" },
    {
      name: "large, but a split just failed",
      shard: { bytes: 2e6 },
      operations: [failed],
      want: undefined,
    },
    { name: "busy, but one slot only", shard: { rate: 101, slots: 1 }, operations: [], want: undefined },
  ])("$name: $want", ({ shard, operations, want }) => {
    const [command] = checkSplits(modelOf(3, [{ id: 1, on: [1, 2, 3], ...shard }], { settings, operations }));
    const step = command?.name === "operation.begin" ? command.steps[0] : undefined;
    expect(step?.kind === "suggest" ? step.by : undefined).toBe(want);
  });

  it.each([
    { name: "one node gains nothing", nodes: 1, rates: [900], want: [] },
    { name: "one part for each node", nodes: 3, rates: [900], want: [3] },
    { name: "at most four parts at once", nodes: 20, rates: [900], want: [4] },
    { name: "every node has its share", nodes: 3, rates: [900, 1_100, 800], want: [] },
    { name: "only the shard with more than its share", nodes: 3, rates: [2_000, 500, 500], want: [2] },
    { name: "new nodes take parts", nodes: 6, rates: [900, 900, 900], want: [2, 2, 2] },
  ])("by load: $name", ({ nodes, rates, want }) => {
    const shards = rates.map((rate, i) => ({ id: i + 1, on: nodes === 1 ? [1] : [1, 2, 3], rate }));
    const steps = checkSplits(modelOf(nodes, shards, { settings })).flatMap((command) =>
      command.name === "operation.begin" ? command.steps : [],
    );
    expect(steps).toEqual(want.map((ways) => ({ kind: "suggest", by: "load", ways })));
  });

  it("never split a shard that an automatic merge has produced", () => {
    const spec = fc.record({ rate: fc.nat(120), bytes: fc.nat(1_200_000) });
    const merging = { settings: { ...settings, merge_enabled: true } };
    let merges = 0;
    fc.assert(
      fc.property(fc.array(spec, { minLength: 4, maxLength: 30 }), (specs) => {
        const shards = specs.map((load, i) => ({ id: i + 1, on: [1, 2, 3], ...load }));
        const model = modelOf(3, shards, merging);
        for (const { id, descriptor } of model.shards.values())
          Object.assign(descriptor, { start: Uint8Array.of(id), end: Uint8Array.of(id + 1) });
        const [merge] = checkMerges(model);
        if (merge?.name !== "operation.begin") return;
        merges += 1;
        const pair = shards.filter(({ id }) => id === merge.group || id === merge.target);
        const sum = (field: "rate" | "bytes"): number => pair.reduce((all, shard) => all + shard[field], 0);
        // It takes twice the load or the data to undo the merge.
        const merged = { id: 1, on: [1, 2, 3], rate: 2 * sum("rate"), bytes: 2 * sum("bytes") };
        expect(checkSplits(modelOf(3, [merged], merging))).toEqual([]);
      }),
    );
    expect(merges).toBeGreaterThan(0);
  });
});
