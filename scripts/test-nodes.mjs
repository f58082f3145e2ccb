// `npm run test:nodes` runs the tests of HTTP, and the integration tests of the client and the command, under
// other versions of Node, which micromamba installs from conda-forge. An argument selects a major version
// (`-- 24`), or is the path of a Node that is already installed. With `--setup`, the versions are only
// installed.
import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { installFromConda, SetupError } from "./setup/machine.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const vitest = join(root, "node_modules/vitest/vitest.mjs");
const files = [
  ...["client", "command-line", "data-api"].map((name) => `test/integration/${name}.test.ts`),
  // These depend on details of `node:http`, which differ between versions.
  "router/http/",
  "client/transport/",
  // This depends on how worker threads load a native library (R110).
  "test/integration/changed-installation.test.ts",
];

/**
 * @param {string} version - a major version, or a path
 * @returns {string} the path of its program
 */
function provide(version) {
  if (/^[\d.]+$/.test(version)) return join(installFromConda(root, `nodejs=${version}`), "node");
  if (!existsSync(version)) throw new SetupError(`${version} is neither a version nor the path of a program`);
  return resolve(version);
}

/** @param {string} node - the path of its program */
function passes(node) {
  // Processes that the tests start must use this Node too.
  const env = { ...process.env, PATH: `${dirname(node)}:${process.env["PATH"]}` };
  const args = [vitest, "run", ...files];
  return spawnSync(node, args, { cwd: root, env, stdio: "inherit" }).status === 0;
}

const args = process.argv.slice(2);
const wanted = args.filter((arg) => arg !== "--setup");
const versions = wanted.length > 0 ? wanted : ["22", "24", "26"];
try {
  const nodes = versions.map((version) => ({ version, node: provide(version) }));
  if (!args.includes("--setup")) {
    // vitest ignores a name that matches no file.
    for (const file of files) if (!existsSync(join(root, file))) throw new Error(`${file} does not exist`);
    const failed = nodes.flatMap(({ version, node }) => {
      process.stdout.write(`\n== Node ${version}\n`);
      return passes(node) ? [] : [version];
    });
    process.stdout.write(
      failed.length === 0 ? "\nall passed\n" : `\nfailed under Node ${failed.join(", ")}\n`,
    );
    process.exitCode = failed.length === 0 ? 0 : 1;
  }
} catch (error) {
  if (!(error instanceof SetupError)) throw error;
  process.stderr.write(`kvorum: ${error.message}\n`);
  process.exitCode = 2;
}
