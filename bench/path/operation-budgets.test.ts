// @module-tag slow
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { type OperationBudgets, operationBudgetsFor, operationExcesses } from "./operation-budgets.ts";
import { type Costs, measureOperationCosts } from "./operations.ts";

const path = new URL("operation-budgets.json", import.meta.url);

it("each operation gives right results, and costs no more than its budget", {
  timeout: 600_000,
}, async () => {
  const budgets = JSON.parse(readFileSync(path, "utf8")) as OperationBudgets;
  const above = operationExcesses(budgets, await measureOperationCosts());
  const advice =
    "If the new work is worth its cost, run `npm run bench:path -- --operations --write-budgets`, " +
    "and give the reason in the commit.";
  expect(above, advice).toEqual([]);
});

it("a budget accepts lower counts and any that it does not gate, and rejects one more entry and an unknown operation", () => {
  const costs: Costs = { entries: 3, packets: 20, calls: 3, seeks: 0, virtualMs: 2 };
  const budgets = operationBudgetsFor(new Map([["lease", costs]]));
  const check = (row: string, entries: number): readonly string[] =>
    operationExcesses(budgets, new Map([[row, { ...costs, entries }]]));
  expect(check("lease", 1)).toEqual([]);
  expect(check("lease", 4)).toEqual(["lease: 4.0 entries a call, budget 3.6"]);
  expect(operationExcesses(budgets, new Map([["lease", { ...costs, seeks: 9, virtualMs: 9 }]]))).toEqual([]);
  expect(check("lock", 3)).toContain("lock: 3.0 entries a call, budget none");
});
