import { expect, it } from "vitest";
import { growingPercentOf } from "./heap.ts";

const mebibyte = 2 ** 20;

it.each([
  [50, 300],
  [128, 180],
  [256, 40],
  [500, 30],
])("a live heap of %i MiB in a budget of 1 GiB may grow by %i %%", (liveMib, percent) => {
  expect(Math.abs(growingPercentOf(liveMib * mebibyte, 1024 * mebibyte, 300) - percent)).toBeLessThanOrEqual(
    1,
  );
});
