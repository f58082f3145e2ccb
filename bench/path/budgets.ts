/** Upper bounds for what a request may cost, so that nothing makes the path dearer without being decided. @module */
import {
  type Cell,
  type CountName,
  type Counts,
  countNames,
  type Load,
  measureCounts,
  nameOf,
} from "./measure.ts";

/** By cell, then by count. */
export type Budgets = Readonly<Record<string, Readonly<Record<CountName, number>>>>;

/**
 * Few enough to take seconds; more shards than commands of a turn, and fewer; more keys than are written before the
 * journal's rows go on to the base.
 */
const loads: readonly Load[] = [
  { shards: 1, clients: [256] },
  { shards: 3, clients: [64] },
  { shards: 16, clients: [256] },
  { shards: 64, clients: [64] },
  { shards: 1_000, clients: [256] },
].map((cell) => ({
  ...cell,
  operations: ["put", "get", "stale"],
  keys: 3_000,
  requests: 2_000,
  syncMs: 0.3,
}));

/** Room for changes that shift what falls into one turn, and no more: a share, and what the nodes do by the clock. */
const slack = 1.03;
const clockwork = (name: CountName): number => (name === "bytes" ? 5 : 0.02);

export function measureBudgeted(): ReadonlyMap<string, Counts> {
  const found = new Map<string, Counts>();
  const tell = (cell: Cell, counts: Counts): void => void found.set(nameOf(cell), counts);
  for (const load of loads) measureCounts(load, tell);
  return found;
}

/** Budgets that `measured` just keeps. */
export function budgetsFor(measured: ReadonlyMap<string, Counts>): Budgets {
  const cells = [...measured].map(([cell, counts]) => {
    const bounds = countNames.map((name) => {
      const bound = counts[name] * slack + clockwork(name);
      return [name, Math.ceil(bound * 100) / 100] as const;
    });
    return [cell, Object.fromEntries(bounds) as Record<CountName, number>] as const;
  });
  return Object.fromEntries(cells);
}

/** @returns a line for each count above its budget, or without one */
export function excesses(budgets: Budgets, measured: ReadonlyMap<string, Counts>): readonly string[] {
  return [...measured].flatMap(([cell, counts]) =>
    countNames.flatMap((name) => {
      const budget = budgets[cell]?.[name];
      if (budget !== undefined && counts[name] <= budget) return [];
      return [`${cell}: ${counts[name].toFixed(2)} ${name} a request, budget ${budget ?? "none"}`];
    }),
  );
}
