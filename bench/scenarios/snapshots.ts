/** The cost of snapshots: the pause when one opens, and PUT throughput while one is open. @module */
import { setTimeout as delay } from "node:timers/promises";
import { runLoad } from "../load/run.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { type RunningSystem, urlOf } from "../servers/served.ts";
import { assertSuccess, fill, type ThroughputOptions } from "./throughput.ts";

const writers = 64;
/** Short measurements in rotating order, so that the machine's drift affects all cases alike. */
const rounds = 3;
const warmUpMs = 500;
const measureMs = 3_000;
const idleOpens = 5;
const pauseMetric = "kvorum_snapshot_pause_seconds";

const cases = [
  "no snapshot",
  "one snapshot is open",
  "a client opens and deletes snapshots in a loop",
] as const;
type Case = (typeof cases)[number];

interface PutSample {
  readonly name: Case;
  readonly perSecond: number;
  readonly p99Ms: number;
}

/** The snapshots that one cluster has opened. */
export interface Openings {
  readonly name: string;
  /** How long each request took, including its wait for the shards' rest after the previous one. */
  readonly openMs: readonly number[];
  /** From the leaders' histogram of the pauses of all shards. `p99Ms` is the upper bound of a bucket. */
  readonly pause: { readonly meanMs: number; readonly p99Ms: number };
}

export interface SnapshotsResult {
  readonly puts: readonly PutSample[];
  readonly openings: readonly Openings[];
}

/** Measures PUTs without a snapshot, with one, and beside a client that keeps opening them. */
export async function measureSnapshotsUnderLoad(
  kvorum: RunningSystem,
  shards: number,
  options: ThroughputOptions,
): Promise<SnapshotsResult> {
  await fill(kvorum, options);
  const puts: PutSample[] = [];
  const openMs: number[] = [];
  const measurePuts = async (name: Case, round: number): Promise<void> => {
    const { keys, valueBytes } = options;
    const { system, hosts } = kvorum;
    const spec = { system, hosts, keys, valueBytes, seed: `${options.seed}/snapshots/${round}` };
    const load = await runLoad({
      spec: { ...spec, workload: "put", connections: writers },
      processes: 1,
      warmUpMs,
      measureMs,
      onMeasure: () => {},
    });
    assertSuccess(kvorum, "put", load);
    const perSecond = load.operations / load.seconds;
    if (round >= 0) puts.push({ name, perSecond, p99Ms: load.latencies.quantileUs(0.99) / 1000 });
    options.log(`${round < 0 ? "warm-up" : name}: ${Math.round(perSecond)} PUT/s`);
  };
  const [none, one] = cases;
  await measurePuts(none, -1);
  for (let i = 0; i < rounds * cases.length; i++) {
    const round = Math.floor(i / cases.length);
    const name = cases[(i + round) % cases.length] ?? none;
    const id = name === one ? await openSnapshot(kvorum) : undefined;
    const measured = measurePuts(name, round);
    if (name === none || name === one) await measured;
    else openMs.push(...(await openUntil(kvorum, measured)));
    if (id !== undefined) await deleteSnapshot(kvorum, id);
    // The shards delete the old values in the background.
    await delay(id === undefined ? 200 : 1_000);
  }
  return {
    puts,
    openings: [{ name: `${shards} shards, ${writers} writers`, openMs, pause: await pauses(kvorum) }],
  };
}

/** Opens a few snapshots of a cluster whose shards have quiesced. */
export async function measureIdleOpenings(kvorum: RunningSystem, shards: number): Promise<Openings> {
  const openMs: number[] = [];
  for (let i = 0; i < idleOpens; i++) {
    await delay(2_000);
    openMs.push(await timeOpening(kvorum));
  }
  return { name: `${formatNumber(shards)} idle shards`, openMs, pause: await pauses(kvorum) };
}

async function openUntil(kvorum: RunningSystem, end: Promise<void>): Promise<readonly number[]> {
  const openMs: number[] = [];
  let isOver = false;
  const loop = async (): Promise<void> => {
    while (!isOver) openMs.push(await timeOpening(kvorum));
  };
  const stop = (): void => {
    isOver = true;
  };
  await Promise.all([loop(), end.finally(stop)]);
  return openMs;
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

export function snapshotsReport({ puts, openings }: SnapshotsResult): string {
  const rates = cases.map((name) => {
    const own = puts.filter((sample) => sample.name === name);
    return `- ${name}: ${formatNumber(median(own.map(({ perSecond }) => perSecond)))} PUT/s`;
  });
  const titles = ["open p50", "pause mean", "pause p99, at most"];
  const opening = markdownTable(
    [{ title: "ms", align: "left" }, ...titles.map((title) => ({ title }))],
    openings.map(({ name, openMs, pause }) => [
      name,
      ...[median(openMs), pause.meanMs, pause.p99Ms].map((ms) => formatNumber(ms)),
    ]),
  );
  return `${opening}\n\n${rates.join("\n")}`;
}
