import { expect, it } from "vitest";
import { type Permit, VirtualClock } from "#runtime";
import { type AdmissionQueue, WriteAdmission } from "./admission.ts";

const mebibyte = 2 ** 20;
const maxBytes = 64 * mebibyte;

/** Admits as many 1 MiB writes as possible and completes them after a delay. @rewrites their number */
function fill(queue: AdmissionQueue, clock: VirtualClock, tookMs: number): number {
  const entered: [Permit, number | undefined][] = [];
  while (queue.isOpen(maxBytes)) entered.push([queue.occupy(mebibyte), queue.startTimer()]);
  clock.advance(tookMs);
  for (const [permit, atMs] of entered) queue.release(permit, atMs);
  return entered.length;
}

/** A queue whose limit has fallen to 4 MiB. */
function narrowed(clock: VirtualClock): AdmissionQueue {
  const queue = new WriteAdmission(clock, { writeLimit: () => undefined }).queueOf(mebibyte);
  for (let i = 0; i < 8; i++) fill(queue, clock, 3_000);
  return queue;
}

interface Write {
  readonly name: string;
  readonly bytes: number;
}

/**
 * Queues writes; admitted ones stay in flight, with their permits in `permits`.
 * @rewrites their outcomes, in order
 */
function enqueue(
  queue: AdmissionQueue,
  writes: readonly Write[],
  permits: Permit[],
  timeoutMs = 5_000,
): string[] {
  const events: string[] = [];
  for (const { name, bytes } of writes) {
    const start = (): void => {
      permits.push(queue.occupy(bytes));
      events.push(name);
    };
    if (!queue.wait({ bytes, start, timeOut: () => events.push(`${name} gave up`) }, maxBytes, timeoutMs))
      events.push(`${name} refused`);
  }
  return events;
}

it("R42: lowers the limit when writes are slow, and raises it when they are fast again", () => {
  const clock = new VirtualClock();
  const queue = new WriteAdmission(clock, { writeLimit: () => undefined }).queueOf(mebibyte);
  expect(fill(queue, clock, 3_000)).toBe(48);
  expect(fill(queue, clock, 3_000)).toBe(23);
  for (let i = 0; i < 5; i++) fill(queue, clock, 3_000);
  expect(fill(queue, clock, 10)).toBe(4);
  let most = 0;
  for (let i = 0; i < 60; i++) most = fill(queue, clock, 10);
  expect(most).toBe(48);
});

it("R42: admits in FIFO order, so later writes do not overtake a large one", () => {
  const queue = narrowed(new VirtualClock());
  const permits = Array.from({ length: 4 }, () => queue.occupy(mebibyte));
  expect(queue.isOpen(maxBytes)).toBe(false);
  const events = enqueue(
    queue,
    [
      { name: "largest", bytes: 8 * mebibyte },
      { name: "later", bytes: mebibyte },
    ],
    permits,
  );
  permits.shift()?.release();
  expect(events).toEqual(["largest"]);
  expect(queue.isOpen(maxBytes)).toBe(false);
  for (let i = 0; i < 3; i++) permits.shift()?.release();
  expect(events).toEqual(["largest"]);
  permits.shift()?.release();
  expect(events).toEqual(["largest", "later"]);
});

it("a queued write times out before its caller does, and the queue is bounded (R24, R41)", () => {
  const clock = new VirtualClock();
  const queue = narrowed(clock);
  const permits = Array.from({ length: 4 }, () => queue.occupy(mebibyte));
  const many = Array.from({ length: 7 }, (_, i) => ({ name: `${i}`, bytes: 8 * mebibyte }));
  const events = enqueue(queue, many, permits, 700);
  expect(events).toEqual(["6 refused"]);
  clock.advance(699);
  expect(events).toHaveLength(1);
  clock.advance(1);
  expect(events.slice(1)).toEqual(["0", "1", "2", "3", "4", "5"].map((name) => `${name} gave up`));
  expect(queue.bytes).toBe(4 * mebibyte);
  expect(clock.pending).toBe(0);
});

it("small and large writes do not delay each other, and a single write is always admitted", () => {
  const admission = new WriteAdmission(new VirtualClock(), { writeLimit: () => undefined });
  const [small, large] = [admission.queueOf(100), admission.queueOf(8 * mebibyte)];
  const permit = large.occupy(8 * mebibyte);
  expect([large.isOpen(mebibyte), small.isOpen(mebibyte)]).toEqual([false, true]);
  for (let i = 0; i < 5; i++) small.occupy(60_000);
  permit.release();
  expect([large.isOpen(mebibyte), small.isOpen(mebibyte)]).toEqual([true, false]);
});

it("many queued writes that fail at once do not overflow the stack", () => {
  const queue = narrowed(new VirtualClock());
  const permit = queue.occupy(4 * mebibyte);
  let refused = 0;
  const refuse = (): void => {
    queue.release(queue.occupy(1), undefined);
    refused += 1;
  };
  for (let i = 0; i < 20_000; i++) queue.wait({ bytes: 0, start: refuse, timeOut: refuse }, maxBytes, 1_000);
  expect(refused).toBe(0);
  queue.release(permit, undefined);
  expect(refused).toBe(20_000);
});
