// @module-tag slow
import { describe, expect, it } from "vitest";
import { type Fault, productAssembly, runSeed } from "#sim";
import { calmPlan, seedsUpTo } from "./calm.ts";

interface Case {
  readonly what: string;
  readonly wrong: (atMs: number, i: number) => readonly Fault[];
}

/** Merges neighbouring shards one after another under load, with additional faults around each merge. */
function merging(seed: number, wrong: Case["wrong"]) {
  const merges = Array.from({ length: 6 }, (_, i): Fault[] => {
    const atMs = 300 + i * 600;
    return [{ kind: "merge", atMs, forMs: 1, shard: i % 3 }, ...wrong(atMs, i)];
  });
  const faults = merges.flat().sort((a, b) => a.atMs - b.atMs);
  return runSeed(seed, {
    assembly: productAssembly,
    adjust: () => calmPlan({ seed, shards: 6, keys: 12, nodes: 4, thinkMsMax: 40, faults }),
  });
}

describe("shards that merge under load (R5, R6, R23, R34)", () => {
  const cases: readonly Case[] = [
    {
      what: "leaders lose power in the middle",
      wrong: (atMs, i) => [
        {
          kind: "powerLoss",
          atMs: atMs + 20 + 10 * i,
          forMs: 150,
          target: { leaderOf: 1 + (i % 6) },
          all: i === 3,
          keep: i % 2 === 0 ? "none" : "random",
        },
      ],
    },
    {
      what: "nodes are cut off in the middle",
      // After the request, which would otherwise be lost with the node, or blocked by its replicas.
      wrong: (atMs, i) => [
        { kind: "isolate", atMs: atMs + 20 + 10 * i, forMs: 250, target: { node: i % 4 } },
      ],
    },
    {
      what: "placement's leader is cut off in the middle",
      // Only at every second merge, so that the next one finds a placement leader that accepts it.
      wrong: (atMs, i) =>
        i % 2 === 1
          ? []
          : [{ kind: "isolate", atMs: atMs + 15 * (i + 1), forMs: 400, target: { leaderOf: 0 } }],
    },
    {
      what: "one of them splits right before, and replicas move",
      wrong: (atMs, i) => [
        { kind: "split", atMs: atMs - 40, forMs: 1, shard: (i + 1) % 3, ways: 2 },
        { kind: "move", atMs: atMs + 200, forMs: 1, shard: i % 4, to: i % 4 },
      ],
    },
  ];
  for (const { what, wrong } of cases)
    it(what, () => {
      let merged = 0;
      for (const seed of [1, 2]) {
        // The faults of one seed may prevent every merge.
        if (merged > 0 && !seedsUpTo(2).includes(seed)) break;
        const { violation, faults } = merging(seed, wrong);
        expect(violation).toBeUndefined();
        merged += faults["shards.merge"] ?? 0;
      }
      expect(merged).toBeGreaterThan(0);
    });
});
