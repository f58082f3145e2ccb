import { expect, it } from "vitest";
import type { Cluster } from "../api/types.ts";
import { survivalProblems, survivalStats } from "./survival.ts";

it("shows only what the server has judged, which is nothing for an earlier release", () => {
  const earlier = { placement: {} } as Cluster;
  expect([...survivalStats(earlier), ...survivalProblems(earlier)]).toEqual([]);
  const survival = {
    host: { survives: null, reason: "no labels" },
    zone: { survives: false, reason: "why" },
  };
  expect(survivalStats({ ...earlier, survival })).toEqual([["Can lose a zone", "No"]]);
  expect(survivalProblems({ ...earlier, survival })).toEqual(["Why."]);
});
