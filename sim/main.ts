/**
 * The `npm run sim` command: searches seeds for bugs, or verifies that the mutants are caught.
 * @module
 */

import { availableParallelism } from "node:os";
import process from "node:process";
import { setImmediate } from "node:timers/promises";
import { parseArgs } from "node:util";
import { cryptoRandom, realClock } from "#runtime";
import { productAssembly } from "./cluster/product-assembly.ts";
import { planConvergence, planFullSize, planLoad } from "./convergence/plan.ts";
import { type ConvergenceResult, describeDivergence, runConvergence } from "./convergence/run.ts";
import { focuses } from "./focused/mod.ts";
import { type Focus, runFocused } from "./focused/run.ts";
import { foundingExperiments } from "./founding/mutants.ts";
import { runFounding } from "./founding/run.ts";
import { huntAll, huntSeedsMax } from "./main-mutants.ts";
import { readSeeds, recordUrl, writeSeeds } from "./main-seeds.ts";
import { watchRuns } from "./main-watchdog.ts";
import type { Experiment } from "./mutants/hunt.ts";
import { experiments } from "./mutants/mod.ts";
import { type Plan, withIdle } from "./plan.ts";
import { describeFailure, describePlan } from "./report.ts";
import { type RunResult, runSeed } from "./run.ts";
import { planMixedRun, planStoreRun } from "./store-plan.ts";

/** A normal run takes seconds. */
const hangsAfterMs = 240_000;
const fullSizeHangsAfterMs = 3_600_000;
/** Simulating an idle minute takes up to a quarter of this. */
const msPerIdleMinuteMax = 6_000;
/** The default of `--seeds` with `--rate`. */
const rateSeeds = 40;

const usage = `usage: npm run sim -- [--transactions] [--seeds N] [--from S] [--minutes M] [--fresh N] [--verbose]
                      [--idle-minutes N]
       npm run sim -- --focus NAME [--seeds N] [--from S] [--minutes M] [--fresh N]
       npm run sim -- --convergence [--full-size | --load] [--seeds N] [--from S] [--fresh N] [--verbose]
       npm run sim -- --mutants [--only NAME,...] [--seeds N] [--from S] [--rate] [--workers N] [--verbose]
       npm run sim -- --mutants --record [--only NAME,...] [--workers N]
       npm run sim -- --founding [--mutants] [--seeds N] [--from S]`;

async function main(): Promise<number> {
  const { values } = parseArgs({
    options: {
      seeds: { type: "string" },
      from: { type: "string" },
      minutes: { type: "string" },
      "idle-minutes": { type: "string" },
      fresh: { type: "string" },
      transactions: { type: "boolean" },
      focus: { type: "string" },
      founding: { type: "boolean" },
      convergence: { type: "boolean" },
      "full-size": { type: "boolean" },
      load: { type: "boolean" },
      mutants: { type: "boolean" },
      only: { type: "string" },
      rate: { type: "boolean" },
      record: { type: "boolean" },
      workers: { type: "string" },
      verbose: { type: "boolean" },
    },
  });
  const from = positiveInteger(values.from ?? "1", "--from");
  const seeds = values.seeds === undefined ? undefined : positiveInteger(values.seeds, "--seeds");
  const { founding = false, rate = false, transactions = false, verbose = false } = values;
  const { convergence = false } = values;
  const variant = (["full-size", "load"] as const).find((name) => values[name] === true);
  if (variant !== undefined && !convergence) throw new Error(`--${variant}: needs --convergence`);
  const isRecording = values.record === true;
  // A replay and a rate are about the seeds that they name.
  const usesRecord = values.mutants === true && values.from === undefined && !rate;
  if (isRecording && !usesRecord) throw new Error("--record: needs --mutants, without --from and --rate");
  if (values.mutants === true) {
    const hunt = { from, seedsMax: seeds ?? (rate ? rateSeeds : huntSeedsMax), triesAll: rate };
    const workers = positiveInteger(values.workers ?? String(availableParallelism()), "--workers");
    const chosen = chooseMutants(founding, values.only);
    const recorded = usesRecord ? readSeeds(recordUrl, print) : new Map<string, number>();
    const updated = new Map(recorded);
    const onCatch = (name: string, seed: number): void => void updated.set(name, seed);
    const code = await huntAll(chosen, { hunt, recorded, onCatch, workers, hangsAfterMs, verbose, print });
    const names = experiments.map(({ name }) => name);
    if (isRecording) writeSeeds(recordUrl, updated, names);
    return code;
  }
  if (founding) return searchFoundings(from, seeds ?? 300);
  const minutes = values.minutes === undefined ? undefined : Number(values.minutes);
  if (minutes !== undefined && !(minutes > 0)) throw new Error("--minutes: expected a positive number");
  const fresh = values.fresh === undefined ? 0 : positiveInteger(values.fresh, "--fresh");
  const untimed = fresh > 0 ? 0 : 10;
  const fixed = seeds ?? (minutes === undefined ? untimed : Number.POSITIVE_INFINITY);
  const focus = values.focus === undefined ? undefined : chooseFocus(values.focus);
  const idle = values["idle-minutes"];
  return search(chooseSeeds(from, fixed, fresh), {
    hashing: seeds === 1,
    minutes,
    idleMinutes: idle === undefined ? undefined : positiveInteger(idle, "--idle-minutes"),
    transactions,
    focus,
    convergence,
    variant,
    verbose,
  });
}

