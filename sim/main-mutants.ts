/**
 * `npm run sim -- --mutants`: hunts the mutants in worker processes that share one queue.
 * @module
 */
import { type ChildProcess, fork } from "node:child_process";
import { readFileSync } from "node:fs";
import process from "node:process";
import { fileURLToPath } from "node:url";
import { entryOf } from "./checker/entry-of.ts";
import type { SeedRecord } from "./main-seeds.ts";
import type { Experiment, HuntOptions, HuntResult } from "./mutants/hunt.ts";

/** At least one of eight seeds exposes a mutant, which makes a miss less likely than 1 in 10^8. */
export const huntSeedsMax = 150;
/** At that rate, only one hunt in 200 needs more seeds than this. */
const warnsAfterSeeds = 40;

/** These save CPU time in the compiler and the garbage collector, as in the workers of the tests. */
const v8Flags: Record<"compiler" | "heap", string[]> = JSON.parse(
  // This program runs from `dist/`, and the file is in the source tree.
  readFileSync(new URL("../../sim/v8-flags.json", import.meta.url), "utf8"),
);

export interface HuntRequest extends HuntOptions {
  readonly name: string;
}

export type WorkerMessage =
  | { readonly kind: "running"; readonly seed: number }
  | { readonly kind: "done"; readonly result: HuntResult; readonly cpuMs: number };

export interface MutantsOptions {
  readonly hunt: HuntOptions;
  readonly recorded: SeedRecord;
  /** Called with the seed that has caught a mutant. */
  readonly onCatch: (name: string, seed: number) => void;
  readonly workers: number;
  readonly hangsAfterMs: number;
  readonly verbose: boolean;
  readonly print: (line: string) => void;
}

/** @returns the exit code */
export async function huntAll(chosen: readonly Experiment[], options: MutantsOptions): Promise<number> {
  const { hunt, recorded, workers, hangsAfterMs, verbose, print } = options;
  const queue = groupByControl(chosen, options);
  const failed: string[] = [];
  let totalCpuMs = 0;
  let stale = 0;
  const work = async (): Promise<void> => {
    let worker: ChildProcess | undefined;
    for (const name of takeGroups(queue)) {
      worker ??= startWorker();
      const response = await request(
        worker,
        { ...hunt, name, recordedSeed: recorded.get(name) },
        hangsAfterMs,
      );
      if (response.kind === "exited") {
        worker = undefined;
        failed.push(name);
        print(`mutant ${name}: FAILED: ${response.why}`);
        continue;
      }
      const { result, cpuMs } = response;
      totalCpuMs += cpuMs;
      if (result.outcome === "caught" && result.first !== undefined) options.onCatch(name, result.first.seed);
      else failed.push(name);
      if (result.tried > result.catches) stale += 1;
      if (result.first !== undefined && (verbose || result.outcome === "broken")) print(result.first.report);
      print(`mutant ${name}: ${describe(result, cpuMs, hunt)}`);
      for (const warning of warningsOf(result)) print(`  warning: ${warning}`);
    }
    worker?.disconnect();
  };
  await Promise.all(Array.from({ length: workers }, work));
  if (failed.length > 0) print(`failed: ${failed.join(", ")}`);
  if (stale > 0 && recorded.size > 0)
    print(`${stale} hunts needed a second seed; --record updates the first`);
  print(`${Math.round(totalCpuMs / 1000)} s of CPU time`);
  print(`${chosen.length - failed.length} passed, ${failed.length} failed`);
  return failed.length === 0 ? 0 : 1;
}

function startWorker(): ChildProcess {
  const file = fileURLToPath(new URL("main-mutants-worker.js", import.meta.url));
  return fork(file, { execArgv: [...v8Flags.compiler, ...v8Flags.heap, ...process.execArgv] });
}

/** Groups the mutants whose first seeds have the same control run, so that one worker runs it once. */
function groupByControl(chosen: readonly Experiment[], { hunt, recorded }: MutantsOptions): string[][] {
  const groups = new Map<string, string[]>();
  for (const experiment of chosen) {
    const { name } = experiment;
    const control = experiment.controlOf?.(recorded.get(name) ?? hunt.from);
    entryOf(groups, control ?? name, () => []).push(name);
  }
  return [...groups.values()];
}

/** Removes one group at a time from the queue, and yields its names. */
function* takeGroups(queue: string[][]): Generator<string> {
  for (let group = queue.shift(); group !== undefined; group = queue.shift()) yield* group;
}

type WorkerResponse =
  Extract<WorkerMessage, { kind: "done" }> | { readonly kind: "exited"; readonly why: string };

/** Kills a worker whose run hangs inside one event. */
function request(worker: ChildProcess, job: HuntRequest, hangsAfterMs: number): Promise<WorkerResponse> {
  return new Promise((resolve) => {
    let seed = job.recordedSeed ?? job.from;
    const end = (response: WorkerResponse): void => {
      clearTimeout(watchdog);
      worker.off("message", onMessage).off("exit", onExit);
      resolve(response);
    };
    const onMessage = (message: WorkerMessage): void => {
      if (message.kind === "done") return end(message);
      seed = message.seed;
      watchdog.refresh();
    };
    const onExit = (code: number | null, signal: string | null): void =>
      end({ kind: "exited", why: `its worker exited with ${signal ?? code} in seed ${seed}` });
    const watchdog = setTimeout(() => {
      end({ kind: "exited", why: `seed ${seed} is still running after ${hangsAfterMs / 1000} s` });
      worker.kill("SIGKILL");
    }, hangsAfterMs);
    worker.on("message", onMessage).on("exit", onExit).send(job);
  });
}

function describe({ outcome, tried, catches, first }: HuntResult, cpuMs: number, hunt: HuntOptions): string {
  const cost = `${tried} tried, ${(cpuMs / 1000).toFixed(1)} s`;
  if (first === undefined) return `missed (${cost}): FAILED: its patch has no effect, or no check sees it`;
  if (outcome === "broken") return `broken (seed ${first.seed}, ${cost}): FAILED: ${first.violation}`;
  const found = hunt.triesAll === true ? `${Math.round((100 * catches) / tried)} %` : `seed ${first.seed}`;
  return `caught (${found}, ${cost}): ${first.violation}`;
}

/** A broken plan fails the same way in every seed. */
const warningsMax = 3;

function warningsOf({ outcome, tried, catches, warnings }: HuntResult): string[] {
  const isRare = outcome === "caught" && tried > catches * warnsAfterSeeds;
  return [
    ...(isRare ? [`a catch took more than ${warnsAfterSeeds} seeds; measure the plan with --rate`] : []),
    ...warnings.slice(0, warningsMax),
  ];
}
