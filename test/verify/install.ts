/**
 * `install.js CHECK` installs Kvorum outside the checkout as a user would, and uses it there. The checks
 * `git` and `no-root` take the last commit, without uncommitted changes.
 * @module
 */
import assert from "node:assert/strict";
import process from "node:process";
import { runScript, type Scope } from "../support/launcher/scope.ts";
import { installFromGit, installFromTarball } from "./install/managers.ts";
import { startWithoutRoot } from "./install/no-root.ts";
import { testInRunners } from "./install/runners.ts";

/** Each check yields a line for each case that has passed. */
const checks: Readonly<Record<string, (scope: Scope) => AsyncIterable<string>>> = {
  tarball: installFromTarball,
  git: installFromGit,
  runners: testInRunners,
  "no-root": startWithoutRoot,
};

const [, , name = ""] = process.argv;
const check = checks[name];
assert.ok(check, `usage: node dist/test/verify/install.js ${Object.keys(checks).join("|")}`);
await runScript(`install-${name}`, async (scope) => {
  for await (const line of check(scope)) process.stdout.write(`passed: ${line}\n`);
});
