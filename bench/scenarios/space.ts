/**
 * Disk space: what JSON takes on a quiet node, and how soon it comes back after everything is deleted.
 * @module
 */
import { setTimeout as delay } from "node:timers/promises";
import type { ApiType } from "#proto";
import { seededRandom } from "#runtime";
import { Caller } from "../load/caller.ts";
import { jsonDocument } from "../load/json-document.ts";
import { Histogram } from "../report/histogram.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { Admin } from "../servers/admin.ts";
import { type RunningSystem, urlOf } from "../servers/served.ts";

const mebibyte = 2 ** 20;
const valueBytes = 1024;
const rowsPerBatch = 256;
const loaders = 4;
const pollMs = 500;
const waitLimitMs = 180_000;
/** A node has shrunk once its journal and WAL are below this, and its ballast is at its smallest. */
const shrunkLogBytes = 32 * mebibyte;
const shrunkBallastBytes = 64 * mebibyte;
const steadyMs = 2_000;
const baselineMs = 5_000;
const probePauseMs = 10;

type Disk = ApiType<"DiskUsage">;

export interface SpaceOptions {
  readonly bytes: number;
  readonly seed: number;
  readonly log: (line: string) => void;
}

interface Latencies {
  readonly get: Histogram;
  readonly put: Histogram;
  failures: number;
}

export interface SpaceResult {
  readonly bytes: number;
  /** The fullest node at each stage. */
  readonly disks: readonly (readonly [string, Disk])[];
  readonly latencies: readonly (readonly [string, Latencies])[];
  readonly quietBytes: number;
  readonly quietAfterMs: number;
  readonly deleteMs: number;
  /**
   * From the end of the deletion until every node's tables and blobs are at most a quarter of their size
   * before.
   */
  readonly quarterAfterMs: number;
}

/** @throws Error if a request of the load fails, or if a node does not shrink within three minutes */
export async function measureSpace(
  kvorum: RunningSystem,
  { bytes, seed, log }: SpaceOptions,
): Promise<SpaceResult> {
  const admin = new Admin(kvorum);
  const disks: [string, Disk][] = [];
  const stage = async (
    name: string,
    holds: (disk: Disk, node: number) => boolean,
  ): Promise<readonly Disk[]> => {
    const found = await untilDisks(admin, name, holds);
    const fullest = found.reduce((a, b) => (b.total_bytes > a.total_bytes ? b : a));
    disks.push([name, fullest]);
    log(`${name}: ${JSON.stringify(fullest)}`);
    return found;
  };
  await load(kvorum, bytes, seed);
  await stage("just loaded", () => true);
  const loadedMs = performance.now();
  await untilDisks(admin, "shrunk", hasShrunk);
  const quiet = await stage("quiet", steady());
  const quietAfterMs = performance.now() - loadedMs;
  const before = await probing(kvorum, () => delay(baselineMs));
  const startMs = performance.now();
  const deleting = await probing(kvorum, () => deleteAll(kvorum));
  const deletedMs = performance.now();
  const filesOf = (disk?: Disk): number => (disk === undefined ? 0 : disk.tables_bytes + disk.blobs_bytes);
  const reclaiming = await probing(kvorum, () =>
    stage("deleted, tables at a quarter", (disk, node) => filesOf(disk) <= filesOf(quiet[node]) / 4),
  );
  const quarterAfterMs = performance.now() - deletedMs;
  await stage("deleted and quiet", (disk) => hasShrunk(disk) && disk.reclaimable_bytes < mebibyte);
  const latencies = Object.entries({
    "before the deletion": before,
    "during it": deleting,
    "after it, until a quarter": reclaiming,
  });
  const quietBytes = Math.max(...quiet.map((disk) => disk.total_bytes));
  return { bytes, disks, latencies, quietBytes, quietAfterMs, deleteMs: deletedMs - startMs, quarterAfterMs };
}

/**
 * Holds once a node's tables have kept their size for a while. During RocksDB's compactions, old and new
 * files coexist.
 */
function steady(): (disk: Disk, node: number) => boolean {
  const last = new Map<number, { readonly bytes: number; readonly sinceMs: number }>();
  return ({ tables_bytes: bytes }, node) => {
    const seen = last.get(node);
    if (seen?.bytes !== bytes) last.set(node, { bytes, sinceMs: performance.now() });
    return seen?.bytes === bytes && performance.now() - seen.sinceMs >= steadyMs;
  };
}

function hasShrunk(disk: Disk): boolean {
  return disk.journal_bytes + disk.wal_bytes < shrunkLogBytes && disk.ballast_bytes <= shrunkBallastBytes;
}

