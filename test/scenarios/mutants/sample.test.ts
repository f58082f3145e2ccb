import { expect, it } from "vitest";
import { experiments, hunt } from "#sim";

/** Quick mutants of different components. `npm run sim -- --mutants` runs all. */
const sample = ["vote-within-the-lease", "ids-forgotten"];

it.each(sample)("the simulator catches the mutant %s", async (name) => {
  const experiment = experiments.find((other) => other.name === name);
  if (experiment === undefined) throw new Error(`there is no mutant named ${name}`);
  const result = await hunt(experiment, { from: 1, seedsMax: 30 });
  expect(result, result.first?.report).toMatchObject({ outcome: "caught" });
});
