import { setImmediate } from "node:timers/promises";
import { expect, it } from "vitest";
import { Cuts } from "./cuts.ts";

it("cuts a direction once for overlapping faults, and restores it after the last", async () => {
  const calls: string[] = [];
  const cuts = new Cuts(async (from, to, isCut) => {
    if (!isCut) await setImmediate();
    calls.push(`${isCut ? "cut" : "restore"} ${from}>${to}`);
  });
  await Promise.all([cuts.change(1, 2, true), cuts.change(2, 1, true), cuts.change(1, 2, true)]);
  await cuts.change(1, 2, false);
  expect(calls.splice(0)).toEqual(["cut 1>2", "cut 2>1"]);
  await Promise.all([cuts.change(1, 2, false), cuts.change(1, 2, true)]);
  expect(calls).toEqual(["restore 1>2", "cut 1>2"]);
});
