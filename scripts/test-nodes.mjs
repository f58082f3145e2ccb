// `npm run test:nodes` runs the tests of HTTP, and the integration tests of the client and the command, under
// other versions of Node. An argument selects a major version (`-- 24`), or is the path of a Node. A version
// that is not on the PATH is installed from conda-forge by micromamba.
//   --setup        only installs the versions, and prints the paths of their programs
//   --short FILES  runs only these test files, separated by commas
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { delimiter, dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { installFromConda, SetupError, say } from "./setup/machine.mjs";
import { pathFolders } from "./setup/plan.mjs";
import { readOutcome, reporterFlags, summaryOf } from "./test/report.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const vitest = join(root, "node_modules/vitest/vitest.mjs");
const allFiles = [
  ...["client", "command-line", "data-api"].map((name) => `test/integration/${name}.test.ts`),
  // These depend on details of `node:http`, which differ between versions.
  "router/http/",
  "client/requests/transport/",
  // This depends on how worker threads load a native library (R110).
  "test/integration/changed-installation.test.ts",
];
const reports = join(root, ".cache/test/nodes");

/**
 * @param {string} version - a major version, or a path
 * @returns {string} the path of its program
 */
function provide(version) {
  if (/^[\d.]+$/.test(version))
    return findOnPath(version) ?? join(installFromConda(root, `nodejs=${version}`), "node");
  if (!existsSync(version)) throw new SetupError(`${version} is neither a version nor the path of a program`);
  return resolve(version);
}

/** @param {string} version */
function findOnPath(version) {
  return pathFolders(process.env["PATH"])
    .map((folder) => resolve(folder, "node"))
    .find((node) => spawnSync(node, ["--version"], { encoding: "utf8" }).stdout?.startsWith(`v${version}.`));
}

/**
 * @param {string} name
 * @param {string} node - the path of its program
 * @param {string[]} args
 * @param {string} report - where vitest writes its counts
 */
function run(name, node, args, report) {
  say(`\n== ${name}`);
  const startMs = performance.now();
  // Processes that the tests start must use this Node too.
  const env = { ...process.env, PATH: `${dirname(node)}${delimiter}${process.env["PATH"]}` };
  const { status, signal, error } = spawnSync(node, args, { cwd: root, env, stdio: "inherit" });
  const badExits = status === 0 ? [] : [error?.message ?? `exited with ${signal ?? status}`];
  return { name, ms: performance.now() - startMs, ...readOutcome(report, badExits) };
}

/**
 * @param {{ version: string, node: string }[]} nodes
 * @param {string[] | undefined} shortFiles
 * @returns {number} the exit code
 */
function test(nodes, shortFiles) {
  const files = shortFiles ?? allFiles;
  // vitest ignores a name that matches no file.
  for (const file of files) if (!existsSync(join(root, file))) throw new SetupError(`${file} does not exist`);
  rmSync(reports, { recursive: true, force: true });
  mkdirSync(reports, { recursive: true });
  const results = nodes.map(({ version, node }, at) => {
    const report = join(reports, `${at}`);
    const args = [vitest, "run", "--mode=built", ...reporterFlags(report), ...files];
    return run(`tests under Node ${version}`, node, args, report);
  });
  const passed = results.reduce((sum, result) => sum + result.passed, 0);
  const failed = results.reduce((sum, result) => sum + result.failed, 0);
  say(`\n== summary\n${summaryOf(results)}\n${passed} passed, ${failed} failed`);
  return failed === 0 ? 0 : 1;
}

const { values, positionals } = parseArgs({
  options: { setup: { type: "boolean" }, short: { type: "string" } },
  allowPositionals: true,
});
const versions = positionals.length > 0 ? positionals : ["22", "24", "26"];
try {
  const nodes = versions.map((version) => ({ version, node: provide(version) }));
  if (values.setup === true) for (const { node } of nodes) say(node);
  else process.exitCode = test(nodes, values.short?.split(","));
} catch (error) {
  if (!(error instanceof SetupError)) throw error;
  process.stderr.write(`kvorum: ${error.message}\n`);
  process.exitCode = 2;
}
