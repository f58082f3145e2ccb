/** `npm run bench`: waits for a quiet machine, runs the parts and publishes their results. @module */
import { fork } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, loadavg } from "node:os";
import { dirname, join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { CommanderError } from "commander";
import { root } from "#test/support";
import { describeCores, meterCores, notFree } from "./report/cores.ts";
import { conditionsOf, describeEnvironment, type Environment } from "./report/machine.ts";
import {
  headlinesOf,
  isWholeRun,
  type PartResult,
  pages,
  type Results,
  renderPage,
  startResults,
} from "./report/page.ts";
import { untilQuiet } from "./report/quiet.ts";
import { formatNumber } from "./report/table.ts";
import { type PartName, parseSettings, type Settings } from "./settings.ts";

/** The results that the pages show, which a later `--only` adds to. */
const resultsPath = join(root, ".cache/bench/results.json");

const argv = process.argv.slice(2);
let isInterrupted = false;

function print(text: string): void {
  process.stdout.write(`${text}\n`);
}

function publish(results: Results): void {
  mkdirSync(dirname(resultsPath), { recursive: true });
  writeFileSync(resultsPath, JSON.stringify(results, undefined, 2));
  for (const [page, sections] of Object.entries(pages)) {
    const path = join(root, page);
    writeFileSync(path, renderPage(readFileSync(path, "utf8"), sections, results));
  }
}

/**
 * @returns the results that this run adds to, or undefined if it only prints its own
 * @throws Error if a whole run could not write the pages, since its hours would then be in vain
 */
function preparePages({ docs, only }: Settings, environment: Environment): Results | undefined {
  if (!docs) {
    print("The pages will not be updated, because of a flag.");
    return undefined;
  }
  const stored = existsSync(resultsPath) ? JSON.parse(readFileSync(resultsPath, "utf8")) : undefined;
  const started = startResults(stored, only, environment);
  if ("obstacle" in started) {
    if (isWholeRun(only))
      throw new Error(`the pages cannot be updated: ${started.obstacle}; --no-docs only prints the results`);
    print(`The pages will not be updated: ${started.obstacle}`);
    return undefined;
  }
  publish(started);
  return started;
}

/** @returns undefined if the part failed, or took longer than its limit */
async function runPart(name: PartName, directory: string, limitMs: number): Promise<PartResult | undefined> {
  mkdirSync(directory);
  const program = fileURLToPath(new URL("./part.js", import.meta.url));
  const child = fork(program, [name, directory, ...argv], { timeout: Math.ceil(limitMs) });
  let result: PartResult | undefined;
  child.once("message", (message: PartResult) => {
    result = message;
  });
  const onSignal = (): void => {
    isInterrupted = true;
    child.kill();
  };
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, onSignal);
  await once(child, "close");
  for (const signal of ["SIGINT", "SIGTERM"]) process.off(signal, onSignal);
  return result;
}

async function run(settings: Settings): Promise<void> {
  if (!existsSync("/proc/self/stat")) throw new Error("CPU and memory are read from /proc: this needs Linux");
  const loadMax = settings.loadMax ?? availableParallelism() / 4;
  await untilQuiet(loadMax, { load: () => loadavg()[0] ?? 0, pause, log: print });
  mkdirSync(resolve(settings.data), { recursive: true });
  const directory = mkdtempSync(join(resolve(settings.data), "run-"));
  const environment = describeEnvironment(directory);
  print(`${conditionsOf(environment)}\n`);
  const published = preparePages(settings, environment);
  let results = published ?? { environment, parts: {} };
  const summary: string[] = [];
  const failed: PartName[] = [];
  for (const name of settings.only) {
    print(`== ${name}`);
    const own = join(directory, name);
    const [startMs, cores] = [performance.now(), meterCores()];
    const result = await runPart(name, own, settings.partMinutesMax * 60_000);
    if (isInterrupted) break;
    const minutes = formatNumber((performance.now() - startMs) / 60_000, 1);
    summary.push(`${name}: ${minutes} min, ${describeCores(cores())}, ${outcomeOf(result)}`);
    print(`== ${summary.at(-1)}\n`);
    if (result === undefined) {
      failed.push(name);
      continue;
    }
    print(`${result.report}\n`);
    results = { ...results, parts: { ...results.parts, [name]: result } };
    if (published !== undefined) publish(results);
    rmSync(own, { recursive: true, force: true });
  }
  print(`== The README's table\n\n${headlinesOf(results)}\n\n== Summary\n\n${summary.join("\n")}`);
  if (failed.length > 0) throw new Error(`repeat with --only ${failed.join(",")}; logs are in ${directory}`);
  rmSync(directory, { recursive: true, force: true });
  if (isInterrupted) process.exitCode = 130;
}

function outcomeOf(result: PartResult | undefined): string {
  if (result === undefined) return "FAILED";
  return result.report.includes(notFree) ? `has a latency whose cores were ${notFree}` : "ok";
}

try {
  await run(parseSettings(argv));
} catch (error) {
  if (error instanceof CommanderError) process.exitCode = error.exitCode;
  else {
    process.stderr.write(`bench: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = 1;
  }
}
