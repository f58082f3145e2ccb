import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { LongPolls, type Waiter } from "./long-polls.ts";

it("a poll is either taken or expired, and frees its memory in both cases", () => {
  const clock = new VirtualClock();
  const expired: Waiter[] = [];
  const polls = new LongPolls<Waiter>(clock, (waiter) => expired.push(waiter));
  const waiters = [1, 2].map((group) => ({ group, deadlineMs: clock.nowMs() + 50, bytes: 10 }));
  for (const waiter of waiters) polls.add(waiter);
  expect(polls.take(1)).toEqual(waiters.slice(0, 1));
  clock.advance(50);
  expect([expired, polls.take(2), polls.bytes]).toEqual([waiters.slice(1), [], 0]);
});
