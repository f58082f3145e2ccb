import { readdir, readFile } from "node:fs/promises";
import { cpus } from "node:os";
import { quantile } from "../../support/figures.ts";
import type { ManagedProcess } from "../../support/launcher/processes.ts";
import type { Archive } from "./archive.ts";
import type { SoakCluster } from "./cluster.ts";
import { hosts } from "./deployment.ts";
import type { LargeData } from "./large-data.ts";
import type { Latency, NodeSample, ProcessSample, Sample } from "./recording.ts";

/** The metrics that help to explain growth. */
const keptMetrics =
  /^kvorum_(process|memory|cache_used|storage|history|raft|connections|transaction|snapshots|shards|placement|http_event)/;

/** Measures the processes of a run. It needs Linux's /proc. */
export class Sampler {
  readonly #cluster: SoakCluster;
  readonly #archive: Archive;
  readonly #data: LargeData;
  #cpu = cpuTimes();

  constructor(cluster: SoakCluster, archive: Archive, data: LargeData) {
    this.#cluster = cluster;
    this.#archive = archive;
    this.#data = data;
  }

  async sample(atMs: number, progress: Sample["progress"]): Promise<Sample> {
    const { admin } = this.#cluster.operator;
    const call = { timeout: "3s" } as const;
    const [status, listed, archives, archiveBytes] = await Promise.all([
      optional(admin.getCluster({}, call)),
      optional(admin.listNodes({}, call)),
      optional(admin.listArchives({}, call)),
      optional(this.#archive.bytes()),
    ]);
    const bytesByName = new Map(listed?.map(({ name, bytes }) => [name, bytes]));
    const before = this.#cpu;
    this.#cpu = cpuTimes();
    return {
      atMs: Math.round(atMs),
      nodes: await fulfilled(hosts.map((host) => this.#sampleNode(host, bytesByName))),
      natsServers: await fulfilled(this.#cluster.natsServers.map(sampleProcess)),
      archiver: await optional(sampleProcess(this.#archive.archiver)),
      archiveBytes,
      shards: status?.shards.total,
      reads: latencyOf(this.#data.latenciesMs.reads.splice(0)),
      writes: latencyOf(this.#data.latenciesMs.writes.splice(0)),
      cpuShare: 1 - (this.#cpu.idleMs - before.idleMs) / (this.#cpu.totalMs - before.totalMs),
      // An archive counts as making progress until its first base gives it a restorable time.
      progress: { ...progress, archive: archives?.[0]?.restorable?.to ?? atMs },
    };
  }

  async #sampleNode(host: number, bytesByName: ReadonlyMap<string, number | null>): Promise<NodeSample> {
    const member = this.#cluster.nodeOf(host);
    const series = Object.entries(await this.#cluster.metricsOf(member));
    const metrics = Object.fromEntries(series.filter(([name]) => keptMetrics.test(name)));
    const replicaBytes = bytesByName.get(member.name) ?? undefined;
    return { host, ...(await sampleProcess(member.process)), replicaBytes, metrics };
  }
}

async function sampleProcess({ pid }: ManagedProcess): Promise<ProcessSample> {
  const status = await readFile(`/proc/${pid}/status`, "utf8");
  const field = (name: string): number =>
    Number(new RegExp(`^${name}:\\s*(\\d+)`, "m").exec(status)?.[1] ?? 0);
  const descriptors = (await readdir(`/proc/${pid}/fd`)).length;
  return {
    residentBytes: field("VmRSS") * 1_024,
    anonymousBytes: field("RssAnon") * 1_024,
    descriptors,
    threads: field("Threads"),
  };
}

function latencyOf(durationsMs: readonly number[]): Latency | undefined {
  if (durationsMs.length === 0) return undefined;
  return { medianMs: quantile(durationsMs, 0.5), p99Ms: quantile(durationsMs, 0.99) };
}

function cpuTimes(): { readonly idleMs: number; readonly totalMs: number } {
  const times = cpus().map((cpu) => cpu.times);
  const idleMs = times.reduce((sum, { idle }) => sum + idle, 0);
  return { idleMs, totalMs: times.flatMap(Object.values).reduce((sum, ms) => sum + ms, 0) };
}

/** A measurement can fail under faults. `levelOf` rejects a series in which too many have failed. */
function optional<T>(measurement: Promise<T>): Promise<T | undefined> {
  return measurement.catch(() => undefined);
}

async function fulfilled<T>(measurements: readonly Promise<T>[]): Promise<readonly T[]> {
  return (await Promise.all(measurements.map(optional))).filter((result) => result !== undefined);
}
