import { expect, it } from "vitest";
import { EarliestTimer } from "./earliest-timer.ts";
import { VirtualClock } from "./virtual-clock.ts";

it("runs its task once, at the earliest requested time, and never after it is closed", () => {
  const clock = new VirtualClock();
  const startMs = clock.nowMs();
  const runs: number[] = [];
  const timer = new EarliestTimer(clock, () => runs.push(clock.nowMs() - startMs));
  for (const delayMs of [50, 10, 30]) timer.schedule(delayMs);
  clock.advance(100);
  timer.schedule(20);
  clock.advance(100);
  timer.schedule(20);
  timer.close();
  timer.schedule(5);
  clock.advance(100);
  expect(runs).toEqual([10, 120]);
});
