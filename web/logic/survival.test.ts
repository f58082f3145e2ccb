import { expect, it } from "vitest";
import type { Cluster } from "../api/types.ts";
import { survivalProblems, survivalStats } from "./survival.ts";

it("shows only what the server has judged", () => {
  const bare = { placement: {} } as Cluster;
  expect([...survivalStats(bare), ...survivalProblems(bare)]).toEqual([]);
  const survival = {
    host: { survives: null, reason: "no labels" },
    zone: { survives: false, reason: "why" },
  };
  expect(survivalStats({ ...bare, survival })).toEqual([["Can lose a zone", "No"]]);
  expect(survivalProblems({ ...bare, survival })).toEqual(["Why."]);
});
