import { afterEach, expect, it, vi } from "vitest";
import { formatTime } from "../jobs/layout.ts";
import { defaultSeams } from "../transport/defaults.ts";
import { Alarm } from "./alarm.ts";
import type { Worker } from "./context.ts";
import type { Partition } from "./partition.ts";
import { Slots } from "./slots.ts";

const dayMs = 86_400_000;

afterEach(() => vi.useRealTimers());

it("a delay beyond the range of a timer does not make its job due early", () => {
  vi.useFakeTimers();
  const seams = { ...defaultSeams, nowMs: () => Date.now() };
  const time = (delayMs = 0): string => formatTime(1_000 * (Date.now() + delayMs));
  const worker = { store: { time, space: { caller: { seams } } }, slots: new Slots(1) };
  const alarm = new Alarm(worker as unknown as Worker<never>, {} as Partition, () => {});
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
