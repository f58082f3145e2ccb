import { expect, it } from "vitest";
import { VirtualClock } from "#runtime";
import { CacheDrops } from "./cache-drops.ts";

it("R106: checks share a drop that is recent enough, and none relies on one that started too early", () => {
  const clock = new VirtualClock();
  const log: string[] = [];
  const drop = (done: () => void): void => {
    log.push("drop");
    clock.after(100, done);
  };
  const drops = new CacheDrops({ drop }, clock);
  const ensure = (name: string, ageMsMax: number, thenMs: number): void => {
    drops.ensure(ageMsMax, () => log.push(name));
    clock.advance(thenMs);
  };
  ensure("first", 1_000, 500);
  ensure("shared", 1_000, 0);
  expect(log.splice(0)).toEqual(["drop", "first", "shared"]);
  ensure("replaced", 0, 50);
  ensure("later", 0, 500);
  expect(log).toEqual(["drop", "drop", "later"]);
});
