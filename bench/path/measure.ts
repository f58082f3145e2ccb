import { seededRandom } from "#runtime";
import { Clients, isRead, type Operation, type Routing } from "./clients.ts";
import { PathCluster } from "./cluster.ts";
import { Counters } from "./counters.ts";
import { profiled, profileReport } from "./profile.ts";
import { workOf } from "./work.ts";

/** One cell of the table. */
export interface Cell {
  readonly nodes?: number | undefined;
  readonly shards: number;
  readonly clients: number;
  readonly operation: Operation;
  readonly history?: boolean | undefined;
}

export interface Load {
  /** If set, requests go to the leaders of this many nodes. By default they go to any of three nodes. */
  readonly nodes?: number | undefined;
  readonly shards: number;
  readonly clients: readonly number[];
  readonly operations: readonly Operation[];
  readonly keys: number;
  /** Per measurement. The same number runs before it as warm-up, for reads possibly several times. */
  readonly requests: number;
  readonly syncMs: number;
  /** Whether the keyspace keeps key history. */
  readonly history?: boolean | undefined;
}

/** The counts, in the order of the table's columns. */
export const countNames = [
  "wakeUps",
  "entries",
  "messages",
  "packets",
  "bytes",
  "rows",
  "batches",
  "syncs",
  "storedRows",
  "encodings",
  "decodings",
  "buffers",
  "virtualMs",
] as const;
type CountName = (typeof countNames)[number];

/** The counts that have budgets. The cluster keeps them itself, so they need no `Counters`. */
export const gatedNames = ["entries", "packets", "syncs"] as const;
export type GatedCounts = Readonly<Record<(typeof gatedNames)[number], number>>;

/**
 * Counts what requests cost.
 * @param run - sends the requests, and returns the sum of their virtual times in ms
 */
export type Meter<T> = (requests: number, cluster: PathCluster, run: () => number) => T;

/** Per request, summed over all nodes. Identical on every machine and in every run. */
export type Counts = Readonly<Record<CountName, number>> & {
  /** Those of `wakeUps` that a timer caused. */
  readonly timerWakeUps: number;
  /** Raft messages by kind. */
  readonly kinds: Readonly<Record<string, number>>;
};

export function nameOf({ nodes, shards, clients, operation, history }: Cell): string {
  const name = `${operation}, ${clients} clients, ${shards} shards${history === true ? ", key history" : ""}`;
  return nodes === undefined ? name : `${name}, to the leaders on ${nodes} nodes`;
}

const routingOf = ({ nodes }: Cell | Load): Routing => (nodes === undefined ? "any" : "leader");

const slicesOfCpu = 20;
const readWarmUpsMax = 12;

/** The process's CPU time per request in µs, including GC and JIT compilation. */
export function measureCpu(load: Load, report: (cell: Cell, cpuMicros: number) => void): void {
  overCells(load, (cell, clients) => {
    const requests = Math.ceil(load.requests / slicesOfCpu);
    const slices = Array.from({ length: slicesOfCpu }, () => {
      const before = process.cpuUsage();
      clients.run(cell.operation, cell.clients, requests, routingOf(cell));
      const { user, system } = process.cpuUsage(before);
      return (user + system) / requests;
    });
    // Take the lower quartile: other load on the machine only ever makes a slice slower.
    report(cell, slices.sort((a, b) => a - b)[slicesOfCpu / 4] ?? 0);
  });
}

/** Profiles each cell. */
export function measureProfile(load: Load, report: (cell: Cell, report: string) => void): void {
  overCells(load, (cell, clients) => {
    const profile = profiled(
      () => void clients.run(cell.operation, cell.clients, load.requests, routingOf(cell)),
    );
    report(cell, profileReport(profile));
  });
}

export function measureCounts<T>(load: Load, meter: Meter<T>, report: (cell: Cell, counts: T) => void): void {
  overCells(load, (cell, clients, cluster) => {
    const run = (): number =>
      cell.clients * clients.run(cell.operation, cell.clients, load.requests, routingOf(cell));
    report(cell, meter(load.requests, cluster, run));
  });
}

