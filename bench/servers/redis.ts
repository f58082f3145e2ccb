import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { freePorts, inheritedEnvironment, ManagedProcess, type Scope } from "#test/support";

/** @returns undefined if redis-server or redis-benchmark is not installed */
export function redisVersion(): string | undefined {
  try {
    execFileSync("redis-benchmark", ["--version"], { stdio: "ignore" });
    const text = execFileSync("redis-server", ["--version"], { encoding: "utf8" });
    return / v=(\S+)/.exec(text)?.[1];
  } catch {
    return undefined;
  }
}

export interface Redis {
  readonly port: number;
  pids(): readonly number[];
  assertAlive(): void;
}

/** Starts a primary and its replicas. All sync their log before they respond. */
export async function startRedis(directory: string, scope: Scope, replicas = 1): Promise<Redis> {
  const port = await freePorts(1 + replicas);
  const start = (name: string, own: number, flags: readonly string[]): ManagedProcess => {
    const data = join(directory, name);
    mkdirSync(data, { recursive: true });
    const address = ["--bind", "127.0.0.1", "--port", String(own), "--dir", data];
    const durable = ["--appendonly", "yes", "--appendfsync", "always", "--save", ""];
    const command = ["redis-server", ...address, ...durable, ...flags];
    const child = new ManagedProcess({
      command,
      environment: inheritedEnvironment(),
      logPath: `${data}.log`,
    });
    scope.defer(() => child.stop());
    return child;
  };
  const primary = start("primary", port, []);
  await primary.untilLogged(/Ready to accept connections/);
  const children = [primary];
  for (let i = 1; i <= replicas; i++)
    children.push(start(`replica-${i}`, port + i, ["--replicaof", "127.0.0.1", String(port)]));
  for (const replica of children.slice(1))
    await replica.untilLogged(/MASTER <-> REPLICA sync: Finished with success/);
  return {
    port,
    pids: () => children.map(({ pid }) => pid),
    assertAlive: () => {
      for (const child of children) child.assertAlive();
    },
  };
}

/** Compiles a library that makes redis-benchmark send `WAIT 1`. @returns the variables that preload it */
export function waitEnvironment(root: string, directory: string): Readonly<Record<string, string>> {
  const library = join(directory, "wait-one.so");
  const source = join(root, "bench/servers/wait-one.c");
  execFileSync("cc", ["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o", library, source]);
  return { LD_PRELOAD: library };
}
