// `npm run test:nodes` runs the integration tests of the client, the command and the data API under other versions of
// Node. Their binaries come from the npm package `node`. `npm run test:nodes -- 24` selects one version.
import { spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const root = fileURLToPath(new URL("..", import.meta.url));
const vitest = join(root, "node_modules/vitest/vitest.mjs");
const files = ["client", "command-line", "data-api"].map((name) => `test/integration/${name}.test.ts`);

/**
 * @param {string} version - a major version
 * @returns {string} the path of its program
 */
function install(version) {
  const folder = join(root, ".cache/nodes", version);
  mkdirSync(folder, { recursive: true });
  writeFileSync(join(folder, "package.json"), "{}");
  const options = ["--no-audit", "--no-fund", "--loglevel=error"];
  const { status } = spawnSync("npm", ["install", ...options, `node@${version}`], {
    cwd: folder,
    stdio: "inherit",
  });
  if (status !== 0) throw new Error(`npm has no Node ${version} for this machine`);
  return join(folder, "node_modules/node/bin/node");
}

const [, , ...wanted] = process.argv;
const failed = (wanted.length > 0 ? wanted : ["22", "24", "26"]).filter((version) => {
  process.stdout.write(`\n== Node ${version}\n`);
  const node = install(version);
  // Processes that the tests start must use this Node too.
  const env = { ...process.env, PATH: `${dirname(node)}:${process.env["PATH"]}` };
  const run = spawnSync(node, [vitest, "run", "--project", "integration", ...files], {
    cwd: root,
    env,
    stdio: "inherit",
  });
  return run.status !== 0;
});
process.stdout.write(failed.length === 0 ? "\nall passed\n" : `\nfailed under Node ${failed.join(", ")}\n`);
process.exit(failed.length === 0 ? 0 : 1);
