import * as fc from "fast-check";
import { expect, it, vi } from "vitest";
import { VirtualClock } from "#runtime";
import { TimerWheel, WheelTimer } from "./timer-wheel.ts";

class TestTimer extends WheelTimer {
  readonly run: () => void;

  constructor(run: () => void) {
    super();
    this.run = run;
  }
}

it("runs every timer once, never early and at most a tick late, whatever was set and cleared", async () => {
  const action = fc.record({
    waitMs: fc.integer({ min: 0, max: 400 }),
    delayMs: fc.integer({ min: 0, max: 30_000 }),
    cleared: fc.boolean(),
  });
  await fc.assert(
    fc.property(fc.array(action, { maxLength: 60 }), (actions) => {
      const clock = new VirtualClock();
      const wheel = new TimerWheel(clock);
      const ran: { due: number; at: number }[] = [];
      let expected = 0;
      for (const { waitMs, delayMs, cleared } of actions) {
        clock.advance(waitMs);
        const due = clock.nowMs() + delayMs;
        const timer = new TestTimer(() => ran.push({ due, at: clock.nowMs() }));
        wheel.set(timer, due);
        if (cleared) wheel.clear(timer);
        else expected += 1;
      }
      clock.advance(31_000);
      expect(ran).toHaveLength(expected);
      for (const { due, at } of ran) {
        expect(at).toBeGreaterThanOrEqual(due);
        expect(at - due).toBeLessThan(17);
      }
      expect(wheel.size).toBe(0);
      expect(clock.pending).toBe(0);
    }),
  );
});

it("a timer that resets itself fires again; one that another timer clears does not fire", () => {
  const clock = new VirtualClock();
  const wheel = new TimerWheel(clock);
  let runs = 0;
  let victimRan = false;
  const victim = new TestTimer(() => {
    victimRan = true;
  });
  const timer: WheelTimer = new TestTimer(() => {
    runs += 1;
    wheel.clear(victim);
    if (runs < 3) wheel.set(timer, clock.nowMs() + 10);
  });
  wheel.set(timer, 5);
  wheel.set(victim, 6);
  clock.advance(1_000);
  expect({ runs, victimRan }).toEqual({ runs: 3, victimRan: false });
});

it("a stall longer than one revolution loses no timer", () => {
  const clock = new VirtualClock();
  const wheel = new TimerWheel(clock);
  const ran: number[] = [];
  for (let i = 0; i < 50; i++) wheel.set(new TestTimer(() => ran.push(i)), i * 900);
  clock.advance(60_000);
  expect(ran).toEqual([...Array(50).keys()]);
});

it("timers that are cleared in time cause one wake-up per timeout, not one each", () => {
  const clock = new VirtualClock();
  const after = vi.spyOn(clock, "after");
  const wheel = new TimerWheel(clock);
  for (let i = 0; i < 100; i++) {
    const timer = new TestTimer(() => expect.unreachable());
    wheel.set(timer, clock.nowMs() + 300);
    clock.advance(2);
    wheel.clear(timer);
    clock.advance(28);
  }
  expect(after.mock.calls.filter(([delayMs]) => delayMs > 0).length).toBeLessThanOrEqual(11);
});
