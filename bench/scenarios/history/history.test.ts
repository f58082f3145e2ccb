import { expect, it } from "vitest";
import { lossOf } from "./loss.ts";
import { comparisonLines } from "./report.ts";

it("takes the age of the oldest lost write, even if later ones were restored", () => {
  const acknowledged = new Map(Object.entries({ a: 1_000, b: 8_500, c: 9_000, d: 9_900, late: 10_001 }));
  expect(lossOf(acknowledged, new Set(["a", "c", "unacknowledged"]), 10_000)).toEqual({
    perSecond: 1.5,
    lost: 3,
    ageMs: 1_500,
  });
  expect(lossOf(acknowledged, new Set(acknowledged.keys()), 10_000)).toMatchObject({ lost: 0, ageMs: 0 });
});

it("reports no loss that only the duration of the load limits", () => {
  const acknowledged = new Map(Object.entries({ a: 5_000, b: 9_000 }));
  expect(() => lossOf(acknowledged, new Set(["first"]), 10_000)).toThrow("holds no write of the load");
});

it("divides our figures by theirs, pair by pair", () => {
  const turn = (perSecond: number, serverCpuUs: number) => ({ perSecond, serverCpuUs });
  const ours = [turn(90, 220), turn(180, 110)];
  expect(comparisonLines([{ name: "PUT", ours, theirs: [turn(100, 200), turn(200, 100)] }])).toBe(
    "- PUT: rate 0.90 (0.90–0.90), server CPU 1.10 (1.10–1.10).",
  );
});
