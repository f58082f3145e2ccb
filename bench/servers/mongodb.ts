import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { freePorts, ManagedProcess, type Scope, until } from "#test/support";

const members = 3;
const replicaSet = "bench";

export interface MongoOptions {
  readonly directory: string;
  /** The size of each member's WiredTiger cache. MongoDB accepts no less than 256. */
  readonly cacheMib: number;
  readonly environment: Readonly<Record<string, string>>;
}

export interface Mongo {
  readonly url: string;
  pids(): readonly number[];
  assertAlive(): void;
}

/** @returns undefined if mongod is not installed */
export function mongoVersion(): string | undefined {
  try {
    return /db version v(\S+)/.exec(execFileSync("mongod", ["--version"], { encoding: "utf8" }))?.[1];
  } catch {
    return undefined;
  }
}

/** Starts a replica set of three. @throws Error if mongod is not installed */
export async function startMongo(options: MongoOptions, scope: Scope): Promise<Mongo> {
  if (mongoVersion() === undefined) throw new Error("mongod is not on the PATH");
  const firstPort = await freePorts(members);
  const ports = Array.from({ length: members }, (_, at) => firstPort + at);
  const children = ports.map((port) => startMember(port, options));
  // An orderly shutdown waits 15 s for clients, and the data is discarded anyway.
  for (const child of children) scope.defer(() => child.kill());
  for (const child of children) await child.untilLogged(/Waiting for connections/);
  const hosts = ports.map((port) => `127.0.0.1:${port}`);
  await initiate(hosts);
  return {
    url: `mongodb://${hosts.join(",")}/bench?replicaSet=${replicaSet}`,
    pids: () => children.map(({ pid }) => pid),
    assertAlive: () => {
      for (const child of children) child.assertAlive();
    },
  };
}

function startMember(port: number, options: MongoOptions): ManagedProcess {
  const data = join(options.directory, `${port}`);
  mkdirSync(data, { recursive: true });
  const command = [
    ...["mongod", "--bind_ip", "127.0.0.1", "--port", `${port}`, "--nounixsocket"],
    ...["--dbpath", data, "--replSet", replicaSet],
    ...["--wiredTigerCacheSizeGB", `${options.cacheMib / 1024}`],
    // By default, every call of more than 100 ms would be logged.
    ...["--slowms", "10000"],
  ];
  return new ManagedProcess({ command, environment: options.environment, logPath: `${data}.log` });
}

/** Makes the first host the primary. */
async function initiate(hosts: readonly string[]): Promise<void> {
  // No other part needs the driver.
  const { MongoClient } = await import("mongodb");
  const client = new MongoClient(`mongodb://${hosts[0]}`, { directConnection: true });
  try {
    const admin = client.db("admin");
    const listed = hosts.map((host, at) => ({ _id: at, host, priority: at === 0 ? 1 : 0 }));
    await admin.command({ replSetInitiate: { _id: replicaSet, members: listed } });
    const isPrimary = async (): Promise<boolean> => (await admin.command({ hello: 1 }))["isWritablePrimary"];
    await until("MongoDB has a primary", isPrimary, { everyMs: 250 });
  } finally {
    await client.close();
  }
}
