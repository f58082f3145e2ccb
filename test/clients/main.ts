/**
 * `npm run test:clients [-- NAME...]` runs unmodified third-party programs against the Consul and Redis APIs
 * of a real cluster of three nodes.
 * @module
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { freePorts } from "#transport/testing/ports";
import { Dev, devPorts } from "../support/launcher/dev.ts";
import { reportFolder } from "../support/launcher/root.ts";
import { Scope } from "../support/launcher/scope.ts";
import { until } from "../support/wait.ts";
import type { Check, Target } from "./check.ts";
import { consulLock } from "./consul-lock.ts";
import { patroniFailover } from "./patroni.ts";
import { MissingProgram } from "./programs.ts";
import { redisLocks } from "./redis-locks.ts";
import { redisPy } from "./redis-py.ts";
import { tofuStateLock } from "./tofu.ts";

const checks: ReadonlyMap<string, Check> = new Map([
  ["redis-py", redisPy],
  ["redis-locks", redisLocks],
  ["consul-lock", consulLock],
  ["tofu", tofuStateLock],
  ["patroni", patroniFailover],
]);

const say = (line: string): void => void process.stdout.write(`${line}\n`);

/** @returns the exit code: 1 if a check failed, 2 if a program is missing or a name is unknown */
async function main(names: readonly string[]): Promise<number> {
  const runs = new Map<string, ReturnType<Check>>();
  for (const name of names) {
    try {
      const check = checks.get(name);
      if (check === undefined) say(`unknown check ${name}: expected one of ${[...checks.keys()].join(", ")}`);
      else runs.set(name, check());
    } catch (error) {
      if (!(error instanceof MissingProgram)) throw error;
      say(`${name}: ${error.message}`);
    }
  }
  if (!names.every((name) => runs.has(name))) return 2;
  const scope = new Scope();
  for (const signal of ["SIGINT", "SIGTERM"])
    process.once(signal, () => void scope.end().finally(() => process.exit(1)));
  let passes = 0;
  try {
    const cluster = await startCluster(scope);
    for (const [name, run] of runs) {
      const folder = join(cluster.folder, name);
      mkdirSync(folder);
      await run({ ...cluster, folder, passed: (fact) => say(`ok      ${name}: ${fact}`) }).then(
        () => passes++,
        (error: Error) => say(`FAILED  ${name}: ${error.message}`),
      );
    }
  } finally {
    await scope.end(passes < runs.size ? "clients" : undefined);
  }
  if (passes < runs.size) say(`the logs are in ${join(reportFolder, "clients")}`);
  return passes < runs.size ? 1 : 0;
}

async function startCluster(scope: Scope): Promise<Omit<Target, "passed">> {
  const folder = scope.folder();
  const [ports, port] = [await devPorts(), await freePorts(2)];
  const [consul, redis] = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`];
  const dev = new Dev({ folder, ports, flags: ["--consul-http", consul, "--redis", redis] });
  scope.defer(() => {
    dev.close();
    return dev.process.stop();
  });
  await dev.untilReady();
  await until("the Consul API responds", async () => (await fetch(`http://${consul}/v1/kv/?keys`)).ok);
  return { scope, folder, consul, redis };
}

process.exitCode = await main(process.argv.length > 2 ? process.argv.slice(2) : [...checks.keys()]);
