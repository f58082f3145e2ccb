import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { coresOf, loadOf } from "../model/load.ts";
import type { Model } from "../model/model.ts";
import { operationOf, modelOf as plainModelOf } from "../testing/model-fixture.ts";
import { checkMerges } from "./merges.ts";
import { checkSplits } from "./splits.ts";

/** Each request costs the same CPU time, all of it on the leader. */
function modelOf(...parameters: Parameters<typeof plainModelOf>): Model {
  const model = plainModelOf(...parameters);
  for (const shard of model.shards.values()) {
    const load = loadOf(model, shard)!;
    const cpu = { leaderCores: load.writesPerSecond / 100_000, applyCores: 0, readCores: 0 };
    Object.assign(shard, { load: { ...load, cpu } });
  }
  for (const [id, { reported }] of model.nodes) {
    const led = [...model.shards.values()].filter(({ leader }) => leader?.nodeId === id);
    const cores = led.reduce((sum, shard) => sum + coresOf(model, shard), 0);
    Object.assign(reported!, {
      cpu: { cores, capacityCores: 1 },
      diskFreeBytes: 2 ** 40,
      diskTotalBytes: 2 ** 40,
    });
  }
  return model;
}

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
    const [command] = checkSplits(modelOf(4, [{ id: 1, on: [1, 2, 3], ...shard }], { settings, operations }));
    const step = command?.name === "operation.begin" ? command.steps[0] : undefined;
    expect(step?.kind === "suggest" ? step.by : undefined).toBe(want);
  });

  it.each([
    { name: "one node gains nothing", nodes: 1, rates: [900], want: [] },
    { name: "nor do nodes that all hold the shard", nodes: 3, rates: [900], want: [] },
    { name: "one part for each node", nodes: 4, rates: [900], want: [4] },
    { name: "at most four parts at once", nodes: 20, rates: [900], want: [4] },
    { name: "every node has its share", nodes: 4, rates: [900, 1_100, 800, 900], want: [] },
    { name: "only the shard with more than its share", nodes: 4, rates: [2_000, 600, 600, 600], want: [2] },
    { name: "new nodes take parts", nodes: 6, rates: [900, 900, 900], want: [2, 2, 2] },
  ])("R145: by load: $name", ({ nodes, rates, want }) => {
    const shards = rates.map((rate, i) => ({ id: i + 1, on: nodes === 1 ? [1] : [1, 2, 3], rate }));
    const steps = checkSplits(modelOf(nodes, shards, { settings })).flatMap((command) =>
      command.name === "operation.begin" ? command.steps : [],
    );
    expect(steps).toEqual(want.map((ways) => ({ kind: "suggest", by: "load", ways })));
  });

  it("never split a shard that an automatic merge has produced", async () => {
    const spec = fc.record({ rate: fc.nat(120), bytes: fc.nat(1_200_000) });
    const merging = { settings: { ...settings, merge_enabled: true } };
    let merges = 0;
    await fc.assert(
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
        expect(checkSplits(modelOf(4, [merged], merging))).toEqual([]);
      }),
    );
    expect(merges).toBeGreaterThan(0);
  });
});
