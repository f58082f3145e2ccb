import { type Engine, EngineWrapper, type Family, FetchingEngine, missed } from "#storage";
import { noCalls, type Plan } from "../plan.ts";
import { every } from "./calm-plan.ts";
import { type Mutant, patching } from "./mutant.ts";

/** Values of this size pass the memtable quickly, and do not fit the row cache. */
function withSlowReads(plan: Plan): Plan {
  return {
    ...plan,
    clients: 6,
    thinkMsMax: 5,
    valueBytesMax: 2000,
    coldReads: { missShare: 1, delayMsMax: 60 },
  };
}

function withSlowConditions(plan: Plan): Plan {
  return {
    ...withSlowReads(plan),
    valueBytesMax: 16,
    mix: { ...noCalls, put: 2, conditionalPut: 1, delete: 1, get: 6 },
  };
}

function withSlowSnapshots(plan: Plan): Plan {
  return {
    ...withSlowReads(plan),
    coldReads: { missShare: 1, delayMsMax: 40 },
    keys: 12,
    counters: 3,
    faultMs: 3000,
    thinkMsMax: 2,
    callTimeoutMs: 50,
    mix: { ...noCalls, put: 6, increment: 1 },
    limits: { ...plan.limits, compactLogBytes: 2000, compactCapBytes: 4000 },
    faults: every(500, 0, 5, () => ({ kind: "isolate", forMs: 150, target: { node: 2 } })),
  };
}

/** An `engine` hook that patches the fetching layer of the stack. */
function patchingFetches(patch: (layer: FetchingEngine) => void): NonNullable<Mutant["engine"]> {
  return (engine) => {
    let layer = engine;
    while (!(layer instanceof FetchingEngine)) layer = Reflect.get(layer, "inner") as Engine;
    patch(layer);
    return engine;
  };
}

class SwallowsMisses extends EngineWrapper {
  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    try {
      return super.get(family, key);
    } catch (error) {
      if (error === missed && family === "data") return undefined;
      throw error;
    }
  }
}

/** Bugs of the reads that wait for the disk. */
export const fetchMutants: readonly Mutant[] = [
  {
    name: "fetch-ignores-writes",
    about: "R101: a fetched row is used although a write has overtaken it",
    plan: (plan) => ({ ...withSlowReads(plan), mix: { ...noCalls, put: 3, get: 3, conditionalPut: 1 } }),
    engine: patchingFetches((layer) => {
      layer.write = EngineWrapper.prototype.write;
    }),
  },
  {
    name: "miss-reads-as-absent",
    about: "R101: a row that is not in memory is reported as absent",
    plan: withSlowReads,
    engine: (engine) => new SwallowsMisses(engine),
  },
  {
    name: "read-passes-postponed-write",
    about: "R101: a read does not wait for a postponed entry that writes its key",
    plan: withSlowConditions,
    machine: patching((shard) => {
      shard.writtenKeys = () => [];
    }),
  },
  {
    name: "cursor-sees-later-rows",
    about: "R4, R101: rows reach the base while a reader thread is still opening a snapshot's cursor",
    plan: withSlowSnapshots,
    engine: patchingFetches((layer) => {
      const cursor = layer.cursor.bind(layer);
      layer.cursor = (ranges, opened) => {
        opened?.();
        return cursor(ranges);
      };
    }),
  },
];
