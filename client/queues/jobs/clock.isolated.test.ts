import { afterEach, expect, it, vi } from "vitest";
import { defaultSeams } from "../../requests/transport/defaults.ts";
import { ServerClock } from "./clock.ts";

const dayMs = 86_400_000;
const startMs = Date.UTC(2026, 0, 1);

afterEach(() => vi.useRealTimers());

function newClock(wallSkewMs = 0) {
  vi.useFakeTimers({ now: startMs });
  const nowMs = (): number => Date.now() - startMs;
  const clock = new ServerClock({ ...defaultSeams, nowMs, wallMs: () => Date.now() + wallSkewMs });
  const note = (readingMs: number, sentMs = nowMs()): void =>
    clock.note(new Date(readingMs + 500).toISOString(), 500, sentMs);
  return { clock, note };
}

it("a timer beyond the range of the platform's does not fire early", () => {
  const { clock } = newClock();
  const run = vi.fn();
  clock.at(startMs + 30 * dayMs, run);
  vi.advanceTimersByTime(30 * dayMs - 1);
  expect(run).not.toHaveBeenCalled();
  vi.advanceTimersByTime(1);
  expect(run).toHaveBeenCalledOnce();
});

it.each([
  [0, 40],
  [-dayMs, 10],
  [dayMs, 51],
])(
  "R97: with a wall clock that is off by %i ms, the estimate stays within the request",
  (skewMs, elapsedMs) => {
    const { clock, note } = newClock(skewMs);
    vi.advanceTimersByTime(40);
    note(startMs + 10, 0);
    expect(clock.estimateMs).toBe(startMs + elapsedMs);
  },
);

it("R97: a reading moves the timers in either direction, and one that was overtaken is ignored", () => {
  const { clock, note } = newClock();
  const run = vi.fn();
  clock.at(startMs + 60_000, run);
  note(startMs - 60_000);
  vi.advanceTimersByTime(100_000);
  expect(run).not.toHaveBeenCalled();
  note(startMs + 60_000);
  note(startMs, 99_000);
  vi.advanceTimersByTime(1);
  expect([run.mock.calls.length, clock.reachedMs]).toEqual([1, startMs + 60_000]);
});
