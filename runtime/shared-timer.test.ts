import { expect, it, vi } from "vitest";
import { afterAbout } from "./shared-timer.ts";
import { VirtualClock } from "./virtual-clock.ts";

it("periodic tasks of any phase wake the thread 20 times a second, and keep their periods", () => {
  const clock = new VirtualClock();
  const runs = new Map<number, number>();
  const repeat = (periodMs: number): void =>
    void afterAbout(clock, periodMs, () => {
      runs.set(periodMs, (runs.get(periodMs) ?? 0) + 1);
      repeat(periodMs);
    });
  for (const periodMs of [50, 100, 250, 500]) {
    repeat(periodMs);
    clock.advance(17);
  }
  runs.clear();
  const after = vi.spyOn(clock, "after");
  clock.advance(10_000);
  expect(after).toHaveBeenCalledTimes(200);
  expect(Object.fromEntries(runs)).toEqual({ 50: 200, 100: 100, 250: 40, 500: 20 });
});

it("a task runs within 25 ms of its time, and a short delay is exact", () => {
  const clock = new VirtualClock();
  for (let delayMs = 0; delayMs < 200; delayMs += 7) {
    const startMs = clock.nowMs();
    let ranMs = Number.NaN;
    afterAbout(clock, delayMs, () => {
      ranMs = clock.nowMs();
    });
    clock.advance(313);
    expect(Math.abs(ranMs - startMs - delayMs)).toBeLessThanOrEqual(delayMs < 50 ? 0 : 25);
  }
});

it("a cancelled task does not run, even if a task of the same wake-up cancels it", () => {
  const clock = new VirtualClock();
  const run = vi.fn();
  afterAbout(clock, 100, run)();
  expect(clock.pending).toBe(0);
  afterAbout(clock, 100, () => cancel());
  const cancel = afterAbout(clock, 100, run);
  clock.advance(200);
  expect(run).not.toHaveBeenCalled();
});