/** Yields `count` consecutive seeds starting at `from`, then `fresh` random ones. */
function* chooseSeeds(from: number, count: number, fresh: number): Generator<number> {
  for (let seed = from; seed < from + count; seed++) yield seed;
  const random = cryptoRandom();
  for (let i = 0; i < fresh; i++) yield 1_000_000 + random.below(1_000_000_000);
}

interface SearchOptions {
  readonly hashing: boolean;
  readonly minutes: number | undefined;
  /** The idle time before the faults of every seed. */
  readonly idleMinutes: number | undefined;
  /** Every seed has transactions across shards, snapshots and leases. */
  readonly transactions: boolean;
  readonly focus: Focus | undefined;
  readonly convergence: boolean;
  readonly variant: "full-size" | "load" | undefined;
  readonly verbose: boolean;
}

async function search(seeds: Iterable<number>, options: SearchOptions): Promise<number> {
  const { hashing, minutes, idleMinutes, transactions, focus, convergence, variant, verbose } = options;
  const planOf = (seed: number): Plan => {
    const plan = transactions ? planStoreRun(seed) : planMixedRun(seed);
    if (idleMinutes === undefined) return plan;
    const idleMs = idleMinutes * 60_000;
    return withIdle({ ...plan, early: false, driftsFromMs: idleMs }, idleMs);
  };
  const idleFlag = idleMinutes === undefined ? "" : `--idle-minutes ${idleMinutes} `;
  const replayFlags = `${transactions ? "--transactions " : ""}${idleFlag}`;
  const clock = realClock();
  const endMs = minutes === undefined ? Number.POSITIVE_INFINITY : clock.nowMs() + minutes * 60_000;
  const total = new Totals();
  const runMsMax = variant === "full-size" ? fullSizeHangsAfterMs : hangsAfterMs;
  const onRunStart = watchRuns(runMsMax + (idleMinutes ?? 0) * msPerIdleMinuteMax);
  for (const seed of seeds) {
    if (clock.nowMs() >= endMs) break;
    await releaseFinishedRuns();
    onRunStart(seed);
    if (convergence) {
      total.add(checkConvergence(seed, options));
      continue;
    }
    if (focus !== undefined) {
      const result = await runFocused(focus, seed, { hashing });
      total.add(result);
      if (result.violation !== undefined) print(result.report);
      if (result.trace !== undefined) print(`trace ${result.trace}`);
      continue;
    }
    const startMs = clock.nowMs();
    const result = runSeed(seed, { assembly: productAssembly, hashing, adjust: () => planOf(seed) });
    total.add(result);
    const ms = Math.round(clock.nowMs() - startMs);
    if (verbose)
      print(
        `${describePlan(result.plan)}: ${result.operations} operations, ${result.events} events, ${ms} ms`,
      );
    if (result.violation !== undefined) print(describeFailure(result, replayFlags));
    if (result.trace !== undefined) print(`trace ${result.trace}`);
  }
  if (verbose) print(`faults: ${JSON.stringify(total.faults)}`);
  if (transactions || convergence || focus !== undefined || verbose) print(total.describeExercised());
  if (total.failed > 0) print(`${total.failed} seeds failed`);
  print(total.describe());
  return total.failed === 0 ? 0 : 1;
}

