import { expect, it } from "vitest";
import { fuzzPackets } from "./fuzz.ts";

it.each([
  [1, "hash"],
  [2, "range"],
])("R40: a cluster survives its own packets, damaged and repeated (seed %i, %s)", (seed, expected) => {
  const { partition, packets, kept } = fuzzPackets(seed, 4);
  expect(partition).toBe(expected);
  expect(packets).toBeGreaterThan(100);
  expect(kept).toBeGreaterThan(4);
});
