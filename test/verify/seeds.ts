/** Runs consecutive simulator seeds in batches, each in its own process, on all cores. @module */
import process from "node:process";
import { minutesMs } from "./host.ts";
import { full, type Options } from "./options.ts";
import {
  byExitCode,
  interrupted,
  type Part,
  type PartContext,
  passed,
  type Verdict,
  verdictOf,
} from "./part.ts";

/**
 * Bounds the memory of a process, and the work that an interruption loses. Smaller batches spend much of
 * their time compiling.
 */
const batchSeedsMax = 100;
const batchLimitMs = minutesMs(20);

/** The program of each npm script that takes `--seeds` and `--from`. */
const scripts = { sim: "dist/sim/main.js", packets: "dist/node/packets/main.js" } as const;

type Search = readonly [script: keyof typeof scripts, ...flags: string[]];

export function seedsPart(name: string, summary: string, search: Search, options: Options): Part {
  const { seeds, from } = options;
  return {
    name,
    summary,
    options: from === undefined ? `${seeds} seeds` : `${seeds} seeds from ${from}`,
    isShort: seeds < full.seeds,
    needs: [],
    limitMs: batchLimitMs,
    run: (context) => runBatches(context, search, options),
  };
}

async function runBatches(
  context: PartContext,
  [script, ...flags]: Search,
  options: Options,
): Promise<Verdict> {
  const { host, log } = context;
  // A resumed run keeps its seeds, so that fresh ones cannot hide a failure.
  let progress = context.progress ?? {
    from: options.from ?? host.freshSeed(),
    batchSeeds: Math.min(batchSeedsMax, Math.ceil(options.seeds / host.cores)),
    passed: [],
  };
  context.saveProgress(progress);
  const { from, batchSeeds } = progress;
  const end = from + options.seeds;
  const batches = Array.from(
    { length: Math.ceil(options.seeds / batchSeeds) },
    (_, i) => from + i * batchSeeds,
  );
  const kept = new Set(progress.passed);
  const waiting = batches.filter((first) => !kept.has(first));
  host.say(`  seeds ${from} to ${end - 1}; ${waiting.length} of ${batches.length} batches to run`);

  const failures: string[] = [];
  const work = async (): Promise<void> => {
    for (let first = waiting.shift(); first !== undefined; first = waiting.shift()) {
      const args = [...flags, "--seeds", `${Math.min(batchSeeds, end - first)}`, "--from", `${first}`];
      const argv = [process.execPath, scripts[script], ...args];
      const outcome = await host.run({ argv, limitMs: batchLimitMs, log });
      const { result, reason } = verdictOf(outcome, batchLimitMs, byExitCode);
      if (result === "interrupted") return;
      if (result === "failed") failures.push(`npm run ${script} -- ${args.join(" ")}: ${reason}`);
      else {
        progress = { ...progress, passed: [...progress.passed, first] };
        context.saveProgress(progress);
      }
    }
  };
  await Promise.all(Array.from({ length: host.cores }, work));
  if (failures.length > 0)
    return {
      result: "failed",
      reason: `${failures.length} of ${batches.length} batches, first ${failures[0]}`,
    };
  if (progress.passed.length === batches.length) return passed;
  return { ...interrupted, reason: `${progress.passed.length} of ${batches.length} batches have passed` };
}
