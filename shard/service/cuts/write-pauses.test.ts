import { describe, expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { WritePauses } from "./write-pauses.ts";

/** A barrier that holds shard 1, and has lasted 100 ms. */
function held(): { clock: VirtualClock; pauses: WritePauses } {
  const clock = new VirtualClock();
  const pauses = new WritePauses(clock);
  pauses.begin(1, "first", 250, 1);
  pauses.hold(1, "first");
  clock.advance(100);
  return { clock, pauses };
}

describe("R54: the rest after a barrier", () => {
  it("is none if no write has waited, and another barrier may join at any time", () => {
    const { pauses } = held();
    expect([pauses.waitMs(1), pauses.begin(1, "second", 250, 1)]).toEqual([0, true]);
    pauses.end(1, "first");
    pauses.end(1, "second");
    expect([pauses.waitMs(1), pauses.begin(1, "third", 250, 1)]).toEqual([0, true]);
  });

  it.each([
    ["write", (pauses: WritePauses) => pauses.queueOf(1)],
    ["prepare", (pauses: WritePauses) => pauses.recordDelay(1)],
  ])("is nine times the wait of the first %s, and no barrier prolongs that wait", (_, delay) => {
    const { clock, pauses } = held();
    delay(pauses);
    clock.advance(10);
    expect(pauses.begin(1, "second", 250, 1)).toBe(false);
    pauses.end(1, "first");
    expect([pauses.waitMs(1), pauses.begin(1, "second", 250, 1)]).toEqual([90, false]);
    clock.advance(90);
    expect(pauses.begin(1, "second", 250, 1)).toBe(true);
  });
});
