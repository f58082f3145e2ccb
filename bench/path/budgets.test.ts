// @module-tag slow
import { readFileSync } from "node:fs";
import { expect, it } from "vitest";
import { type Budgets, budgetsFor, excesses, measureBudgeted } from "./budgets.ts";

const budgets = JSON.parse(readFileSync(new URL("budgets.json", import.meta.url), "utf8")) as Budgets;

it("a request costs no more than its budget", { timeout: 600_000 }, () => {
  const measured = measureBudgeted();
  const above = excesses(budgets, measured);
  const advice =
    "The path of every request became more expensive. Either leave the new work out of it, or decide that it is worth this: " +
    "`npm run bench:path -- --write-budgets`, with the reason in the commit.";
  expect(above, `${advice}\n${above.join("\n")}`).toEqual([]);

  // Check that the comparison can fail.
  const doubled = new Map(
    [...measured].map(([cell, counts]) => [cell, { ...counts, syncs: counts.syncs * 2 + 1 }]),
  );
  expect(excesses(budgetsFor(measured), doubled)).toHaveLength(measured.size);
});
