/** Installs the packages with each package manager's defaults, and runs a server from the result. @module */
import assert from "node:assert/strict";
import { copyFileSync, existsSync } from "node:fs";
import { basename, join } from "node:path";
import { pathToFileURL } from "node:url";
import { commandsOf } from "../../support/guide-commands.ts";
import { root } from "../../support/launcher/root.ts";
import type { Scope } from "../../support/launcher/scope.ts";
import { packTarball, UserProject } from "../../support/launcher/user-project.ts";
import { devFlags } from "./dev-flags.ts";

const pnpm = "pnpm@12.31.0";

/** Besides npm. `mark` is a file that shows how the manager has installed. */
const managers = [
  { spec: pnpm, command: "pnpm", mark: "node_modules/.pnpm" },
  { spec: "yarn@1.22.22", command: "yarn", mark: "node_modules/.yarn-integrity" },
  { spec: "@yarnpkg/cli-dist@4.19.0", command: "yarn", mark: ".pnp.cjs" },
  { spec: "bun@1.5.0", command: "bun", mark: "bun.lock" },
];

/** Uses the command, the pages and both forms of the client, and loads the exports that need no peer. */
const program = `
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { Kvorum, op } from "kvorum";
import "kvorum/opentelemetry";
import "kvorum/raft";
import "kvorum/testing";

const require = createRequire(import.meta.url);
assert.ok(require.resolve("kvorum").startsWith(process.cwd()), "the package is a copy in the project");
await new Kvorum().txn({ then: [op.put("users/ada", { name: "Ada" }), op.increment("users")] });
for (const name of Object.keys(require("./package.json").dependencies))
  for (const form of [require(name), await import(name)])
    assert.deepEqual((await new form.Kvorum().get("users/ada")).value, { name: "Ada" });
for (const path of ["/", "/docs", "/docs/rapidoc.js", "/metrics"]) {
  const response = await fetch(process.env.KVORUM_URL + path, { headers: { accept: "text/html, */*" } });
  assert.equal(response.status, 200, path + ": " + (await response.text()));
}
const kvorum = (...args) => execFileSync("kvorum", args, { encoding: "utf8" });
kvorum("init", "a.example", "b.example", "c.example");
for (const file of ["ca.pem", "admin.json", "deploy.sh", "hosts/c.example/install.sh"])
  assert.ok(existsSync("kvorum-prod/" + file), file);
console.log(kvorum("get", "users/ada"));
`;

export async function* installFromTarball(scope: Scope): AsyncIterable<string> {
  const tarball = await packTarball(scope, "kvorum");
  const specs = [`kvorum@file:${tarball}`, `kvorum-client@file:${await packTarball(scope, "kvorum-client")}`];
  const project = await installAndUse(scope, "npm", ["--strict-allow-scripts", ...specs]);
  yield "npm, without an install script";

  const files = await project.run(["tar", "-tzf", tarball]);
  for (const platform of ["darwin-arm64", "darwin-x64", "linux-arm64-glibc", "linux-x64-glibc"])
    assert.ok(files.includes(`-${platform}.node\n`), `the tarball has RocksDB for ${platform}`);
  yield "the tarball has RocksDB for each platform";

  const noRegistry = ["--offline", "--cache", scope.folder()];
  await installAndUse(scope, "npm", [...noRegistry, await withDependencies(scope, tarball)]);
  yield "npm without a registry, from a tarball that contains its dependencies";

  for (const { spec, command, mark } of managers) {
    const { folder } = await installAndUse(scope, await installTool(scope, spec, command), specs);
    assert.ok(existsSync(join(folder, mark)), `${spec} writes ${mark}`);
    yield spec;
  }
}

export async function* installFromGit(scope: Scope): AsyncIterable<string> {
  const home = new UserProject(scope);
  const commit = (await home.run(["git", "-C", root, "rev-parse", "HEAD"])).trim();
  const url = `git+${pathToFileURL(root)}#${commit}`;
  await installAndUse(scope, "npm", [url]);
  yield "npm, from a git URL";

  const allowed = { "pnpm-workspace.yaml": `allowBuilds:\n  "kvorum@${url}": true\n` };
  await installAndUse(scope, await installTool(scope, pnpm, "pnpm"), [url], allowed);
  yield `${pnpm}, from a git URL that allowBuilds names`;

  const clone = scope.folder();
  await home.run(["git", "clone", "--quiet", root, clone]);
  await home.install(clone);
  assert.match(await home.run(["kvorum", "version"]), /^kvorum \d/);
  yield "npm, by the path of a checkout that was never built";
}

/** Repacks a tarball as the deployment guide says. @returns the path of the result */
async function withDependencies(scope: Scope, tarball: string): Promise<string> {
  const project = new UserProject(scope);
  copyFileSync(tarball, join(project.folder, basename(tarball)));
  await project.run(["sh", "-ec", commandsOf("deployment.md", "Deploy without a registry").join("\n")]);
  return join(project.folder, "package", basename(tarball));
}

/** @returns the path of the command */
async function installTool(scope: Scope, spec: string, command: string): Promise<string> {
  const tools = new UserProject(scope);
  await tools.install(spec);
  return tools.bin(command);
}

/** @param settings - the contents of files in the project, by name */
async function installAndUse(
  scope: Scope,
  manager: string,
  args: readonly string[],
  settings: Readonly<Record<string, string>> = {},
): Promise<UserProject> {
  const flags = await devFlags(scope.folder(), 1);
  const project = new UserProject(scope, {
    scripts: { use: `kvorum dev ${flags.join(" ")} -- node use.mjs` },
  });
  const registry = (await project.run(["npm", "config", "get", "registry"])).trim();
  // Each Yarn has a registry setting of its own, and would keep every tarball in the user's cache.
  const cache = scope.folder();
  project.write(
    ".yarnrc",
    `registry "${registry}"\ncache-folder "${cache}"\ndisable-self-update-check true\n`,
  );
  project.write(".yarnrc.yml", `npmRegistryServer: "${registry}"\nglobalFolder: "${cache}"\n`);
  project.write("use.mjs", program);
  for (const [name, content] of Object.entries(settings)) project.write(name, content);
  await project.run([manager, "add", ...args]);
  assert.match(await project.run([manager, "run", "use"]), /"Ada"/);
  return project;
}
