/** Disk space: what JSON takes on a node under load, and on a quiet one. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { ApiType } from "#proto";
import { seededRandom } from "#runtime";
import { jsonDocument } from "../load/json-document.ts";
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

type Disk = ApiType<"DiskUsage">;

export interface SpaceOptions {
  readonly bytes: number;
  readonly seed: number;
  readonly log: (line: string) => void;
}

/** The fullest node at each stage. */
export type SpaceResult = readonly (readonly [stage: string, disk: Disk])[];

/** @throws Error if a request of the load fails, or if a node does not shrink within three minutes */
export async function measureSpace(
  kvorum: RunningSystem,
  { bytes, seed, log }: SpaceOptions,
): Promise<SpaceResult> {
  const admin = new Admin(kvorum);
  const fullest = async (stage: string, holds: (disk: Disk, node: number) => boolean) => {
    const found = await untilDisks(admin, stage, holds);
    const disk = found.reduce((a, b) => (b.total_bytes > a.total_bytes ? b : a));
    log(`${stage}: ${JSON.stringify(disk)}`);
    return [stage, disk] as const;
  };
  await load(kvorum, bytes, seed);
  const loaded = await fullest("just loaded", () => true);
  await untilDisks(admin, "shrunk", hasShrunk);
  return [loaded, await fullest("quiet", steady())];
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

export function spaceReport(stages: SpaceResult): string {
  const rows = stages.map(([stage, { total_bytes, tables_bytes, blobs_bytes, ballast_bytes }]) => [
    stage,
    ...[total_bytes, tables_bytes + blobs_bytes, ballast_bytes].map((bytes) =>
      formatNumber(bytes / mebibyte),
    ),
  ]);
  const titles = ["all files", "tables and blobs", "ballast"].map((title) => ({ title }));
  return markdownTable([{ title: "fullest node, MiB", align: "left" }, ...titles], rows);
}
