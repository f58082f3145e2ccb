import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import {
  assertHistory,
  Dev,
  devPorts,
  type HttpClient,
  inheritedEnvironment,
  type Scope,
} from "#test/support";
import { defaultWindowMs } from "./history.ts";
import { processTree } from "./proc.ts";
import type { RunningSystem } from "./served.ts";
import { slowSyncEnvironment } from "./slow-sync.ts";

const readyLimitMs = 300_000;

/** The partitioning of the default keyspace. */
export const layouts = ["range", "hash"] as const;
export type Layout = (typeof layouts)[number];

export interface KvorumOptions {
  /** For its data and logs. */
  readonly directory: string;
  /** Defaults to 3. */
  readonly nodes?: number;
  readonly layout: Layout;
  readonly shards: number;
  /** Whether the supervisor restarts a node that dies. */
  readonly restart: boolean;
  /** Added to every disk sync. Defaults to 0. */
  readonly syncDelayMs?: number;
  /** Further variables for all its processes. */
  readonly environment?: Readonly<Record<string, string>>;
  /** The first node's Redis listener. By default there is none. */
  readonly redisPort?: number;
  /** The memory budget of each node. By default the nodes choose it. */
  readonly memoryMib?: number;
  /** Whether `default` keeps key history. By default it does, as under `npm start`. */
  readonly history?: boolean;
  /** It must have an admin token. By default requests need no token. */
  readonly tokenFile?: string;
  /** The `kvorum` command of another build. */
  readonly main?: string;
}

export interface Kvorum extends RunningSystem {
  readonly clients: readonly HttpClient[];
  /** From the start of the command until every shard had a leader and all its replicas. */
  readonly readyMs: number;
  /** The supervisor's process id. All other processes descend from it. */
  readonly supervisor: number;
  /** How often a node has suspected another of being down, by their logs. */
  suspicions(): number;
}

/**
 * Starts `kvorum dev` as a user would: the nodes, a nats-server and a supervisor. It stops when `scope` ends.
 */
export async function startKvorum(options: KvorumOptions, scope: Scope): Promise<Kvorum> {
  const { nodes: nodeCount = 3, directory, shards, restart, syncDelayMs = 0, redisPort } = options;
  const { history = true } = options;
  mkdirSync(directory, { recursive: true });
  const ports = await devPorts(nodeCount);
  const flags = [
    "--nodes",
    `${nodeCount}`,
    "--partition",
    options.layout,
    "--shards",
    `${shards}`,
    restart ? "--restart" : "--no-restart",
    "--history",
    history ? `${defaultWindowMs}ms` : "off",
    ...(redisPort === undefined ? [] : ["--redis", `127.0.0.1:${redisPort}`]),
    ...(options.memoryMib === undefined ? [] : ["--memory", `${options.memoryMib}MiB`]),
    ...(options.tokenFile === undefined ? [] : ["--token-file", options.tokenFile]),
  ];
  const environment = {
    ...inheritedEnvironment(),
    ...slowSyncEnvironment(directory, syncDelayMs),
    ...options.environment,
  };
  const startedMs = performance.now();
  const { main } = options;
  const dev = new Dev({ folder: directory, ports, flags, environment, ...(main !== undefined && { main }) });
  scope.defer(() => {
    dev.close();
    return dev.process.stop();
  });
  const hosts = dev.clients.map(({ host, port }) => ({ host, port }));
  await dev.untilReady(readyLimitMs);
  const readyMs = performance.now() - startedMs;
  // These clients send no token.
  if (options.tokenFile === undefined)
    for (const client of dev.clients.slice(0, 1)) await assertHistory(client, history);
  const supervisor = dev.process.pid;
  return {
    system: "kvorum",
    clients: dev.clients,
    hosts,
    readyMs,
    supervisor,
    assertAlive: () => dev.process.assertAlive(),
    lastOutput: () => [...dev.lines.slice(-20), dev.process.logTail].join("\n"),
    pids: () => serverPids(supervisor, nodeCount),
    suspicions: () => countInLogs(join(dev.data, "logs"), "peer node is suspected to be down"),
  };
}

function countInLogs(folder: string, message: string): number {
  const logs = readdirSync(folder).map((name) => readFileSync(join(folder, name), "utf8"));
  return logs.join("").split(message).length - 1;
}

/** @throws Error if a process is missing, because a figure for the whole cluster would then be too low */
function serverPids(supervisor: number, nodeCount: number): readonly number[] {
  const tree = processTree(supervisor);
  const natsServers = tree.filter(({ name }) => name === "nats-server").length;
  if (natsServers !== 1 || tree.length < nodeCount + 2) {
    throw new Error(`expected ${nodeCount} nodes and a nats-server, found ${tree.map(({ name }) => name)}`);
  }
  return tree.map(({ pid }) => pid);
}
