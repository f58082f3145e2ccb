import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../support/launcher/command.ts";
import { until } from "../support/wait.ts";
import { type Check, consulEntry, offline, start } from "./check.ts";
import { tofuProgram } from "./programs.ts";

/** `terraform_data` is built in, so no provider is downloaded. Its creation waits for the file `proceed`. */
const configuration = (address: string): string => `
terraform {
  backend "consul" {
    address = "${address}"
    scheme  = "http"
    path    = "tofu/state"
  }
}

resource "terraform_data" "slow" {
  input = "stored in Kvorum"
  provisioner "local-exec" {
    command = "touch started; until [ -e proceed ]; do sleep 0.1; done"
  }
}

output "text" {
  value = terraform_data.slow.output
}
`;

/** OpenTofu's `consul` backend, with its state lock. */
export const tofuStateLock: Check = () => {
  const tofu = tofuProgram();
  return async (target) => {
    const { folder, passed } = target;
    writeFileSync(join(folder, "main.tf"), configuration(target.consul));
    const run = (...args: string[]): ReturnType<typeof runCommand> =>
      runCommand(tofu, args, { folder, environment: offline });
    const succeed = async (...args: string[]): Promise<string> => {
      const { code, out, err } = await run(...args);
      assert.equal(code, 0, out + err);
      return out;
    };
    await succeed("init", "-no-color");
    const apply = start(target, "apply", [tofu, `-chdir=${folder}`, "apply", "-auto-approve", "-no-color"]);
    await until(
      "apply is creating the resource",
      () => existsSync(join(folder, "started")) || !apply.running,
    );
    apply.assertAlive();
    const rejected = await run("plan", "-no-color");
    assert.notEqual(rejected.code, 0);
    assert.match(rejected.err, /Error acquiring the state lock[\s\S]*OperationTypeApply/);
    passed("plan was rejected while apply held the state lock");
    writeFileSync(join(folder, "proceed"), "");
    assert.equal((await apply.exited).code, 0, apply.logTail);
    assert.equal((await consulEntry(target, "tofu/state/.lock"))?.Session, undefined);
    await succeed("plan", "-no-color", "-detailed-exitcode");
    assert.equal(await succeed("output", "-raw", "text"), "stored in Kvorum");
    passed("apply stored its state and released the lock");
  };
};
