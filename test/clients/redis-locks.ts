/** Lock and counter libraries with their default options, on three nodes of the packed tarball. @module */
import assert from "node:assert/strict";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { runCommand } from "../support/launcher/command.ts";
import { leaderOf, startRedisCluster } from "../support/launcher/redis-cluster.ts";
import { root } from "../support/launcher/root.ts";
import { packTarball, UserProject } from "../support/launcher/user-project.ts";
import type { Check } from "./check.ts";
import { pythonWith } from "./programs.ts";

const packages = ["rate-limiter-flexible", "rate-limit-redis", "express-rate-limit", "redlock", "ioredis@5"];

/** Each program counts to 200 from 20 workers. It kills the process `PID` when it has reached 50. */
const libraries = [
  ["rate-limiter-flexible", "libraries.mjs"],
  ["rate-limit-redis", "libraries.mjs"],
  ["redlock", "libraries.mjs"],
  ["redis-py", "libraries.py"],
  ["django-redis", "libraries.py"],
] as const;

export const redisLocks: Check = () => {
  const python = pythonWith("django_redis", "apt-get install python3-django-redis");
  return async ({ scope, folder, passed }) => {
    const project = new UserProject(scope);
    await project.install(await packTarball(scope, "kvorum"), ...packages);
    for (const file of ["libraries.mjs", "libraries.py"])
      copyFileSync(join(root, "test/clients", file), join(project.folder, file));
    const main = join(project.folder, "node_modules/kvorum/dist/cli/main.js");
    const { cluster, ports } = await startRedisCluster({ folder, main, defer: (end) => scope.defer(end) });
    for (const [name, file] of libraries) {
      await cluster.untilHealthy();
      const leader = await leaderOf(cluster, `{${name}}`);
      const others = ports.filter((_, i) => cluster.members[i] !== leader);
      const args = [file, name, `${leader.process.pid}`, ...others.map(String)];
      const { code, out, err } = await runCommand(file.endsWith(".py") ? python : process.execPath, args, {
        folder: project.folder,
      });
      assert.equal(code, 0, `${name}: ${err}`);
      assert.equal(leader.running, false, `${name} has not killed the leader`);
      passed(`${out.trim()} counts exactly through a kill -9 of its key's leader`);
      leader.start();
      await leader.untilReady();
    }
  };
};
