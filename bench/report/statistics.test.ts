import { expect, it } from "vitest";
import { busiestOf, median, medianRatio, ratioInterval } from "./statistics.ts";

it.each([
  { name: "of one", values: [7], want: 7 },
  { name: "of an odd number: the middle one, in whatever order", values: [9, 1, 5], want: 5 },
  { name: "of an even number: the mean of the middle two", values: [4, 1, 3, 100], want: 3.5 },
  { name: "sorts as numbers", values: [10, 9, 100], want: 10 },
  { name: "of nothing", values: [], want: Number.NaN },
])("median $name", ({ values, want }) => {
  expect(median(values)).toBe(want);
});

it("the ratio is that of pairs, so that drift of the machine cancels out", () => {
  expect(medianRatio([100, 50, 200], [50, 25, 100])).toBe(2);
  expect(medianRatio([100, 50], [])).toBeNaN();
});

it("the busiest node is chosen by its median, not by one round", () => {
  expect(
    busiestOf([
      [9, 5],
      [1, 6],
      [2, 4],
    ]),
  ).toEqual([5, 6, 4]);
});

it("gives the geometric mean of paired ratios, with an interval that drift does not widen", () => {
  const steady = ratioInterval([20, 200, 2], [10, 100, 1]);
  for (const bound of Object.values(steady)) expect(bound).toBeCloseTo(2);
  // The logarithms are 1, 0 and -1: a standard error of 1 / √3, times 4.3.
  const { mean, low, high } = ratioInterval([Math.E, 1, 1], [1, 1, Math.E]);
  expect([mean, Math.log(low), Math.log(high)].map((value) => value.toFixed(2))).toEqual([
    "1.00",
    "-2.48",
    "2.48",
  ]);
  expect(ratioInterval([3], [2])).toMatchObject({ mean: 1.5, low: Number.NaN });
});
