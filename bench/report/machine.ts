import { closeSync, fdatasyncSync, openSync, readFileSync, rmSync, writeSync } from "node:fs";
import { arch, cpus, loadavg, release, totalmem, type } from "node:os";
import { join } from "node:path";
import { buildCommit, packageVersion } from "#node/config";
import { root } from "#test/support";
import { etcdVersion } from "../servers/etcd.ts";
import { mongoVersion } from "../servers/mongodb.ts";
import { redisVersion } from "../servers/redis.ts";
import { Histogram } from "./histogram.ts";
import { formatNumber } from "./table.ts";

/** What a result depends on. */
export interface Environment {
  readonly date: string;
  readonly machine: string;
  readonly node: string;
  readonly version: string;
  readonly commit: string | null;
  /** The versions of the systems that Kvorum is compared with; undefined for one that is not installed. */
  readonly peers: Readonly<Record<string, string | undefined>>;
  /** Median time to write and sync 4 KiB on the servers' disk: a lower bound for every durable write. */
  readonly syncUs: number;
  /** Over the minute before the start. */
  readonly loadAverage: number;
}

/** @param dataDirectory - where the servers will store their data */
export function describeEnvironment(dataDirectory: string): Environment {
  const processors = cpus();
  const gibibytes = Math.round(totalmem() / 2 ** 30);
  const model = (processors[0]?.model ?? arch()).trim();
  return {
    date: new Date().toISOString(),
    machine: `${processors.length} × ${model}, ${gibibytes} GiB, ${type()} ${release()} ${arch()}`,
    node: process.version,
    version: packageVersion(),
    commit: buildCommit(),
    peers: {
      etcd: etcdVersion(),
      etcd3: versionOf("etcd3"),
      Redis: redisVersion(),
      MongoDB: mongoVersion(),
    },
    loadAverage: loadavg()[0] ?? Number.NaN,
    syncUs: measureSyncUs(dataDirectory),
  };
}

/** The lines that must be equal for two runs to share a page. */
export function buildOf({ version, commit, node, machine, peers }: Environment): string {
  const others = Object.entries(peers).map(([name, found]) => `${name} ${found ?? "not installed"}`);
  return `- Kvorum ${version}, commit ${commit ?? "unknown"}, Node ${node}\n- ${others.join(", ")}\n- ${machine}`;
}

export function conditionsOf(environment: Environment): string {
  const { date, syncUs, loadAverage } = environment;
  const start = `${date.slice(0, 16).replace("T", " ")} UTC, load average ${formatNumber(loadAverage, 1)}`;
  return `${buildOf(environment)}\n- started ${start}; a 4 KiB write with fdatasync takes ${formatNumber(syncUs / 1000, 2)} ms`;
}

function versionOf(name: string): string {
  const path = join(root, "node_modules", name, "package.json");
  return (JSON.parse(readFileSync(path, "utf8")) as { version: string }).version;
}

function measureSyncUs(directory: string): number {
  const path = join(directory, `sync-probe-${process.pid}`);
  const block = Buffer.alloc(4096, 1);
  const times = new Histogram();
  const file = openSync(path, "w");
  try {
    for (let round = 0; round < 200; round++) {
      const startMs = performance.now();
      writeSync(file, block);
      fdatasyncSync(file);
      times.record((performance.now() - startMs) * 1000);
    }
  } finally {
    closeSync(file);
    rmSync(path);
  }
  return times.quantileUs(0.5);
}
