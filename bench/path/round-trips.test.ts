// @module-tag slow
import { expect, it } from "vitest";
import { measureRoundTrips } from "./round-trips.ts";

const budgets: Record<string, number> = {
  get: 1.15,
  put: 1.15,
  list: 2.2,
  count: 1.15,
  live: 4,
  snapshot: 13,
  // The commit takes three. A read takes one more if its leader has no lease.
  transfer: 3.3,
  "two puts": 3.3,
};

it("calls that span shards wait for them together", { timeout: 300_000 }, async () => {
  const counts = Object.entries(await measureRoundTrips());
  expect(counts.map(([name]) => name)).toEqual(Object.keys(budgets));
  // A count near zero would mean that the delay has had no effect.
  expect(counts.filter(([name, count]) => count < 0.5 || count > budgets[name]!)).toEqual([]);
});
