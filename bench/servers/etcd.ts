import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { freePorts, inheritedEnvironment, ManagedProcess, type Scope, until } from "#test/support";
import { type RunningSystem, urlOf } from "./served.ts";
import { slowSyncTracer } from "./slow-sync.ts";

/** @returns undefined if etcd is not installed */
export function etcdVersion(): string | undefined {
  try {
    const text = execFileSync("etcd", ["--version"], {
      encoding: "utf8",
      stdio: ["ignore", "pipe", "ignore"],
    });
    return /etcd Version: (\S+)/.exec(text)?.[1];
  } catch {
    return undefined;
  }
}

export interface EtcdOptions {
  readonly directory: string;
  /** Added to every disk sync. */
  readonly syncDelayMs: number;
}

/** Starts three nodes with etcd's defaults, which sync every commit. Only the log level is changed. */
export async function startEtcd(options: EtcdOptions, scope: Scope): Promise<RunningSystem> {
  const { directory, syncDelayMs } = options;
  const first = await freePorts(6);
  const host = "127.0.0.1";
  const members = [1, 2, 3].map((number) => ({
    name: `e${number}`,
    client: { host, port: first + number - 1 },
    peer: urlOf({ host, port: first + number + 2 }),
  }));
  const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(",");
  mkdirSync(directory, { recursive: true });
  const children = members.map(({ name, client, peer }) => {
    const flags = {
      "--name": name,
      "--data-dir": join(directory, name),
      "--listen-client-urls": urlOf(client),
      "--advertise-client-urls": urlOf(client),
      "--listen-peer-urls": peer,
      "--initial-advertise-peer-urls": peer,
      "--initial-cluster": cluster,
      "--initial-cluster-state": "new",
      "--logger": "zap",
      "--log-level": "error",
    };
    const command = [...slowSyncTracer(syncDelayMs), "etcd", ...Object.entries(flags).flat()];
    const child = new ManagedProcess({
      command,
      environment: inheritedEnvironment(),
      logPath: join(directory, `${name}.log`),
    });
    scope.defer(() => child.stop());
    return child;
  });
  const hosts = members.map(({ client }) => client);
  const lastOutput = (): string => children.map((child) => child.logTail).join("\n");
  const assertAlive = (): void => {
    for (const child of children) child.assertAlive();
  };
  for (const url of hosts.map(urlOf)) {
    await until(
      `etcd at ${url} is healthy`,
      () => children.some(({ running }) => !running) || isHealthy(url),
    );
    assertAlive();
  }
  return {
    system: "etcd",
    hosts,
    pids: () => children.map(({ pid }) => pid),
    assertAlive,
    lastOutput,
  };
}

async function isHealthy(url: string): Promise<boolean> {
  const response = await fetch(`${url}/health`);
  return (await response.text()).includes('"true"');
}
