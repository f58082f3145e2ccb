/**
 * `install.js tarball|git` installs the package into an empty project outside the checkout, where none of the
 * checkout's dependencies resolves, and uses it there. The git URL names the commit, without uncommitted
 * changes.
 * @module
 */
import assert from "node:assert/strict";
import { existsSync, readdirSync, realpathSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { pathToFileURL } from "node:url";
import { type RunOptions, runCommand } from "../support/launcher/command.ts";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { inheritedEnvironment } from "../support/launcher/processes.ts";
import { root } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";

/** Uses the client in both module forms, and loads the entry points that need no peer dependency. */
const program = `
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { Kvorum, op } from "kvorum";
import "kvorum/raft";
import "kvorum/testing";

const url = process.env.KVORUM_URL;
await new Kvorum({ url }).txn({ then: [op.put("users/ada", { name: "Ada" }), op.increment("users")] });
const commonJs = createRequire(import.meta.url)("kvorum");
assert.deepEqual((await new commonJs.Kvorum({ url }).get("users/ada")).value, { name: "Ada" });
`;

const say = (line: string): void => void process.stdout.write(`${line}\n`);

/** @returns its stdout @throws AssertionError with its output if it fails */
async function run([name = "", ...args]: readonly string[], options: RunOptions): Promise<string> {
  say(`$ ${name} ${args.join(" ")}`);
  const { code, out, err } = await runCommand(name, args, options);
  assert.equal(code, 0, out + err);
  return out;
}

/** @returns the argument of `npm install` */
async function packageFrom(scope: Scope, source: "tarball" | "git"): Promise<string> {
  const options = { folder: root, environment: inheritedEnvironment() };
  if (source === "git")
    return `git+${pathToFileURL(root)}#${(await run(["git", "rev-parse", "HEAD"], options)).trim()}`;
  const folder = scope.folder();
  await run(["npm", "pack", "--pack-destination", folder], options);
  return join(folder, ...readdirSync(folder));
}

async function installAndUse(scope: Scope, source: "tarball" | "git"): Promise<void> {
  const folder = realpathSync(scope.folder());
  writeFileSync(join(folder, "package.json"), "{}");
  const install = ["npm", "install", "--no-audit", "--no-fund", await packageFrom(scope, source)];
  say((await run(install, { folder, environment: inheritedEnvironment() })).trim());
  const main = join(folder, "node_modules/.bin/kvorum");
  assert.ok(realpathSync(main).startsWith(folder), "the package is a copy, not a link to the checkout");

  const ports = await devPorts();
  const dev = new Dev({ folder, ports, main });
  scope.defer(() => {
    dev.close();
    return dev.process.stop();
  });
  await dev.untilReady();
  say("kvorum dev runs three nodes");
  const url = `http://127.0.0.1:${ports.http}`;
  const inProject = { folder, environment: { KVORUM_URL: url } };

  await run([main, "init", "a.example", "b.example", "c.example"], inProject);
  for (const file of ["ca.pem", "admin.json", "deploy.sh", "hosts/c.example/install.sh"])
    assert.ok(existsSync(join(folder, "kvorum-prod", file)), `kvorum init writes ${file}`);

  writeFileSync(join(folder, "use.mjs"), program);
  await run([process.execPath, "use.mjs"], inProject);
  assert.match(await run([main, "get", "users/ada"], inProject), /"Ada"/);
  for (const path of ["/", "/docs", "/metrics"]) {
    const response = await fetch(url + path, { headers: { accept: "text/html" } });
    assert.equal(response.status, 200, `GET ${path}: ${await response.text()}`);
  }
  say(`the package from a ${source === "git" ? "git URL" : source} works`);
}

const [, , source] = process.argv;
assert.ok(source === "tarball" || source === "git", "usage: node dist/test/verify/install.js tarball|git");
const scope = new Scope();
for (const signal of ["SIGINT", "SIGTERM"] as const)
  process.once(signal, () => void scope.end().finally(() => process.exit(130)));
let hasPassed = false;
try {
  await installAndUse(scope, source);
  hasPassed = true;
} finally {
  await scope.end(hasPassed ? undefined : `install-${source}`);
}
