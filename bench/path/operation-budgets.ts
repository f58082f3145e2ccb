/** Upper bounds on the cost of each operation of the client. @module */
import { type CostName, type Costs, costNames, costsOf } from "./operations.ts";

/** By operation and layout. */
export type OperationBudgets = Readonly<Record<string, Costs>>;

/**
 * The margins allow for other random ids, and for the nodes' periodic work. They are less than one more
 * entry or call for an operation that has few.
 */
const slack = 1.1;
const periodicWork: Readonly<Record<CostName, number>> = {
  entries: 0.3,
  packets: 2,
  calls: 0.4,
  seeks: 2,
  virtualMs: 0.5,
};

export function operationBudgetsFor(measured: ReadonlyMap<string, Costs>): OperationBudgets {
  const boundsOf = (costs: Costs): Costs =>
    costsOf((name) => Math.ceil((costs[name] * slack + periodicWork[name]) * 10) / 10);
  return Object.fromEntries([...measured].map(([row, costs]) => [row, boundsOf(costs)]));
}

/** @returns one line for each count that exceeds its budget or has none */
export function operationExcesses(
  budgets: OperationBudgets,
  measured: ReadonlyMap<string, Costs>,
): readonly string[] {
  return [...measured].flatMap(([row, costs]) =>
    costNames.flatMap((name) => {
      const budget = budgets[row]?.[name];
      if (budget !== undefined && costs[name] <= budget) return [];
      return [`${row}: ${costs[name].toFixed(1)} ${name} a call, budget ${budget ?? "none"}`];
    }),
  );
}
