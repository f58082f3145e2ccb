/**
 * The `npm run sim` command: searches seeds for bugs, or verifies that the mutants are caught.
 * @module
 */
import process from "node:process";
import { parseArgs } from "node:util";
import { cryptoRandom, realClock } from "#runtime";
import { productAssembly } from "./cluster/product-assembly.ts";
import { foundingMutants, huntFounding } from "./founding/mutants.ts";
import { runFounding } from "./founding/run.ts";
import { watchRuns } from "./main-watchdog.ts";
import { hunt } from "./mutants/hunt.ts";
import { mutants } from "./mutants/mod.ts";
import { describeFailure, describePlan } from "./report.ts";
import { type RunResult, runSeed } from "./run.ts";
import { planMixedRun, planStoreRun } from "./store-plan.ts";

/** A normal run takes seconds. */
const hangsAfterMs = 240_000;

const usage = `usage: npm run sim -- [--transactions] [--seeds N] [--from S] [--minutes M] [--fresh N] [--verbose]
       npm run sim -- --mutants [--only NAME,...] [--seeds N] [--from S]
       npm run sim -- --founding [--mutants] [--seeds N] [--from S]`;

function main(): number {
  const { values } = parseArgs({
    options: {
      seeds: { type: "string" },
      from: { type: "string" },
      minutes: { type: "string" },
      fresh: { type: "string" },
      transactions: { type: "boolean" },
      founding: { type: "boolean" },
      mutants: { type: "boolean" },
      only: { type: "string" },
      verbose: { type: "boolean" },
    },
  });
  const from = positiveInteger(values.from ?? "1", "--from");
  const seeds = values.seeds === undefined ? undefined : positiveInteger(values.seeds, "--seeds");
  if (values.founding === true)
    return (values.mutants === true ? runFoundingMutants : searchFoundings)(from, seeds ?? 300);
  if (values.mutants === true) return runMutants(from, seeds ?? 300, values.only, values.verbose === true);
  const minutes = values.minutes === undefined ? undefined : Number(values.minutes);
  if (minutes !== undefined && !(minutes > 0)) throw new Error("--minutes: expected a positive number");
  const fresh = values.fresh === undefined ? 0 : positiveInteger(values.fresh, "--fresh");
  const untimed = fresh > 0 ? 0 : 10;
  const fixed = seeds ?? (minutes === undefined ? untimed : Number.POSITIVE_INFINITY);
  const { transactions = false, verbose = false } = values;
  return search(chooseSeeds(from, fixed, fresh), { hashing: seeds === 1, minutes, transactions, verbose });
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
  /** Every seed has transactions across shards, snapshots and leases. */
  readonly transactions: boolean;
  readonly verbose: boolean;
}

function search(seeds: Iterable<number>, { hashing, minutes, transactions, verbose }: SearchOptions): number {
  const planOf = transactions ? planStoreRun : planMixedRun;
  const clock = realClock();
  const endMs = minutes === undefined ? Number.POSITIVE_INFINITY : clock.nowMs() + minutes * 60_000;
  const total = new Totals();
  const onRunStart = watchRuns(hangsAfterMs);
  for (const seed of seeds) {
    if (clock.nowMs() >= endMs) break;
    onRunStart(seed);
    const startMs = clock.nowMs();
    const result = runSeed(seed, { assembly: productAssembly, hashing, adjust: () => planOf(seed) });
    total.add(result);
    const ms = Math.round(clock.nowMs() - startMs);
    if (verbose)
      print(
        `${describePlan(result.plan)}: ${result.operations} operations, ${result.events} events, ${ms} ms`,
      );
    if (result.violation !== undefined) print(describeFailure(result, transactions ? "--transactions " : ""));
    if (result.trace !== undefined) print(`trace ${result.trace}`);
  }
  if (verbose) print(`faults: ${JSON.stringify(total.faults)}`);
  if (transactions || verbose) print(total.describeExercised());
  if (total.failed > 0) print(`${total.failed} seeds failed`);
  print(total.describe());
  return total.failed === 0 ? 0 : 1;
}

class Totals {
  readonly faults: Record<string, number> = {};
  /** For each feature: how often it was exercised, and in how many seeds. */
  readonly #exercised = new Map<string, { times: number; seeds: number }>();
  run = 0;
  operations = 0;
  failed = 0;

  add(result: RunResult): void {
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

function runMutants(from: number, seedsMax: number, only: string | undefined, verbose: boolean): number {
  const chosen = mutants.filter((mutant) => only === undefined || only.split(",").includes(mutant.name));
  if (chosen.length === 0) throw new Error(`--only: unknown mutant "${only}"`);
  let missed = 0;
  for (const mutant of chosen) {
    const found = hunt(mutant, { from, seedsMax, assembly: productAssembly });
    if (found === undefined) missed += 1;
    else if (verbose) print(describeFailure(found.result));
    print(
      found === undefined
        ? `mutant ${mutant.name}: missed`
        : `mutant ${mutant.name}: caught (seed ${found.seed})`,
    );
  }
  return missed === 0 ? 0 : 1;
}

function searchFoundings(from: number, seeds: number): number {
  let [failed, formed] = [0, 0];
  for (let seed = from; seed < from + seeds; seed++) {
    const { violation, mustForm, events } = runFounding(seed);
    if (violation === undefined) formed += Number(mustForm);
    else {
      failed += 1;
      print([`seed ${seed}: ${violation}`, ...events].join("\n  "));
    }
  }
  print(`${seeds} seeds run, ${failed} failed, ${formed} had to form a cluster and did`);
  return failed === 0 ? 0 : 1;
}

function runFoundingMutants(from: number, seedsMax: number): number {
  let missed = 0;
  for (const mutant of foundingMutants) {
    const seed = huntFounding(mutant, from, seedsMax);
    if (seed === undefined) missed += 1;
    print(`mutant ${mutant.name}: ${seed === undefined ? "missed" : `caught (seed ${seed})`}`);
  }
  return missed === 0 ? 0 : 1;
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
  process.exitCode = main();
} catch (error) {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${usage}\n`);
  process.exitCode = 2;
}
