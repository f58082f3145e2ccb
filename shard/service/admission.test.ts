import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { type Lane, WriteAdmission } from "./admission.ts";

const mebibyte = 2 ** 20;
const maxBytes = 64 * mebibyte;

/** Admits as many 1 MiB writes as possible and completes them after a delay. @returns their number */
function fill(lane: Lane, clock: VirtualClock, tookMs: number): number {
  const entered: (number | undefined)[] = [];
  while (lane.isOpen(maxBytes)) entered.push(lane.enter(mebibyte));
  clock.advance(tookMs);
  for (const at of entered) lane.leave(mebibyte, at);
  return entered.length;
}

/** A lane whose limit has fallen to 4 MiB. */
function narrowed(clock: VirtualClock): Lane {
  const lane = new WriteAdmission(clock).laneOf(mebibyte);
  for (let i = 0; i < 8; i++) fill(lane, clock, 3_000);
  return lane;
}

interface Turn {
  readonly name: string;
  readonly bytes: number;
}

/** Queues writes; admitted ones stay in flight. @returns their outcomes, in order */
function queue(lane: Lane, turns: readonly Turn[], timeoutMs = 5_000): string[] {
  const events: string[] = [];
  for (const { name, bytes } of turns) {
    const enter = (): void => {
      lane.enter(bytes);
      events.push(name);
    };
    if (!lane.wait({ bytes, enter, timeOut: () => events.push(`${name} gave up`) }, maxBytes, timeoutMs))
      events.push(`${name} refused`);
  }
  return events;
}

it("R42: lowers the limit when writes are slow, and raises it when they are fast again", () => {
  const clock = new VirtualClock();
  const lane = new WriteAdmission(clock).laneOf(mebibyte);
  expect(fill(lane, clock, 3_000)).toBe(48);
  expect(fill(lane, clock, 3_000)).toBe(23);
  for (let i = 0; i < 5; i++) fill(lane, clock, 3_000);
  expect(fill(lane, clock, 10)).toBe(4);
  let most = 0;
  for (let i = 0; i < 60; i++) most = fill(lane, clock, 10);
  expect(most).toBe(48);
});

it("R42: admits in FIFO order, so later writes do not overtake a large one", () => {
  const lane = narrowed(new VirtualClock());
  for (let i = 0; i < 4; i++) lane.enter(mebibyte);
  expect(lane.isOpen(maxBytes)).toBe(false);
  const events = queue(lane, [
    { name: "largest", bytes: 8 * mebibyte },
    { name: "later", bytes: mebibyte },
  ]);
  lane.leave(mebibyte, undefined);
  expect(events).toEqual(["largest"]);
  expect(lane.isOpen(maxBytes)).toBe(false);
  for (let i = 0; i < 3; i++) lane.leave(mebibyte, undefined);
  expect(events).toEqual(["largest"]);
  lane.leave(8 * mebibyte, undefined);
  expect(events).toEqual(["largest", "later"]);
});

it("a queued write times out before its caller does, and the queue is bounded (R24, R41)", () => {
  const clock = new VirtualClock();
  const lane = narrowed(clock);
  for (let i = 0; i < 4; i++) lane.enter(mebibyte);
  const many = Array.from({ length: 7 }, (_, i) => ({ name: `${i}`, bytes: 8 * mebibyte }));
  const events = queue(lane, many, 700);
  expect(events).toEqual(["6 refused"]);
  clock.advance(699);
  expect(events).toHaveLength(1);
  clock.advance(1);
  expect(events.slice(1)).toEqual(["0", "1", "2", "3", "4", "5"].map((name) => `${name} gave up`));
  expect(lane.bytes).toBe(4 * mebibyte);
  expect(clock.pending).toBe(0);
});

it("small and large writes do not delay each other, and a single write is always admitted", () => {
  const admission = new WriteAdmission(new VirtualClock());
  const [small, large] = [admission.laneOf(100), admission.laneOf(8 * mebibyte)];
  large.enter(8 * mebibyte);
  expect([large.isOpen(mebibyte), small.isOpen(mebibyte)]).toEqual([false, true]);
  for (let i = 0; i < 5; i++) small.enter(60_000);
  large.leave(8 * mebibyte, undefined);
  expect([large.isOpen(mebibyte), small.isOpen(mebibyte)]).toEqual([true, false]);
});

it("many queued writes that fail at once do not overflow the stack", () => {
  const clock = new VirtualClock();
  const lane = new WriteAdmission(clock).laneOf(100);
  lane.enter(16 * mebibyte - 1_000_000);
  lane.enter(999_999);
  let refused = 0;
  const refuse = (): void => {
    lane.leave(1, lane.enter(1));
    refused += 1;
  };
  lane.enter(1);
  expect(lane.isOpen(maxBytes)).toBe(false);
  lane.leave(1, undefined);
  for (let i = 0; i < 20_000; i++) lane.wait({ bytes: 0, enter: refuse, timeOut: refuse }, maxBytes, 1_000);
  lane.leave(999_999, undefined);
  expect(refused).toBe(20_000);
});
