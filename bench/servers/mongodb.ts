import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { MongoClient } from "mongodb";
import { freePorts, ManagedProcess, root, type Scope, until } from "#test/support";

const members = 3;
const replicaSet = "bench";

export interface MongoOptions {
  readonly directory: string;
  /** The size of each member's WiredTiger cache. */
  readonly cacheMib: number;
  readonly environment: Readonly<Record<string, string>>;
}

export interface Mongo {
  readonly url: string;
  readonly version: string;
  pids(): readonly number[];
  assertAlive(): void;
}

/** Starts a replica set of three, after installing MongoDB from conda-forge if necessary. */
export async function startMongo(options: MongoOptions, scope: Scope): Promise<Mongo> {
  const program = installMongod();
  const firstPort = await freePorts(members);
  const ports = Array.from({ length: members }, (_, at) => firstPort + at);
  const children = ports.map((port) => startMember(program, port, options));
  // An orderly shutdown waits 15 s for clients, and the data is discarded anyway.
  for (const child of children) scope.defer(() => child.kill());
  for (const child of children) await child.untilLogged(/Waiting for connections/);
  const hosts = ports.map((port) => `127.0.0.1:${port}`);
  return {
    url: `mongodb://${hosts.join(",")}/bench?replicaSet=${replicaSet}`,
    version: await initiate(hosts),
    pids: () => children.map(({ pid }) => pid),
    assertAlive: () => {
      for (const child of children) child.assertAlive();
    },
  };
}

function installMongod(): string {
  const setup = [join(root, "scripts/setup.mjs"), "conda", "mongodb"];
  const lines = execFileSync(process.execPath, setup, { encoding: "utf8" }).trimEnd().split("\n");
  return join(lines.at(-1) ?? "", "mongod");
}

function startMember(program: string, port: number, options: MongoOptions): ManagedProcess {
  const data = join(options.directory, `${port}`);
  mkdirSync(data, { recursive: true });
  const command = [
    ...[program, "--bind_ip", "127.0.0.1", "--port", `${port}`, "--nounixsocket"],
    ...["--dbpath", data, "--replSet", replicaSet],
    // The usual flag for the cache accepts no less than 256 MB.
    ...["--wiredTigerEngineConfigString", `cache_size=${options.cacheMib}M`],
    // By default, every call of more than 100 ms would be logged.
    ...["--slowms", "10000"],
  ];
  return new ManagedProcess({ command, environment: options.environment, logPath: `${data}.log` });
}

/** Makes the first host the primary. @returns its version */
async function initiate(hosts: readonly string[]): Promise<string> {
  const client = new MongoClient(`mongodb://${hosts[0]}`, { directConnection: true });
  try {
    const admin = client.db("admin");
    const listed = hosts.map((host, at) => ({ _id: at, host, priority: at === 0 ? 1 : 0 }));
    await admin.command({ replSetInitiate: { _id: replicaSet, members: listed } });
    const isPrimary = async (): Promise<boolean> => (await admin.command({ hello: 1 }))["isWritablePrimary"];
    await until("MongoDB has a primary", isPrimary, { everyMs: 250 });
    return (await admin.command({ buildInfo: 1 }))["version"];
  } finally {
    await client.close();
  }
}
