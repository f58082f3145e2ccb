/**
 * The search for a seed whose run exposes a mutant.
 * @module
 */
import { InvariantError } from "#runtime";
import { exceptionCheck, type Violation } from "../checker/violation.ts";
import { productAssembly } from "../cluster/product-assembly.ts";
import type { Plan } from "../plan.ts";
import { describeFailure } from "../report.ts";
import { runSeed } from "../run.ts";
import { calmPlan } from "./calm-plan.ts";
import type { Mutant } from "./mutant.ts";

export interface FailedRun {
  readonly violation: Violation;
  /** The violation, and the events that preceded it. */
  readonly report: string;
}

/** A mutant, with the runs that expose it. */
export interface Experiment extends Pick<Mutant, "name" | "stalls"> {
  /** @returns undefined if the run passed. The control run is the one that is not mutated. */
  run(seed: number, isMutated: boolean): FailedRun | undefined | Promise<FailedRun | undefined>;
  /** Identifies the control run of a seed, if another experiment can have the same one. */
  controlOf?(seed: number): string;
}

/** Replaces bounds of up to 90 s, which a stalled run would otherwise have to simulate. */
const waitMsMax = 6000;

export function experimentOf(mutant: Mutant): Experiment {
  const { name, stalls } = mutant;
  const planOf = (seed: number): Plan => {
    const calm = { ...calmPlan(seed), ...(stalls === undefined ? {} : { waitMsMax }) };
    return mutant.plan?.(calm) ?? calm;
  };
  return {
    name,
    ...(stalls === undefined ? {} : { stalls }),
    controlOf: (seed) => JSON.stringify(planOf(seed)),
    run(seed, isMutated) {
      const options = { assembly: productAssembly, adjust: () => planOf(seed) };
      const result = runSeed(seed, isMutated ? { ...options, mutant } : options);
      const { violation } = result;
      return (
        violation && { violation, report: describeFailure(result, `--mutants --only ${name} --verbose `) }
      );
    },
  };
}

/** @returns the same experiments, which do not repeat a control run that one of them has passed */
export function sharingControls(experiments: readonly Experiment[]): readonly Experiment[] {
  const passed = new Set<string>();
  return experiments.map((experiment) => ({
    ...experiment,
    async run(seed, isMutated) {
      const control = isMutated ? undefined : experiment.controlOf?.(seed);
      if (control === undefined) return await experiment.run(seed, isMutated);
      if (passed.has(control)) return undefined;
      const failed = await experiment.run(seed, false);
      if (failed === undefined) passed.add(control);
      return failed;
    },
  }));
}

export interface HuntOptions {
  readonly from: number;
  readonly seedsMax: number;
  /** The seed that caught the mutant last. It is tried before the `seedsMax` seeds, and like any of them. */
  readonly recordedSeed?: number | undefined;
  /** Continues after the first catch, to measure the share of seeds that expose the mutant. */
  readonly triesAll?: boolean;
}

export interface HuntResult {
  /** `broken` means that the mutant's own code is at fault. */
  readonly outcome: "caught" | "missed" | "broken";
  readonly tried: number;
  readonly catches: number;
  /** The first catch, or the run in which the mutant broke. */
  readonly first?: { readonly seed: number; readonly violation: string; readonly report: string };
  /** The failures that did not count as a catch, each with the reason. */
  readonly warnings: readonly string[];
}

/**
 * Runs seeds with the mutant until one fails for the right reason, and passes without it.
 * @param beforeRun - a turn of the event loop here lets finished runs be collected
 */
export async function hunt(
  experiment: Experiment,
  options: HuntOptions,
  beforeRun: (seed: number) => Promise<void> | void = () => {},
): Promise<HuntResult> {
  const warnings: string[] = [];
  let first: HuntResult["first"];
  let [tried, catches] = [0, 0];
  for (const seed of seedsOf(options)) {
    if (first !== undefined && options.triesAll !== true) break;
    tried += 1;
    await beforeRun(seed);
    const failed = await experiment.run(seed, true);
    if (failed === undefined) continue;
    const found = { seed, violation: summaryOf(failed.violation), report: failed.report };
    const reason = reasonOf(failed.violation, experiment);
    const control = first === undefined || reason === "crash" ? await experiment.run(seed, false) : undefined;
    if (control !== undefined)
      warnings.push(`seed ${seed} also fails without the mutant: ${summaryOf(control.violation)}`);
    else if (reason === "crash") return { outcome: "broken", tried, catches, first: found, warnings };
    else if (reason === "other") warnings.push(`seed ${seed} fails for another reason: ${found.violation}`);
    else {
      first ??= found;
      catches += 1;
    }
  }
  return first === undefined
    ? { outcome: "missed", tried, catches, warnings }
    : { outcome: "caught", tried, catches, first, warnings };
}

function* seedsOf({ from, seedsMax, recordedSeed }: HuntOptions): Generator<number> {
  if (recordedSeed !== undefined) yield recordedSeed;
  for (let seed = from; seed < from + seedsMax; seed++) if (seed !== recordedSeed) yield seed;
}

/** A patch that merely breaks a node makes a run fail one of these. */
const progressChecks = ["liveness", "time advances", "the run terminates", "no leaks"];

/** A failed assertion of production code is a catch. Any other exception says nothing about the checks. */
function reasonOf({ check, message, cause }: Violation, { stalls }: Experiment): "bug" | "other" | "crash" {
  if (cause instanceof InvariantError) return "bug";
  if (stalls !== undefined && message.startsWith(`liveness: ${stalls}`)) return "bug";
  if (check === exceptionCheck) return "crash";
  return progressChecks.includes(check) ? "other" : "bug";
}

function summaryOf({ message }: Violation): string {
  return message.split("\n", 1).join("").slice(0, 160);
}
