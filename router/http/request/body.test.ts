import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { BodyBudget } from "./body.ts";

it("large bodies cannot use up the budget for small ones (R41)", () => {
  const mebibyte = 2 ** 20;
  const budget = new BodyBudget(new VirtualClock());
  const holders = Array.from({ length: 80 }, () => ({ reservedBytes: 0 }));
  const taken = holders.filter((holder) => budget.reserve(holder, mebibyte, 64 * mebibyte));
  expect(taken).toHaveLength(56);
  expect(budget.reserve({ reservedBytes: 0 }, 1_000, 64 * mebibyte)).toBe(true);
  for (const holder of holders) budget.release(holder);
  // A body that exceeds the whole limit is admitted if it is the only one.
  budget.release(holders[0]!);
  expect(budget.usedBytes).toBe(1_000);
});

it("R111: the bodies of requests that wait for an unavailable shard are counted apart", () => {
  const budget = new BodyBudget(new VirtualClock());
  const holders = Array.from({ length: 4 }, () => ({ reservedBytes: 0 }));
  for (const holder of holders) budget.take(holder, 250_000);
  expect(budget.fits(500_000, 1_000_000)).toBe(false);
  expect(holders.map((holder) => budget.beginWait(holder, 750_000))).toEqual([true, true, true, false]);
  expect(budget.fits(500_000, 1_000_000)).toBe(true);
  expect(budget.usedBytes).toBe(1_000_000);
  for (const holder of holders) budget.release(holder);
  expect(budget.usedBytes).toBe(0);
});
