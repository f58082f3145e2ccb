import { expect, it } from "vitest";
import type { Cluster } from "../api/types.ts";
import { survivalProblems, survivalStats } from "./survival.ts";

it("shows only what the server has judged", () => {
  const unknown = { survives: null, reason: "no labels" };
  const bare = { placement: {}, survival: { host: unknown, zone: unknown } } as Cluster;
  expect([...survivalStats(bare), ...survivalProblems(bare)]).toEqual([]);
  const survival = { host: unknown, zone: { survives: false, reason: "why" } };
  expect(survivalStats({ ...bare, survival })).toEqual([["Can lose a zone", "No"]]);
  expect(survivalProblems({ ...bare, survival })).toEqual(["Why."]);
});
