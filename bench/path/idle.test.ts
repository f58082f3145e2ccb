// @module-tag slow
import { expect, it } from "vitest";
import { type IdleCounts, measureIdle } from "./idle.ts";

/** For each second, over three nodes. `npm run bench:path -- --idle` prints the counts. */
const budget: IdleCounts = { timers: 47, timerWakeUps: 16, ioWakeUps: 12, turns: 12, packets: 35, syncs: 0 };

it.each([1, 300])("R143: idle nodes with %i shards do no more than their budget", (shards) => {
  const counts = measureIdle(shards);
  for (const name of Object.keys(budget) as (keyof IdleCounts)[])
    expect(counts[name], name).toBeLessThanOrEqual(budget[name]);
  expect(counts.packets).toBeGreaterThanOrEqual(24);
});
