/** Upper bounds on the log entries and packets of each operation of the client. @module */
import type { Costs } from "./operations.ts";

/** The costs that have budgets. `npm run bench:path -- --operations` reports the others. */
const gatedNames = ["entries", "packets"] as const;
type GatedCosts = Pick<Costs, (typeof gatedNames)[number]>;

/** By operation and layout. */
export type OperationBudgets = Readonly<Record<string, GatedCosts>>;

/**
 * The margins allow for other random ids, and for the nodes' periodic work. They are less than one more
 * entry for an operation that has few.
 */
const slack = 1.1;
const periodicWork: GatedCosts = { entries: 0.3, packets: 2 };

export function operationBudgetsFor(measured: ReadonlyMap<string, Costs>): OperationBudgets {
  const boundsOf = (costs: Costs): GatedCosts => {
    const bound = (name: keyof GatedCosts): number =>
      Math.ceil((costs[name] * slack + periodicWork[name]) * 10) / 10;
    return { entries: bound("entries"), packets: bound("packets") };
  };
  return Object.fromEntries([...measured].map(([row, costs]) => [row, boundsOf(costs)]));
}

/** @returns one line for each count that exceeds its budget or has none */
export function operationExcesses(
  budgets: OperationBudgets,
  measured: ReadonlyMap<string, Costs>,
): readonly string[] {
  return [...measured].flatMap(([row, costs]) =>
    gatedNames.flatMap((name) => {
      const budget = budgets[row]?.[name];
      if (budget !== undefined && costs[name] <= budget) return [];
      return [`${row}: ${costs[name].toFixed(1)} ${name} a call, budget ${budget ?? "none"}`];
    }),
  );
}
