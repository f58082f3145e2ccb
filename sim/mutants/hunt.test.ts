import { describe, expect, it } from "vitest";
import { InvariantError } from "#runtime";
import { unexpectedException, Violation } from "../checker/violation.ts";
import { type Experiment, hunt } from "./hunt.ts";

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
