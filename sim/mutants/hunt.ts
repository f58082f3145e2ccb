import type { Assembly } from "../cluster/assembly.ts";
import { type RunResult, runSeed } from "../run.ts";
import type { Mutant } from "./mutant.ts";

export interface HuntOptions {
  readonly from: number;
  readonly seedsMax: number;
  readonly assembly: Assembly;
}

/**
 * Runs seeds with the mutant until one fails. A failure counts only if the same run passes without the mutant.
 * @returns undefined if no seed exposed the mutant
 */
export function hunt(
  mutant: Mutant,
  options: HuntOptions,
): { readonly seed: number; readonly result: RunResult } | undefined {
  const { from, seedsMax, assembly } = options;
  for (let seed = from; seed < from + seedsMax; seed++) {
    const result = runSeed(seed, { assembly, mutant });
    if (result.violation === undefined) continue;
    const { plan } = mutant;
    const control = runSeed(seed, { assembly, ...(plan === undefined ? {} : { adjust: plan }) });
    if (control.violation === undefined) return { seed, result };
  }
  return undefined;
}