function checkConvergence(seed: number, { variant, verbose }: SearchOptions): ConvergenceResult {
  const planOf =
    variant === undefined ? planConvergence : { "full-size": planFullSize, load: planLoad }[variant];
  const result = runConvergence(planOf(seed));
  if (verbose) print(result.events.join("\n"));
  if (result.violation !== undefined)
    print(describeDivergence(result, variant === undefined ? "--convergence" : `--convergence --${variant}`));
  return result;
}

class Totals {
  readonly faults: Record<string, number> = {};
  /** For each feature: how often it was exercised, and in how many seeds. */
  readonly #exercised = new Map<string, { times: number; seeds: number }>();
  run = 0;
  operations = 0;
  failed = 0;

  add(result: Pick<RunResult, "operations" | "violation" | "faults" | "exercised">): void {
    this.run += 1;
    this.operations += result.operations;
    if (result.violation !== undefined) this.failed += 1;
    for (const [kind, count] of Object.entries(result.faults)) {
      this.faults[kind] = (this.faults[kind] ?? 0) + count;
    }
    for (const [what, count] of Object.entries(result.exercised)) {
      const { times = 0, seeds = 0 } = this.#exercised.get(what) ?? {};
      this.#exercised.set(what, { times: times + count, seeds: seeds + 1 });
    }
  }

  describeExercised(): string {
    const lines = [...this.#exercised].map(
      ([what, { times, seeds }]) => `${what}: ${times} in ${seeds} seeds`,
    );
    return lines.sort().join("\n");
  }

  describe(): string {
    const faults = Object.values(this.faults).reduce((sum, count) => sum + count, 0);
    return `${this.run} seeds run, ${faults} faults injected, ${this.operations} operations checked`;
  }
}

function chooseFocus(name: string): Focus {
  const focus = focuses.find((other) => other.name === name);
  if (focus !== undefined) return focus;
  throw new Error(`--focus: expected one of ${focuses.map((other) => other.name).join(", ")}`);
}

/** @param only - names, separated by commas */
function chooseMutants(isFounding: boolean, only: string | undefined): readonly Experiment[] {
  const known = isFounding ? foundingExperiments : experiments;
  if (only === undefined) return known;
  return only.split(",").map((name) => {
    const experiment = known.find((other) => other.name === name);
    if (experiment === undefined) throw new Error(`--only: unknown mutant "${name}"`);
    return experiment;
  });
}

async function searchFoundings(from: number, seeds: number): Promise<number> {
  let [failed, formed] = [0, 0];
  for (let seed = from; seed < from + seeds; seed++) {
    await releaseFinishedRuns();
    const { violation, mustForm, events } = runFounding(seed);
    if (violation === undefined) formed += Number(mustForm);
    else {
      failed += 1;
      print([`seed ${seed}: ${violation.message}`, ...events].join("\n  "));
    }
  }
  print(`${seeds} seeds run, ${failed} failed, ${formed} had to form a cluster and did`);
  return failed === 0 ? 0 : 1;
}

/** A stopped node leaves promise callbacks, which keep its whole run in memory until they have run. */
function releaseFinishedRuns(): Promise<void> {
  return setImmediate();
}

function positiveInteger(text: string, flag: string): number {
  const value = Number(text);
  if (!Number.isSafeInteger(value) || value < 1) throw new Error(`${flag}: expected a positive integer`);
  return value;
}

function print(line: string): void {
  process.stdout.write(`${line}\n`);
}

try {
  process.exitCode = await main();
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${usage}\n`);
  process.exitCode = 2;
}
