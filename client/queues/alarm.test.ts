import { afterEach, expect, it, vi } from "vitest";
import { formatTime } from "../jobs/layout.ts";
import { defaultSeams } from "../transport/defaults.ts";
import { Alarm } from "./alarm.ts";
import type { Worker } from "./context.ts";
import type { Partition } from "./partition.ts";
import { Slots } from "./slots.ts";

const dayMs = 86_400_000;

afterEach(() => vi.useRealTimers());

const time = (delayMs = 0): string => formatTime(1_000 * (Date.now() + delayMs));

function newAlarm(): Alarm<never> {
  vi.useFakeTimers({ now: Date.UTC(2026, 0, 1) });
  const seams = { ...defaultSeams, nowMs: () => Date.now() };
  const worker = { store: { time, space: { caller: { seams } } }, slots: new Slots(1) };
  return new Alarm(worker as unknown as Worker<never>, {} as Partition, () => {});
}

it("a delay beyond the range of a timer does not make its job due early", () => {
  const alarm = newAlarm();
  const due = time(30 * dayMs);
  // As a session does, which reads the head of the queue whenever the alarm has rung.
  for (let rings = 0; alarm.now() < due; rings++) {
    expect(rings).toBeLessThan(31);
    alarm.isDue = false;
    alarm.ringFor(`delayed/${due}/nonce/0/1/`);
    vi.advanceTimersToNextTimer();
    expect(alarm.isDue).toBe(true);
  }
  expect(time()).toBe(due);
});

// The session would find no due job, and read the head again at once.
it.each(["5", "2.5", "x"])(
  "a key with the malformed time %s, which sorts after the present, is not due",
  (at) => {
    const alarm = newAlarm();
    alarm.ringFor(`delayed/${at}/nonce/0/1/`);
    vi.advanceTimersByTime(60_000);
    expect([alarm.isDue, alarm.now()]).toEqual([false, time()]);
  },
);

it("a time with too few digits is due when its key sorts before the present", () => {
  const alarm = newAlarm();
  alarm.ringFor(`delayed/${Date.now() + 5_000}/nonce/0/1/`);
  vi.advanceTimersByTime(4_999);
  expect(alarm.isDue).toBe(false);
  vi.advanceTimersByTime(1);
  expect(alarm.isDue).toBe(true);
});
