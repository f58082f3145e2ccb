/**
 * Upper bounds on the log entries, packets and syncs of a request, so that they cannot grow unnoticed.
 * `npm run bench:path` reports the other counts.
 * @module
 */
import { measureLone } from "./lone.ts";
import {
  type GatedCounts,
  gatedCountsOf,
  gatedMeter,
  gatedNames,
  type Load,
  measureCounts,
  nameOf,
} from "./measure.ts";

/** By cell, then by count. */
export type Budgets = Readonly<Record<string, GatedCounts>>;

/**
 * Small enough to run in seconds. The shard counts lie below and above the number of commands per turn, and
 * there are enough keys that the journal flushes rows to the base engine.
 */
const loads: readonly Load[] = [
  { shards: 1, clients: [256] },
  { shards: 3, clients: [64] },
  { shards: 16, clients: [256] },
  { shards: 64, clients: [64] },
  { shards: 1_000, clients: [256] },
  // Three copysets. A request must cost no more here than on three nodes.
  { nodes: 9, shards: 48, clients: [576] },
].map((cell) => ({
  ...cell,
  operations: [
    "put",
    "get",
    "stale",
    ...(cell.shards === 16 ? (["put-keyed", "put-session", "txn"] as const) : []),
  ],
  keys: 3_000,
  requests: 2_000,
  syncMs: 0.3,
}));

/** Few, because counting a transfer takes ten times as long as counting a put. */
const transfers: Load = {
  shards: 16,
  clients: [64],
  operations: ["transfer"],
  keys: 300,
  requests: 300,
  syncMs: 0.3,
};

const withHistory: Load = {
  shards: 16,
  clients: [256],
  operations: ["put"],
  keys: 3_000,
  requests: 2_000,
  syncMs: 0.3,
  history: true,
};

/** Allows only for changes in how work falls into turns: a relative margin, plus the nodes' periodic work. */
const slack = 1.03;
const periodicWork = 0.02;

export function measureBudgeted(): ReadonlyMap<string, GatedCounts> {
  const found = new Map<string, GatedCounts>();
  for (const load of [...loads, withHistory, transfers])
    measureCounts(load, gatedMeter, (cell, counts) => found.set(nameOf(cell), counts));
  measureLone(0.3, gatedMeter, (name, counts) => found.set(name, counts));
  return found;
}

/** The tightest budgets that `measured` satisfies, plus the margins. */
export function budgetsFor(measured: ReadonlyMap<string, GatedCounts>): Budgets {
  const boundsOf = (counts: GatedCounts): GatedCounts =>
    gatedCountsOf((name) => Math.ceil((counts[name] * slack + periodicWork) * 100) / 100);
  return Object.fromEntries([...measured].map(([cell, counts]) => [cell, boundsOf(counts)]));
}

/** @returns one line for each count that exceeds its budget or has none */
export function excesses(budgets: Budgets, measured: ReadonlyMap<string, GatedCounts>): readonly string[] {
  return [...measured].flatMap(([cell, counts]) =>
    gatedNames.flatMap((name) => {
      const budget = budgets[cell]?.[name];
      if (budget !== undefined && counts[name] <= budget) return [];
      return [`${cell}: ${counts[name].toFixed(2)} ${name} a request, budget ${budget ?? "none"}`];
    }),
  );
}
