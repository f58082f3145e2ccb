import { expect, it } from "vitest";
import { parseDuration, parseDurationMs } from "./duration-grammar.ts";

it.each([
  ["250ms", 250, 250],
  ["0s", 0, 0],
  ["2d", 172_800_000, 172_800_000],
  ["30", 30, undefined],
  ["1.5s", 1_500, undefined],
  ["-2h", -7_200_000, undefined],
  ["999999999999d", 8.63999999999136e19, undefined],
  ["1.2.3s", Number.NaN, undefined],
  ["1m30s", Number.NaN, undefined],
  ["5w", Number.NaN, undefined],
  ["", Number.NaN, undefined],
])("%j is %d ms, and %s in a request", (text, ms, strictMs) => {
  expect([parseDuration(text), parseDurationMs(text)]).toEqual([ms, strictMs]);
});
