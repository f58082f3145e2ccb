import { expect, it } from "vitest";
import { decodeEntry } from "#shard";
import type { Engine } from "#storage";
import { productAssembly, runSeed } from "./mod.ts";
import { type Mutant, patching } from "./mutants/mutant.ts";
import type { Plan } from "./plan.ts";
import { planStoreRun } from "./store-plan.ts";

const title = "R101: a command reads only the rows that were fetched for it, with seed %i";

// Every replica runs the same code, so the cheap run has one.
it.each([11])(title, (seed) => checkReads(seed, { faultMs: 1_000, replicas: 1, isScrubbed: false }));
it.each([1, 2, 3])(title, { tags: ["slow"] }, (seed) => checkReads(seed, { faultMs: 1_000 }));

function checkReads(seed: number, size: Partial<Plan>): void {
  const engines = new Map<string, Engine>();
  const blockedTags: (number | undefined)[] = [];
  let checked = 0;
  const probe: Mutant = {
    name: "counts-blocking-reads",
    about: "changes nothing",
    engine: (engine, { node }) => {
      engines.set(node, engine);
      return engine;
    },
    machine: (machine, group, site) =>
      patching((shard) => {
        const { reads } = (engines.get(site.node) as Engine).fetches;
        const apply = shard.apply.bind(shard);
        shard.apply = (entry, ...rest) => {
          const before = reads.blocking;
          const results = apply(entry, ...rest);
          // An earlier command of the same entry can change what a later one reads.
          if (results.length > 1) return results;
          // A run ends with large results under a low limit, whose sweep R101 lists as an exception.
          if (shard.idempotency.limits.keepPerShard < 100) return results;
          checked += 1;
          if (reads.blocking > before) blockedTags.push(decodeEntry(entry.data).commands[0]?.[0]);
          return results;
        };
      })(machine, group, site),
  };
  const plan = {
    ...planStoreRun(seed),
    ...size,
    faults: [],
    coldReads: { missShare: 1, delayMsMax: 2 },
  };
  const { violation } = runSeed(seed, { assembly: productAssembly, adjust: () => plan, mutant: probe });
  expect(violation).toBeUndefined();
  expect(checked).toBeGreaterThan(100);
  expect(blockedTags).toEqual([]);
}
