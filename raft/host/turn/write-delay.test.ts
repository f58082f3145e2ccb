import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { WriteDelay } from "./write-delay.ts";

/** A WriteDelay on a thread with the given idle fraction. */
function fixture(idleShare: () => number) {
  const time = new VirtualClock();
  let idleMs = 0;
  const delay = new WriteDelay({
    nowMs: () => time.nowMs(),
    wallMicros: () => time.wallMicros(),
    after: (delayMs, run) => time.after(delayMs, run),
    soon: (run) => time.soon(run),
    idleMs: () => idleMs,
  });
  const run = (ms: number): void => {
    for (let i = 0; i < ms; i++) {
      time.advance(1);
      idleMs += idleShare();
      delay.onTurn();
    }
  };
  return { pace: delay, run, time };
}

it("delays writes only while the thread is saturated, and by a few milliseconds at most", () => {
  let idle = 0.9;
  const { pace, run, time } = fixture(() => idle);
  run(500);
  expect(pace.waitMs).toBe(0);
  idle = 0.05;
  run(1_000);
  expect(pace.waitMs).toBe(3);
  time.advance(2);
  expect(pace.waitMs).toBe(1);
  time.advance(10);
  expect(pace.waitMs).toBeLessThanOrEqual(0);
  idle = 0.9;
  run(1_000);
  expect(pace.waitMs).toBe(0);
});
