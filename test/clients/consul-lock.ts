import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../support/launcher/command.ts";
import { until } from "../support/wait.ts";
import { type Check, consulEntry, offline, start } from "./check.ts";
import { consulProgram } from "./programs.ts";

const contenders = 6;

/** `consul lock`, as a mutex and as a semaphore. */
export const consulLock: Check = () => {
  const consul = consulProgram();
  return async (target) => {
    const { folder, passed } = target;
    const lock = ["lock", `-http-addr=${target.consul}`];
    const run = (...args: string[]): ReturnType<typeof runCommand> =>
      runCommand(consul, [...lock, ...args], { folder, environment: offline });

    /** Runs the contenders at once. @returns the highest number of simultaneous holders */
    const contend = async (name: string, ...flags: string[]): Promise<number> => {
      const script = `echo 1 >> ${name}; sleep 0.5; echo -1 >> ${name}`;
      const results = await Promise.all(
        Array.from({ length: contenders }, () => run(...flags, name, script)),
      );
      for (const { code, out, err } of results) assert.equal(code, 0, out + err);
      const steps = readFileSync(join(folder, name), "utf8").trim().split("\n").map(Number);
      assert.equal(steps.length, 2 * contenders);
      return Math.max(...steps.map((_, i) => steps.slice(0, i + 1).reduce((sum, step) => sum + step)));
    };
    assert.equal(await contend("mutex"), 1);
    passed(`${contenders} contenders held a lock one at a time`);
    assert.ok((await contend("semaphore", "-n=2")) <= 2);
    passed(`${contenders} contenders held a semaphore at most two at a time`);

    const stop = join(folder, "stop");
    const holder = start(target, "holder", [
      consul,
      ...lock,
      "job",
      `until [ -e ${stop} ]; do sleep 0.1; done`,
    ]);
    const { Session } = await until("the lock is held", async () => {
      const entry = await consulEntry(target, "job/.lock");
      return entry?.Session !== undefined && entry;
    });
    assert.notEqual((await run("-timeout=1s", "job", "touch ran")).code, 0);
    assert.ok(!existsSync(join(folder, "ran")));
    await fetch(`http://${target.consul}/v1/session/destroy/${Session}`, { method: "PUT" });
    await until("the holder has stopped its command", () => !holder.running);
    writeFileSync(stop, "");
    passed("a second contender timed out, and the holder stopped when its session was destroyed");
  };
};
