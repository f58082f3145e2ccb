/** Installs the packages with each package manager's defaults, and runs a server from the result. @module */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { root } from "../../support/launcher/root.ts";
import type { Scope } from "../../support/launcher/scope.ts";
import { packTarball, UserProject } from "../../support/launcher/user-project.ts";
import { devFlags } from "./dev-flags.ts";

/** Besides npm. `mark` is a file that shows how the manager has installed. */
const managers = [
  { spec: "pnpm@12.31.0", command: "pnpm", mark: "node_modules/.pnpm" },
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
  const project = await installAndUse(scope, "npm", specs);
  yield "npm";

  const files = await project.run(["tar", "-tzf", tarball]);
  for (const platform of ["darwin-arm64", "darwin-x64", "linux-arm64-glibc", "linux-x64-glibc"])
    assert.ok(files.includes(`-${platform}.node\n`), `the tarball has RocksDB for ${platform}`);
  yield "the tarball has RocksDB for each platform";

  for (const { spec, command, mark } of managers) {
    const tools = new UserProject(scope);
    await tools.install(spec);
    const { folder } = await installAndUse(scope, tools.bin(command), specs);
    assert.ok(existsSync(join(folder, mark)), `${spec} writes ${mark}`);
    yield spec;
  }
}

export async function* installFromGit(scope: Scope): AsyncIterable<string> {
  const commit = await new UserProject(scope).run(["git", "-C", root, "rev-parse", "HEAD"]);
  await installAndUse(scope, "npm", [`git+${pathToFileURL(root)}#${commit.trim()}`]);
  yield "npm, from a git URL";
}

async function installAndUse(scope: Scope, manager: string, specs: readonly string[]): Promise<UserProject> {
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
  await project.run([manager, "add", ...specs]);
  assert.match(await project.run([manager, "run", "use"]), /"Ada"/);
  return project;
}
