import { describe, expect, it } from "vitest";
import { levelOf, longestStallMs, type Point } from "./levels.ts";

const minuteMs = 60_000;
type Curve = (minute: number) => number | undefined;

function pointsOf(curve: Curve, minutes = 60): readonly Point[] {
  return Array.from({ length: minutes }, (_, minute) => ({ atMs: minute * minuteMs, value: curve(minute) }));
}

describe("levelOf", () => {
  const tolerance = { share: 0.05, amount: 2 };

  it.each<[string, string, Curve]>([
    ["a rise during the warm-up", "level", (minute) => 15 * Math.min(minute, 20)],
    ["a sawtooth", "level", (minute) => 300 + 30 * (minute % 10)],
    ["a late peak", "level", (minute) => (minute > 55 ? 3_000 : 300)],
    ["a decline", "level", (minute) => 300 - 4 * minute],
    ["a step within the amount", "level", (minute) => (minute < 40 ? 4 : 6)],
    ["a step within the share", "level", (minute) => (minute < 40 ? 300 : 315)],
    ["a step beyond both", "grows", (minute) => (minute < 40 ? 300 : 316)],
    ["a slow leak", "grows", (minute) => 300 + minute],
    ["a leak under a sawtooth", "grows", (minute) => 300 + 30 * (minute % 10) + 2 * minute],
    ["a leak after a high start", "grows", (minute) => (minute < 20 ? 900 : 300 + minute)],
    ["a few failed measurements", "level", (minute) => (minute % 4 === 0 ? undefined : 300)],
    ["mostly failed measurements", "unmeasured", (minute) => (minute > 45 ? undefined : 300)],
  ])("%s: %s", (_, verdict, curve) => {
    expect(levelOf(pointsOf(curve), 60 * minuteMs, tolerance).verdict).toBe(verdict);
  });

  it("compares the peaks of a series that alternates", () => {
    const verdictOf = (curve: Curve): string =>
      levelOf(pointsOf(curve), 60 * minuteMs, { ...tolerance, quantile: 1 }).verdict;
    expect(verdictOf((minute) => (minute === 30 || minute > 45 ? 200 : 100))).toBe("level");
    expect(verdictOf((minute) => (minute % 20 === 10 ? 10 * minute : 100))).toBe("grows");
  });

  it("does not pass a run that ended before its last third", () => {
    const points = pointsOf(() => 300, 35);
    expect(levelOf(points, 60 * minuteMs, tolerance).verdict).toBe("unmeasured");
  });
});

describe("longestStallMs", () => {
  it.each<[string, number, Curve]>([
    ["steady progress", 0, (minute) => minute],
    ["a workload that never starts", 59, () => undefined],
    ["a workload that stops", 9, (minute) => Math.min(minute, 50)],
    ["a pause", 4, (minute) => (minute > 10 && minute < 15 ? 10 : minute)],
    ["failed measurements of a constant", 58, (minute) => (minute % 2) * 7],
  ])("%s: %i minutes", (_, minutes, curve) => {
    expect(longestStallMs(pointsOf(curve))).toBe(minutes * minuteMs);
  });
});
