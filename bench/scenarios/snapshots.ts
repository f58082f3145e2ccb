/** The time to open a snapshot, and the pause of writes meanwhile, under a light load. @module */
import { setTimeout as delay } from "node:timers/promises";
import { runLoad } from "../load/run.ts";
import { type CoreUse, coresCell, meterCores } from "../report/cores.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import type { Run } from "../run.ts";
import { type RunningSystem, urlOf } from "../servers/served.ts";
import { assertSuccess } from "./throughput.ts";

const writes = { workload: "put", perSecond: 30, connections: 24 } as const;
const warmUpMs = 10_000;
const measureMs = 30_000;
/** The wait before each opening, which outlasts a shard's rest after the previous one. */
const restMs = 3_000;
const pauseMetric = "kvorum_snapshot_pause_seconds";

/** The snapshots that one cluster has opened. */
export interface Openings {
  readonly shards: number;
  /** How long each successful request took. */
  readonly openMs: readonly number[];
  readonly failures: number;
  /** From the leaders' histogram of the pauses of all shards. `p99Ms` is the upper bound of a bucket. */
  readonly pause: { readonly meanMs: number; readonly p99Ms: number };
  readonly cores: CoreUse;
}

export async function measureOpenings(kvorum: RunningSystem, shards: number, run: Run): Promise<Openings> {
  const { system, hosts } = kvorum;
  const spec = { ...writes, system, hosts, keys: run.keys, valueBytes: run.valueBytes, seed: `${run.seed}` };
  const load = runLoad({ spec, processes: 1, warmUpMs, measureMs, onMeasure: () => {} });
  await delay(warmUpMs);
  const coresSince = meterCores();
  const openMs: number[] = [];
  let failures = 0;
  const ended = load.then(() => true);
  while (!(await Promise.race([ended, delay(restMs, false)]))) {
    try {
      openMs.push(await timeOpening(kvorum));
    } catch (error) {
      failures++;
      run.log(`${shards} shards: ${error}`);
    }
  }
  const cores = coresSince();
  assertSuccess(kvorum, "put", await load);
  run.log(`${shards} shards: opened in ${openMs.map(Math.round).join(", ")} ms`);
  return { shards, openMs, failures, pause: await pauses(kvorum), cores };
}

/** Opens a snapshot and deletes it. @returns how long it took to open */
async function timeOpening(kvorum: RunningSystem): Promise<number> {
  const startedMs = performance.now();
  const id = await openSnapshot(kvorum);
  const tookMs = performance.now() - startedMs;
  await deleteSnapshot(kvorum, id);
  return tookMs;
}

async function openSnapshot(kvorum: RunningSystem): Promise<string> {
  return JSON.parse(await request(kvorum, "POST", "/v1/snapshots")).id;
}

async function deleteSnapshot(kvorum: RunningSystem, id: string): Promise<void> {
  const { deleted } = JSON.parse(await request(kvorum, "DELETE", `/v1/snapshots/${id}`));
  if (deleted !== true) throw new Error("a snapshot was closed before it was deleted");
}

async function request({ hosts: [host] }: RunningSystem, method: string, path: string): Promise<string> {
  if (host === undefined) throw new Error("the cluster has no hosts");
  const response = await fetch(`${urlOf(host)}${path}?timeout=30s`, { method });
  const text = await response.text();
  if (!response.ok) throw new Error(`${method} ${path}: ${response.status} ${text}`);
  return text;
}

async function pauses({ hosts }: RunningSystem): Promise<Openings["pause"]> {
  const pages = await Promise.all(hosts.map(async (host) => (await fetch(`${urlOf(host)}/metrics`)).text()));
  return pauseOf(pages.join("\n"));
}

/** Adds up the histograms of pauses in the nodes' metrics. @throws Error if there was no pause */
export function pauseOf(metrics: string): Openings["pause"] {
  const totals = new Map<string, number>();
  const line = new RegExp(`^${pauseMetric}_(?:bucket\\{le="(.+)"\\}|(sum|count)) (.+)$`, "gm");
  for (const [, bound, other, value] of metrics.matchAll(line)) {
    const name = bound ?? other ?? "";
    totals.set(name, (totals.get(name) ?? 0) + Number(value));
  }
  const count = totals.get("count") ?? 0;
  if (count === 0) throw new Error(`${pauseMetric} has counted no pause`);
  const bounds = [...totals].filter(([name, below]) => Number(name) > 0 && below >= 0.99 * count);
  const p99Ms = Math.min(...bounds.map(([name]) => Number(name) * 1000));
  return { meanMs: ((totals.get("sum") ?? 0) / count) * 1000, p99Ms };
}

export function snapshotsReport(openings: readonly Openings[]): string {
  const titles = ["shards", "open p50 ms", "failed", "pause mean ms", "pause p99 ms, at most", "cores used"];
  return markdownTable(
    titles.map((title) => ({ title })),
    openings.map(({ shards, openMs, failures, pause, cores }) => [
      ...[shards, median(openMs), failures, pause.meanMs, pause.p99Ms].map((figure) => formatNumber(figure)),
      coresCell([cores]),
    ]),
  );
}
