import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { ReadBudget } from "./read-budget.ts";

/** Runs turns of 100 reads, of which one in `oneIn` waits. The other work of a turn takes 10 ms. */
function simulate(budget: ReadBudget, clock: VirtualClock, oneIn: number, waitMs: number, turns = 1_000) {
  const seen = { blockingShare: 0, waitedShare: 0, turnWaitedMsMax: 0 };
  let [blocking, waitedMs] = [0, 0];
  for (let turn = 0; turn < turns; turn++) {
    let turnWaitedMs = 0;
    for (let read = 0; read < 100 && budget.mayBlock; read++) {
      blocking += 1;
      const tookMs = blocking % oneIn === 0 ? waitMs : 0;
      budget.noteCall(tookMs);
      budget.noteRead();
      turnWaitedMs += tookMs;
    }
    waitedMs += turnWaitedMs;
    seen.turnWaitedMsMax = Math.max(seen.turnWaitedMsMax, turnWaitedMs);
    clock.advance(10);
  }
  return { ...seen, blockingShare: blocking / (100 * turns), waitedShare: waitedMs / (10 * turns) };
}

it.each([0.5, 1, 10, 100])("R101: a disk whose reads take %d ms gets a small share of the time", (waitMs) => {
  const clock = new VirtualClock();
  const budget = new ReadBudget(clock);
  const { waitedShare, turnWaitedMsMax } = simulate(budget, clock, 1, waitMs);
  expect(waitedShare).toBeLessThan(0.06);
  expect(turnWaitedMsMax).toBeLessThanOrEqual(Math.max(20, waitMs));
  expect(simulate(budget, clock, Number.POSITIVE_INFINITY, 0).blockingShare).toBeGreaterThan(0.75);
  expect(budget.isUnused).toBe(true);
});

it("R101: a turn waits for a limited time, even if few of its reads wait", () => {
  const clock = new VirtualClock();
  const { turnWaitedMsMax, blockingShare } = simulate(new ReadBudget(clock), clock, 10, 5);
  expect([turnWaitedMsMax, blockingShare]).toEqual([20, 0.4]);
});

it("R101: a thread that often loses its core keeps reading the page cache", () => {
  const clock = new VirtualClock();
  expect(simulate(new ReadBudget(clock), clock, 10, 1.5).blockingShare).toBe(1);
});

it("R101: a run of waits, as on a busy machine, does not move a fast disk to the threads", () => {
  const clock = new VirtualClock();
  const budget = new ReadBudget(clock);
  for (let turn = 0; turn < 100; turn++) {
    for (let read = 0; read < 60; read++) {
      expect(budget.mayBlock).toBe(true);
      budget.noteCall(read < 6 ? 2 : 0.1);
      budget.noteRead();
    }
    clock.advance(20);
  }
});
