// `npm test` sets the machine up and runs every stage, without the tests that have the tag `slow`.
// `npm run test:slow` runs those. `npm run test:fast` runs the type check, the linter and the unit tests, or
// with `-- FOLDER` that folder's tests. A failure does not stop later stages, so one run reports everything.
// The last line is `N passed, N failed`.
import { spawn, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { countsChildren, cpuMs } from "./test/cpu-time.mjs";
import {
  costsOf,
  failuresOf,
  readOutcome,
  reporterFlags,
  skipsOf,
  summaryOf,
  totalOf,
} from "./test/report.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const bin = (/** @type {string} */ name) => join(root, "node_modules/.bin", name);
const [mode, ...folders] = process.argv.slice(2);
const isFast = mode === "fast";
const isSlow = mode === "slow";
const reports = join(root, isSlow ? ".cache/test/slow" : ".cache/test");
/** @type {Record<"compiler" | "heap", string[]>} */
const v8Flags = JSON.parse(readFileSync(join(root, "sim/v8-flags.json"), "utf8"));

/** At the lowest priority, a background stage would get almost no CPU time on a busy machine. */
const backgroundNiceness = 5;

/**
 * The CPU time that each stage of `npm test` should stay within in a fresh clone, in seconds. The summary
 * reports it, and an excess is no failure (test/README.md).
 * @type {Readonly<Record<string, number>>}
 */
const budgetsS = {
  "set-up": 50,
  "type check": 35,
  "type check of the scripts": 2,
  "type check of the dashboard": 3,
  lint: 40,
  simulation: 10,
  "unit tests": 90,
  "simulated tests": 85,
  "system, isolated tests": 65,
  "timing, integration tests": 60,
};

/**
 * Each worker loads and optimises the server again, which costs more than most test files. Two stages run at
 * a time, so each takes half of the cores. The slow tests run long enough to repay more workers.
 */
const maxWorkers = mode === undefined ? "50%" : "100%";

/**
 * @typedef {object} Stage
 * @property {string} name
 * @property {string[]} command
 * @property {NodeJS.ProcessEnv} [env]
 * @property {string | undefined} [report] - where vitest writes its counts; a stage without a report
 *   counts as one test
 * @property {boolean} [isBackground] - runs at low priority beside the stages after it, and prints its output
 *   at the end
 */

/**
 * @param {string[]} projects - of vitest.config.ts
 * @returns {Stage}
 */
function vitest(...projects) {
  const report = join(reports, projects.join("-"));
  const selection = projects.map((project) => `--project=${project}`);
  // The fast run builds nothing, so it tests the sources.
  const flags = ["--silent=passed-only", ...(isFast ? [] : ["--mode=built"]), ...reporterFlags(report)];
  const command = [
    process.execPath,
    "node_modules/vitest/vitest.mjs",
    "run",
    ...selection,
    `--tags-filter=${isSlow ? "slow" : "!slow"}`,
    `--maxWorkers=${maxWorkers}`,
    ...flags,
  ];
  return { name: `${projects.join(", ")} tests`, command, report };
}

/** @returns {Stage} the tests of `folders` that need no build and are not slow */
function folderTests() {
  const { command, report } = vitest("unit", "simulated", "system", "isolated");
  return { name: `tests of ${folders.join(", ")}`, command: [...command, ...folders], report };
}

/** The compiler is a Go program. This setting makes it collect its garbage less often. */
const compilerEnv = { ...process.env, GOGC: "300" };

/**
 * Checks what has changed since the last check of a project.
 * @param {string} name
 * @param {string} folder - of its tsconfig.json
 * @returns {Stage}
 */
function typeCheck(name, folder) {
  const state = join(root, ".cache/types", folder, "tsconfig.tsbuildinfo");
  // Each further checker resolves the shared types again.
  const flags = ["--incremental", "--tsBuildInfoFile", state, "--checkers", "1"];
  return { name, command: [bin("tsc"), "-p", folder, ...flags], env: compilerEnv };
}

/**
 * @param {...string} seeds - the flags that select them
 * @returns {Stage}
 */
function simulation(...seeds) {
  const command = [process.execPath, ...v8Flags.compiler, ...v8Flags.heap, "dist/sim/main.js", ...seeds];
  return { name: "simulation", command, isBackground: true };
}

/** @type {Stage} */
const lint = {
  name: "lint",
  command: [bin("biome"), "check", "--diagnostic-level=error", ...(folders.length > 0 ? folders : ["."])],
};

/** @type {Stage[]} */
const testStages = [
  vitest("unit"),
  // Results under a virtual clock do not depend on real time, so this stage uses the CPU time that the later
  // ones leave while they wait.
  { ...vitest("simulated"), isBackground: true },
  vitest("system", "isolated"),
  vitest("timing", "integration"),
];

/** @returns {Stage[]} cheap stages first, so that their failures show early */
function chooseStages() {
  if (isSlow) return [simulation("--from", "2", "--seeds", "5", "--fresh", "2"), ...testStages];
  const types = typeCheck("type check", ".");
  if (isFast) return [types, lint, folders.length > 0 ? folderTests() : vitest("unit")];
  return [
    { ...lint, isBackground: true },
    simulation("--seeds", "1"),
    types,
    typeCheck("type check of the scripts", "scripts"),
    typeCheck("type check of the dashboard", "web"),
    ...testStages,
  ];
}

/** @type {Set<import("node:child_process").ChildProcess>} */
const running = new Set();
/** @type {NodeJS.Signals | undefined} */
let interrupted;
for (const signal of /** @type {const} */ (["SIGINT", "SIGTERM", "SIGHUP"])) {
  process.on(signal, () => {
    interrupted ??= signal;
    for (const child of running) child.kill(signal);
  });
}

/**
 * @param {Stage} stage
 * @returns {Promise<{ badExits: string[], output: string }>} how it exited if it failed, and the output of a
 *   background stage
 */
function run({ command: [program = "", ...args], env = process.env, isBackground = false }) {
  return new Promise((resolve) => {
    const child = spawn(program, args, {
      cwd: root,
      env,
      stdio: isBackground ? ["ignore", "pipe", "pipe"] : "inherit",
    });
    running.add(child);
    if (isBackground && child.pid !== undefined) setPriority(child.pid, backgroundNiceness);
    let output = "";
    for (const stream of [child.stdout, child.stderr]) {
      stream?.setEncoding("utf8").on("data", (text) => {
        output += text;
      });
    }
    child.on("error", (error) => resolve({ badExits: [`did not start: ${error.message}`], output }));
    child.on("close", (code, signal) => {
      running.delete(child);
      const badExits = code === 0 ? [] : [signal === null ? `exit code ${code}` : `killed by ${signal}`];
      resolve({ badExits, output });
    });
  });
}

/** @type {import("./test/report.mjs").Result[]} */
const results = [];
let recordedCpuMs = 0;

/**
 * Adds a stage that has just ended to the results. Linux adds the CPU time of a process to its parent's when
 * it ends, so the time since the last call is this stage's, even if others are running.
 * @param {string} name
 * @param {number} ms - its wall time
 * @param {import("./test/report.mjs").Outcome} outcome
 */
function record(name, ms, outcome) {
  const previousMs = recordedCpuMs;
  recordedCpuMs = cpuMs();
  const cost = countsChildren ? { cpuMs: recordedCpuMs - previousMs } : {};
  const budgetS = mode === undefined ? budgetsS[name] : undefined;
  results.push({ name, ms, ...cost, budgetS, ...outcome });
}

/**
 * @param {Stage} stage
 * @returns {Promise<string>} the heading and output of a background stage; empty for any other
 */
async function perform(stage) {
  const { name, report, isBackground } = stage;
  const heading = `\n== ${name}\n`;
  if (!isBackground) process.stdout.write(heading);
  const startMs = performance.now();
  const { badExits, output } = await run(stage);
  record(name, performance.now() - startMs, readOutcome(report, badExits));
  return isBackground ? heading + output : "";
}

if (!isFast && folders.length > 0) {
  process.stderr.write("only npm run test:fast takes folders\n");
  process.exit(2);
}
const setupArgs = ["scripts/setup.mjs", isFast ? "packages" : "test"];
const setup = spawnSync(process.execPath, setupArgs, { cwd: root, env: compilerEnv, stdio: "inherit" });
record("set-up", performance.now(), { passed: 0, failed: setup.status === 0 ? 0 : 1, causes: [] });
rmSync(reports, { recursive: true, force: true });
mkdirSync(reports, { recursive: true });
const outputs = [];
const stages = chooseStages();
for (const stage of stages) {
  if (interrupted !== undefined) break;
  outputs.push(stage.isBackground ? perform(stage) : await perform(stage));
}
process.stdout.write((await Promise.all(outputs)).join(""));
const total = totalOf(results, performance.now());
const { passed, failed } = total;
const failures = results.flatMap((result) => failuresOf(result.name, result));
const written = stages.flatMap(({ report }) => report ?? []);
process.stdout.write(`\n== CPU time of the most expensive test files\n${costsOf(written)}`);
process.stdout.write(`\n== summary\n${summaryOf([...results, total])}${skipsOf(written)}`);
if (interrupted !== undefined) {
  process.stdout.write(`\nstopped by ${interrupted}\n`);
  process.exitCode = 128 + constants.signals[interrupted];
} else {
  if (failures.length > 0) process.stdout.write(`\nfailed: ${failures.join(", ")}\n`);
  process.exitCode = failed > 0 ? 1 : 0;
}
process.stdout.write(`\n${passed} passed, ${failed} failed\n`);
