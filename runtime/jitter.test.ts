import { expect, it } from "vitest";
import { jittered } from "./jitter.ts";
import { seededRandom } from "./random.ts";

it("jitter spreads a delay from half of it to one and a half times", () => {
  const random = seededRandom(1);
  const delays = new Set(Array.from({ length: 100 }, () => jittered(4, random)));
  expect([...delays].sort()).toEqual([2, 3, 4, 5]);
});
