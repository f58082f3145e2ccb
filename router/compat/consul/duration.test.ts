import { expect, it } from "vitest";
import { parseGoDurationMs } from "./duration.ts";

it.each([
  ["1m30s", 90_000],
  ["1.5s", 1_500],
  [".5s", 500],
  ["2.s", 2_000],
  ["1h0m0.25s", 3_600_250],
  ["+5ms", 5],
  ["-1m1s", -61_000],
  ["1000us1000\u00b5s1000\u03bcs", 3],
  ["2000000ns", 2],
  ["0", 0],
  ["5000000", 5],
  ["1d", 86_400_000],
])("%s is %d ms", (text, ms) => {
  expect(parseGoDurationMs(text)).toBeCloseTo(ms);
});

it.each(["", "-", "s", ".s", "1.5", "1m30", "1 s", "1S", "1..5s", "1m-30s", "1e3s", "1s".repeat(65)])(
  "%j is not a duration",
  (text) => {
    expect(parseGoDurationMs(text)).toBeUndefined();
  },
);
