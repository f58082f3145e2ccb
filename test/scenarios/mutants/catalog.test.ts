import { expect, it } from "vitest";
import { experiments, mutants } from "#sim";

it("there are at least twelve mutants, each with a unique name and a description of its bug", () => {
  expect(mutants.length).toBeGreaterThanOrEqual(12);
  expect(new Set(experiments.map(({ name }) => name)).size).toBe(experiments.length);
  for (const { about } of mutants) expect(about.length).toBeGreaterThan(20);
});