async function untilDisks(
  admin: Admin,
  what: string,
  holds: (disk: Disk, node: number) => boolean,
): Promise<readonly Disk[]> {
  const names = (await admin.nodes()).map(({ name }) => name);
  for (const endMs = performance.now() + waitLimitMs; ; await delay(pollMs)) {
    const nodes = await Promise.all(
      names.map((name) => admin.get<ApiType<"Node">>(`/v1/admin/nodes/${name}`)),
    );
    const disks = nodes.flatMap(({ disk }) => disk ?? []);
    if (disks.length === names.length && disks.map(holds).every(Boolean)) return disks;
    if (performance.now() > endMs) throw new Error(`not ${what} in time: ${JSON.stringify(disks)}`);
  }
}

async function request(kvorum: RunningSystem, at: number, path: string, init: RequestInit): Promise<string> {
  const host = kvorum.hosts[at % kvorum.hosts.length];
  if (host === undefined) throw new Error("the cluster has no hosts");
  const response = await fetch(`${urlOf(host)}${path}`, init);
  const text = await response.text();
  if (!response.ok) throw new Error(`${init.method} ${path}: ${response.status} ${text}`);
  return text;
}

async function load(kvorum: RunningSystem, bytes: number, seed: number): Promise<void> {
  const random = seededRandom(seed);
  const rows = Math.ceil(bytes / valueBytes);
  let next = 0;
  const loader = async (at: number): Promise<void> => {
    while (next < rows) {
      const ops = Array.from({ length: Math.min(rowsPerBatch, rows - next) }, () => ({
        put: { key: `orders/${String(next++).padStart(10, "0")}`, value: jsonDocument(random, valueBytes) },
      }));
      const init = {
        method: "POST",
        headers: { "Content-Type": "application/json" },
        body: JSON.stringify({ ops }),
      };
      const { results } = JSON.parse(await request(kvorum, at, "/v1/batch?timeout=30s", init)) as {
        results: object[];
      };
      const failed = results.find((result) => "error" in result);
      if (failed !== undefined) throw new Error(`a put failed: ${JSON.stringify(failed)}`);
    }
  };
  await Promise.all(Array.from({ length: loaders }, (_, at) => loader(at)));
}

async function deleteAll(kvorum: RunningSystem): Promise<void> {
  let cursor: unknown;
  do {
    const query = new URLSearchParams({
      timeout: "30s",
      prefix: "orders/",
      ...(typeof cursor === "string" && { cursor }),
    });
    ({ cursor } = JSON.parse(await request(kvorum, 0, `/v1/scan?${query}`, { method: "DELETE" })));
  } while (typeof cursor === "string");
}

/** Runs `work` while one client per node puts and gets other keys. */
async function probing(kvorum: RunningSystem, work: () => Promise<unknown>): Promise<Latencies> {
  const latencies = { get: new Histogram(), put: new Histogram(), failures: 0 };
  let isRunning = true;
  const probe = async (at: number): Promise<void> => {
    const caller = new Caller(kvorum.hosts, at, 10_000);
    for (let i = 0; isRunning; i++, await delay(probePauseMs)) {
      for (const method of ["PUT", "GET"] as const) {
        const startMs = performance.now();
        const reply = await caller.call(
          method,
          `/v1/kv/other/${at}/${i % 100}`,
          method === "PUT" ? "value" : "",
        );
        (method === "PUT" ? latencies.put : latencies.get).record((performance.now() - startMs) * 1000);
        if (reply.kind !== "answer" || reply.status !== 200) latencies.failures += 1;
      }
    }
    caller.close();
  };
  const probes = kvorum.hosts.map((_, at) => probe(at));
  try {
    await work();
  } finally {
    isRunning = false;
    await Promise.all(probes);
  }
  return latencies;
}

export function spaceReport(result: SpaceResult): string {
  const disks = result.disks.map(([name, disk]) => [name, formatNumber(disk.total_bytes / mebibyte)]);
  const [before, during] = result.latencies.map(([, { get }]) =>
    formatNumber(get.quantileUs(0.99) / 1000, 1),
  );
  const failures = result.latencies.reduce((sum, [, each]) => sum + each.failures, 0);
  return [
    markdownTable([{ title: "fullest node", align: "left" }, { title: "MiB" }], disks),
    "",
    `The deletion takes ${formatNumber(result.deleteMs / 1000)} s, and raises the p99 of other reads from ${before} to ${during} ms.`,
    `Failed requests: ${failures}.`,
  ].join("\n");
}
