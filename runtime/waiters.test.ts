import { expect, it } from "vitest";
import { VirtualClock } from "./virtual-clock.ts";
import { Waiters } from "./waiters.ts";

it("runs each callback once, at its timeout or at the next release", () => {
  const clock = new VirtualClock();
  const waiters = new Waiters(clock);
  const ran: string[] = [];
  waiters.add(10, () => ran.push("short"));
  waiters.add(100, () => waiters.release());
  waiters.add(100, () => {
    ran.push("long");
    waiters.add(100, () => ran.push("later"));
  });
  clock.advance(50);
  waiters.release();
  expect([ran, clock.pending]).toEqual([["short", "long"], 1]);
  clock.advance(100);
  expect(ran).toEqual(["short", "long", "later"]);
});
