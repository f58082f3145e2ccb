import { expect, it } from "vitest";
import { pushed } from "./pushed.ts";

it("returns a new array for an empty one, and otherwise appends in place", () => {
  const waited: number[] = [];
  const first = pushed(waited, 1);
  expect(pushed(first, 2)).toBe(first);
  expect(first).toEqual([1, 2]);
  expect(waited).toEqual([]);
});
