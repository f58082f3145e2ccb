// `npm test`: sets the machine up, then runs every check in turn. All of them run, whatever fails, so that
// one run tells everything; the last line is `N passed, N failed`.
import { spawn, spawnSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { constants } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { failuresOf, readOutcome, reporterFlags, summaryOf } from "./test/report.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const reports = join(root, ".cache/test");
const bin = (/** @type {string} */ name) => join(root, "node_modules/.bin", name);

/**
 * @typedef {object} Check
 * @property {string} name
 * @property {string[][]} commands - run side by side; all must end well
 * @property {string} [report] - where vitest leaves its counts; without one, the check counts as one test
 */

/**
 * @param {string} name
 * @param {string} project - of vitest.config.ts
 * @returns {Check}
 */
function vitest(name, project) {
  const report = join(reports, project);
  return {
    name,
    commands: [
      [bin("vitest"), "run", "--project", project, "--silent=passed-only", ...reporterFlags(report)],
    ],
    report,
  };
}

/**
 * @param {number} from
 * @returns {string[]} the command that simulates ten seeds, and one that nobody has run before
 */
function tenSeeds(from) {
  return [process.execPath, "dist/sim/main.js", "--seeds", "10", "--from", `${from}`, "--fresh", "1"];
}

/** Cheap ones first: what they find makes the dear ones pointless. @type {Check[]} */
const checks = [
  { name: "type check", commands: [[bin("tsc"), "-p", "tsconfig.json", "--noEmit"]] },
  { name: "type check of the scripts", commands: [[bin("tsc"), "-p", "scripts/tsconfig.json"]] },
  { name: "lint", commands: [[bin("biome"), "check", "--diagnostic-level=error", "."]] },
  vitest("direction of imports", "direction"),
  vitest("unit tests", "unit"),
  vitest("golden Raft scripts", "golden"),
  vitest("simulated scenarios", "scenarios"),
  // A search has one thread: in one piece it would leave a core idle.
  { name: "simulation", commands: [tenSeeds(1), tenSeeds(11)] },
  vitest("integration tests", "integration"),
];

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
 * @param {string[]} command
 * @returns {Promise<string[]>} how it ended if it failed; empty otherwise
 */
function run([program = "", ...args]) {
  return new Promise((resolve) => {
    const child = spawn(program, args, { cwd: root, stdio: "inherit" });
    running.add(child);
    child.on("error", (error) => resolve([`did not start: ${error.message}`]));
    child.on("close", (code, signal) => {
      running.delete(child);
      resolve(code === 0 ? [] : [signal === null ? `exit code ${code}` : `killed by ${signal}`]);
    });
  });
}

/** @type {Parameters<typeof summaryOf>[0][number][]} */
const stages = [];

/** @param {Check} check */
async function perform({ name, commands, report }) {
  process.stdout.write(`\n== ${name}\n`);
  const startMs = performance.now();
  const badExits = (await Promise.all(commands.map(run))).flat();
  stages.push({ name, ms: performance.now() - startMs, ...readOutcome(report, badExits) });
}

const setupStartMs = performance.now();
const setup = spawnSync(process.execPath, ["scripts/setup.mjs"], { cwd: root, stdio: "inherit" });
const setupMs = performance.now() - setupStartMs;
stages.push({ name: "set-up", ms: setupMs, passed: 0, failed: setup.status === 0 ? 0 : 1, causes: [] });
rmSync(reports, { recursive: true, force: true });
mkdirSync(reports, { recursive: true });
for (const check of checks) {
  if (interrupted !== undefined) break;
  await perform(check);
}
const passed = stages.reduce((sum, stage) => sum + stage.passed, 0);
const failed = stages.reduce((sum, stage) => sum + stage.failed, 0);
const failures = stages.flatMap((stage) => failuresOf(stage.name, stage));
process.stdout.write(`\n== summary\n${summaryOf(stages)}`);
if (interrupted !== undefined) {
  process.stdout.write(`\nstopped by ${interrupted}\n`);
  process.exitCode = 128 + constants.signals[interrupted];
} else {
  if (failures.length > 0) process.stdout.write(`\nfailed: ${failures.join(", ")}\n`);
  process.exitCode = failed > 0 ? 1 : 0;
}
process.stdout.write(`\n${passed} passed, ${failed} failed\n`);
