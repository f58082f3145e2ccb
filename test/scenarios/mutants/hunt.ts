import { expect, it } from "vitest";
import { hunt, mutants, productAssembly } from "#sim";

/**
 * Declares a test for each named mutant, a deliberate bug that the simulator must catch. The lists are spread over several
 * files so that they run on all cores. They hold the mutants that few seeds expose; `npm run sim -- --mutants` runs all.
 */
export function testMutants(names: readonly string[]): void {
  it.each(names)("the simulator catches the mutant %s", (name) => {
    const mutant = mutants.find((candidate) => candidate.name === name);
    if (mutant === undefined) throw new Error(`there is no mutant named ${name}`);
    expect(hunt(mutant, { from: 1, seedsMax: 30, assembly: productAssembly })).toBeDefined();
  });
}
