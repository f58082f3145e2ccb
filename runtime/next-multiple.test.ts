import { expect, it } from "vitest";
import { untilNextMultiple } from "./next-multiple.ts";

it.each([
  [1_000, 250],
  [1_001, 249],
  [1_247, 3],
  // A timer for 1,250 that has run early.
  [1_249, 251],
])("at %i ms, the next multiple of 250 ms is %i ms away", (wallMs, delayMs) => {
  expect(untilNextMultiple({ wallMicros: () => wallMs * 1_000 }, 250)).toBe(delayMs);
});
