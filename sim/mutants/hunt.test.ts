import { describe, expect, it } from "vitest";
import { InvariantError } from "#runtime";
import { unexpectedException, Violation } from "../checker/violation.ts";
import { type Experiment, hunt, sharingControls } from "./hunt.ts";

type Failures = Readonly<Record<number, Violation>>;

/** An experiment whose runs fail in the given seeds. */
function failing(mutated: Failures, control: Failures = {}): Experiment {
  return {
    name: "example",
    run(seed, isMutated) {
      const violation = (isMutated ? mutated : control)[seed];
      return violation && { violation, report: "" };
    },
  };
}

const seeds = { from: 1, seedsMax: 4 };
const unsafe = new Violation("log matching", "two entries differ");
const stalled = new Violation("liveness", "the cluster heals: not within 6000 ms");

describe("a hunt", () => {
  it("stops at the first seed that fails only with the mutant", async () => {
    expect(await hunt(failing({ 1: unsafe, 3: unsafe }, { 1: unsafe }), seeds)).toMatchObject({
      outcome: "caught",
      tried: 3,
      first: { seed: 3 },
      warnings: [expect.stringMatching(/^seed 1 also fails without the mutant/)],
    });
  });

  it("tries the recorded seed first", async () => {
    const result = await hunt(failing({ 2: unsafe, 9: unsafe }), { ...seeds, recordedSeed: 9 });
    expect(result).toMatchObject({ outcome: "caught", tried: 1, first: { seed: 9 } });
  });

  it("searches every seed once if the recorded one passes, or also fails without the mutant", async () => {
    const experiment = failing({ 4: unsafe, 9: unsafe }, { 9: unsafe });
    const caught = { outcome: "caught", first: { seed: 4 } };
    expect(await hunt(experiment, { ...seeds, recordedSeed: 2 })).toMatchObject({ ...caught, tried: 4 });
    expect(await hunt(experiment, { ...seeds, recordedSeed: 9 })).toMatchObject({ ...caught, tried: 5 });
    expect((await hunt(failing({}), { ...seeds, recordedSeed: 9 })).outcome).toBe("missed");
  });

  it("misses a mutant that changes nothing", async () => {
    expect(await hunt(failing({}), seeds)).toMatchObject({ outcome: "missed", tried: 4 });
  });

  it("counts a failed assertion as a catch, and any other exception as a broken mutant", async () => {
    const throwing = (error: Error) => hunt(failing({ 2: unexpectedException(error) }), seeds);
    expect((await throwing(new InvariantError("a part is prepared once"))).outcome).toBe("caught");
    expect((await throwing(new TypeError("find is not a function"))).outcome).toBe("broken");
  });

  it("counts a stalled run only if the mutant names that wait", async () => {
    const experiment = failing({ 1: stalled });
    expect((await hunt(experiment, seeds)).outcome).toBe("missed");
    expect((await hunt({ ...experiment, stalls: "the cluster forms" }, seeds)).outcome).toBe("missed");
    expect((await hunt({ ...experiment, stalls: "the cluster heals" }, seeds)).outcome).toBe("caught");
  });

  it("measures the share of seeds that expose the mutant", async () => {
    const result = await hunt(failing({ 2: unsafe, 3: unsafe }), { ...seeds, triesAll: true });
    expect(result).toMatchObject({ tried: 4, catches: 2, first: { seed: 2 } });
  });
});

it("experiments share only the control runs that are the same and have passed", async () => {
  const controls: string[] = [];
  const withPlan = (plan: string): Experiment => {
    const { name, run } = failing({ 1: unsafe, 2: unsafe }, { 1: unsafe });
    const controlOf = (seed: number): string => `${plan} ${seed}`;
    return {
      name,
      controlOf,
      run(seed, isMutated) {
        if (!isMutated) controls.push(controlOf(seed));
        return run(seed, isMutated);
      },
    };
  };
  for (const experiment of sharingControls(["a", "a", "b"].map(withPlan)))
    expect(await hunt(experiment, seeds)).toMatchObject({ outcome: "caught", first: { seed: 2 } });
  expect(controls).toEqual(["a 1", "a 2", "a 1", "b 1", "b 2"]);
});