export const gatedMeter: Meter<GatedCounts> = (requests, cluster, run) => {
  const before = gatedTotals(cluster);
  run();
  const after = gatedTotals(cluster);
  return gatedCountsOf((name) => (after[name] - before[name]) / requests);
};

export function gatedCountsOf(countOf: (name: keyof GatedCounts) => number): GatedCounts {
  return { entries: countOf("entries"), packets: countOf("packets"), syncs: countOf("syncs") };
}

/** Calls `use` with a meter of all counts. Built-in prototypes are patched until it returns. */
export function withFullMeter(use: (meter: Meter<Counts>) => void): void {
  const counters = new Counters();
  try {
    use((requests, cluster, run) => countsPer(requests, cluster, counters, run));
  } finally {
    counters.remove();
  }
}

function countsPer(requests: number, cluster: PathCluster, counters: Counters, run: () => number): Counts {
  const before = totals(cluster, counters);
  const totalMs = run();
  const after = totals(cluster, counters);
  const per = (name: string): number => ((after[name] ?? 0) - (before[name] ?? 0)) / requests;
  const kinds = [...counters.counts.messages.keys()].map((kind) => [kind, per(kind)] as const);
  return {
    wakeUps: per("timerWakeUps") + per("ioWakeUps"),
    timerWakeUps: per("timerWakeUps"),
    entries: per("entries"),
    messages: kinds.reduce((sum, [, count]) => sum + count, 0),
    packets: per("packets"),
    bytes: per("bytes"),
    rows: per("rows"),
    batches: per("batches"),
    syncs: per("syncs"),
    storedRows: per("storedRows"),
    encodings: per("encodings"),
    decodings: per("decodings"),
    buffers: per("buffers"),
    virtualMs: totalMs / requests,
    kinds: Object.fromEntries(kinds.filter(([, count]) => count > 0)),
  };
}

function overCells(load: Load, measure: (cell: Cell, clients: Clients, cluster: PathCluster) => void): void {
  const { nodes, shards, syncMs, keys, requests, history } = load;
  const cluster = new PathCluster({ nodes, shards, syncMs, history });
  const clients = new Clients(cluster, keys, seededRandom("path/clients"));
  clients.fill();
  for (const count of load.clients) {
    for (const operation of load.operations) {
      warmUp(cluster, operation, () => clients.run(operation, count, requests, routingOf(load)));
      measure({ nodes, shards, clients: count, operation, history }, clients, cluster);
    }
  }
  cluster.close();
}

/**
 * A follower applies the last write of a shard when the next message arrives, so with many shards the first
 * reads complete earlier writes. Reads therefore warm up until a round applies no entry and stores no row.
 * The rounds are limited, so that reads that do store rows are measured.
 */
function warmUp(cluster: PathCluster, operation: Operation, round: () => void): void {
  const rounds = isRead(operation) ? readWarmUpsMax : 1;
  for (let i = 0; i < rounds; i++) {
    const before = appliedEntries(cluster) + storedRows(cluster);
    round();
    if (appliedEntries(cluster) + storedRows(cluster) === before) return;
  }
}

function appliedEntries({ members }: PathCluster): number {
  return members.reduce((total, { node }) => total + node.host.stats.entriesApplied, 0);
}

function storedRows({ members }: PathCluster): number {
  return members.reduce((total, { base }) => total + base.rowsWritten, 0);
}

function gatedTotals(cluster: PathCluster): GatedCounts {
  const { entries, packets, syncs } = workOf(cluster);
  return { entries, packets, syncs };
}

function totals(cluster: PathCluster, { counts }: Counters): Record<string, number> {
  const { bytes, timerWakeUps, ioWakeUps } = workOf(cluster);
  return {
    ...Object.fromEntries(counts.messages),
    ...gatedTotals(cluster),
    bytes,
    timerWakeUps,
    ioWakeUps,
    rows: counts.rows,
    batches: counts.batches,
    storedRows: storedRows(cluster),
    encodings: counts.encodings,
    decodings: counts.decodings,
    buffers: counts.buffers,
  };
}
