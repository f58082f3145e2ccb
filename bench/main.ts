/** `npm run bench`: waits for a quiet machine, runs the parts and publishes their results. @module */
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { availableParallelism, loadavg } from "node:os";
import { join, resolve } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { CommanderError } from "commander";
import { root, Scope } from "#test/support";
import { parts } from "./parts.ts";
import { conditionsOf, describeEnvironment, type Environment } from "./report/machine.ts";
import { obstacleOf, replaceSection, startPage } from "./report/page.ts";
import { untilQuiet } from "./report/quiet.ts";
import { parseSettings, type Settings } from "./settings.ts";

const pagePath = join(root, "docs/benchmarks.md");

/** Stops the running servers, however the run ends. */
const scope = new Scope();

/** Prints a line, prefixed with the seconds since the start. */
function log(line: string): void {
  process.stdout.write(`${String(Math.round(performance.now() / 1000)).padStart(4)} s  ${line}\n`);
}

function editPage(change: (page: string) => string): void {
  writeFileSync(pagePath, change(readFileSync(pagePath, "utf8")));
}

/** @returns whether this run writes its results to the page */
function preparePage({ docs, only }: Settings, environment: Environment): boolean {
  if (!docs) return false;
  const obstacle = obstacleOf(readFileSync(pagePath, "utf8"), only, environment);
  if (obstacle === undefined) editPage((page) => startPage(page, only, environment));
  else log(`docs/benchmarks.md will not be updated: ${obstacle}`);
  return obstacle === undefined;
}

async function run(settings: Settings): Promise<void> {
  if (!existsSync("/proc/self/stat")) throw new Error("CPU and memory are read from /proc: this needs Linux");
  const loadMax = settings.loadMax ?? availableParallelism() / 4;
  await untilQuiet(loadMax, { load: () => loadavg()[0] ?? 0, pause, log });
  mkdirSync(resolve(settings.data), { recursive: true });
  const directory = mkdtempSync(join(resolve(settings.data), "run-"));
  const onSignal = (): void => {
    void scope.end().finally(() => {
      rmSync(directory, { recursive: true, force: true });
      process.exit(130);
    });
  };
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, onSignal);
  const environment = describeEnvironment(directory);
  process.stdout.write(`${conditionsOf(environment)}\n\n`);
  const isPublished = preparePage(settings, environment);
  for (const name of settings.only) {
    log(`== ${name}`);
    const own = join(directory, name);
    mkdirSync(own);
    const report = await parts[name]({ ...settings, directory: own, scope, log }).finally(() => scope.end());
    // After a failure the directory is kept, for its logs.
    rmSync(own, { recursive: true, force: true });
    process.stdout.write(`\n${report}\n\n`);
    if (isPublished) editPage((page) => replaceSection(page, name, report));
  }
  rmSync(directory, { recursive: true, force: true });
}

try {
  await run(parseSettings(process.argv.slice(2)));
} catch (error) {
  if (error instanceof CommanderError) process.exitCode = error.exitCode;
  else {
    process.stderr.write(`bench: ${error instanceof Error ? error.message : String(error)}\n`);
    process.exitCode = 1;
  }
}
