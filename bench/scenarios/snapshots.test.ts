import { expect, it } from "vitest";
import { pauseOf } from "./snapshots.ts";

const page = (fast: number, all: number, sum: number): string =>
  [
    `bucket{le="0.01"} ${fast}`,
    `bucket{le="0.05"} ${all}`,
    `bucket{le="+Inf"} ${all}`,
    `sum ${sum}`,
    `count ${all}`,
  ]
    .map((line) => `kvorum_snapshot_pause_seconds_${line}\n`)
    .join("");

it("takes the p99 of the pauses over all nodes, as the bound of a bucket", () => {
  expect(pauseOf(page(50, 50, 0.25) + page(49, 50, 0.25))).toEqual({ meanMs: 5, p99Ms: 10 });
  expect(pauseOf(page(50, 50, 0.25) + page(48, 50, 0.25)).p99Ms).toBe(50);
  expect(() => pauseOf(page(0, 0, 0))).toThrow("no pause");
});
