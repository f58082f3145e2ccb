import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { pageLimits, ReadThrottle } from "./read-throttle.ts";

const largeBytes = 6 * 1024 * 1024;

it("runs no queued read after its node has closed the engine", () => {
  const clock = new VirtualClock();
  const throttle = new ReadThrottle(clock);
  let reads = 0;
  throttle.spend(largeBytes);
  throttle.enqueue(1_000, () => reads++);
  throttle.close();
  clock.advance(1);
  expect(reads).toBe(0);
});

it("R13: one large value is read per event loop iteration, alternating between the newest and oldest request", () => {
  const clock = new VirtualClock();
  const throttle = new ReadThrottle(clock);
  const read: string[] = [];
  const ask = (what: string, bytes: number, timeoutMs = 1_000): void => {
    if (throttle.isSpent) return throttle.enqueue(timeoutMs, () => ask(what, bytes));
    read.push(what);
    if (bytes > 0) throttle.spend(bytes);
  };
  const perPoll: number[] = [];
  for (let i = 0; i < 5; i++) ask(`large ${i}`, largeBytes);
  ask("given up", largeBytes, 0);
  ask("small", 0);
  expect(read).toEqual(["large 0"]);
  const poll = (): void => {
    perPoll.push(read.length);
    if (perPoll.length < 5) clock.soon(poll);
  };
  clock.soon(poll);
  clock.advance(0);
  expect(read).toEqual(["large 0", "small", "large 1", "large 2", "large 4", "large 3"]);
  expect(perPoll).toEqual([3, 4, 5, 6, 6]);
});

it("R41: a full queue drops its oldest read", () => {
  const clock = new VirtualClock();
  const throttle = new ReadThrottle(clock);
  const served = new Set<number>();
  throttle.spend(largeBytes);
  for (let i = 0; i <= 10_000; i++) throttle.enqueue(1_000, () => served.add(i));
  clock.advance(0);
  expect([served.size, served.has(0)]).toEqual([10_000, false]);
});

it("R90: a queue of pages is backed up while its oldest read has waited for more than a second", () => {
  const clock = new VirtualClock();
  const [pages, values] = [new ReadThrottle(clock, pageLimits), new ReadThrottle(clock)];
  for (const throttle of [pages, values]) throttle.enqueue(5_000, () => {});
  clock.advance(1_000);
  expect(pages.isBackedUp).toBe(false);
  clock.advance(1);
  expect([pages.isBackedUp, values.isBackedUp]).toEqual([true, false]);
  pages.spend(1);
  clock.advance(0);
  expect(pages.isBackedUp).toBe(false);
});
