/**
 * Formats results as the Markdown of docs/benchmarks.md: conditions and figures only, never commentary.
 * @module
 */

import type { Workload } from "../load/mixes.ts";
import type { System } from "../load/requests.ts";
import { type BesideSample, besideTable } from "../scenarios/beside.ts";
import type { FailoverResult } from "../scenarios/failover.ts";
import type { ShardsResult } from "../scenarios/shards.ts";
import type { Sample } from "../scenarios/throughput.ts";
import type { Environment } from "./machine.ts";
import { median, medianRatio } from "./statistics.ts";
import { type Column, formatNumber, markdownTable } from "./table.ts";

export interface ThroughputRun {
  readonly environment: Environment;
  readonly versions: readonly { readonly system: System; readonly version: string }[];
  readonly samples: readonly Sample[];
  readonly repetitions: number;
  readonly seconds: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly shards: number;
  readonly beside: readonly BesideSample[];
  /** The key distribution, such as "uniformly". */
  readonly drawn: string;
  /** Added to every disk sync. */
  readonly syncDelayMs: number;
}

const workloadNames: Readonly<Record<Workload, string>> = {
  put: "PUT",
  "put-keyed": "PUT with Idempotency-Key",
  get: "linearizable GET",
  stale: "stale GET",
  "ycsb-a": "A: half updates",
  "ycsb-b": "B: 5 % updates",
  "ycsb-c": "C: reads only",
  "ycsb-d": "D: latest keys, 5 % inserts",
  "ycsb-e": "E: scans, 5 % inserts",
  "ycsb-f": "F: half read-modify-write",
};

export function throughputReport(run: ThroughputRun): string {
  const { environment, versions, repetitions, seconds, keys, valueBytes, shards, samples, beside } = run;
  const systems = versions.map(
    ({ system, version }) => `${system} ${version}${system === "kvorum" ? ` with ${shards} shards` : ""}`,
  );
  const about = [
    ...describeEnvironment(environment),
    `- ${systems.join(" and ")}, three nodes each, on one machine with the load generator`,
    `- ${valueBytes}-byte values, ${formatNumber(keys)} keys drawn ${run.drawn}, each measurement ${repetitions} × ${seconds} s`,
    ...(run.syncDelayMs === 0 ? [] : [`- **${run.syncDelayMs} ms added to every disk sync**`]),
  ];
  const tables = [
    ...(samples.length === 0
      ? []
      : [throughputTable(samples), ...keyedNote(samples), ...failureNote(samples)]),
    ...(beside.length === 0 ? [] : [besideTable(beside)]),
  ];
  return [about.join("\n"), ...tables].join("\n\n");
}

const throughputColumns: readonly Column[] = [
  { title: "request", align: "left" },
  { title: "connections" },
  { title: "system", align: "left" },
  { title: "req/s" },
  { title: "min … max" },
  { title: "p50 ms" },
  { title: "p99 ms" },
  { title: "server CPU µs/op" },
  { title: "client CPU µs/op" },
  { title: "req/s ÷ etcd's" },
  { title: "p99 ÷ etcd's" },
  { title: "server CPU ÷ etcd's" },
];

export function throughputTable(samples: readonly Sample[]): string {
  const rows = groupSamples(samples).map((group) => {
    const baseline = samples.filter(
      ({ system, workload, connections }) =>
        system === "etcd" && workload === group[0]?.workload && connections === group[0]?.connections,
    );
    return throughputRow(group, group[0]?.system === "etcd" ? [] : baseline);
  });
  return markdownTable(throughputColumns, rows);
}

/** Groups the repetitions of each measurement, in order of first appearance. */
function groupSamples(samples: readonly Sample[]): readonly (readonly Sample[])[] {
  const groups = new Map<string, Sample[]>();
  for (const sample of samples) {
    const name = `${sample.workload} ${sample.connections} ${sample.system}`;
    const group = groups.get(name);
    if (group === undefined) groups.set(name, [sample]);
    else group.push(sample);
  }
  return [...groups.values()];
}

function throughputRow(group: readonly Sample[], baseline: readonly Sample[]): readonly string[] {
  const [first] = group;
  if (first === undefined) return [];
  const all = (of: (sample: Sample) => number): readonly number[] => group.map(of);
  const rates = all(({ perSecond }) => perSecond);
  const ratio = (of: (sample: Sample) => number): string =>
    baseline.length === 0 ? "" : formatNumber(pairedRatio(group, baseline, of), 2);
  return [
    workloadNames[first.workload],
    String(first.connections),
    first.system,
    formatNumber(median(rates)),
    `${formatNumber(Math.min(...rates))} … ${formatNumber(Math.max(...rates))}`,
    formatNumber(median(all(({ p50Us }) => p50Us / 1000)), 1),
    formatNumber(median(all(({ p99Us }) => p99Us / 1000)), 1),
    formatNumber(median(all(({ serverCpuUs }) => serverCpuUs))),
    formatNumber(median(all(({ clientCpuUs }) => clientCpuUs))),
    ratio(({ perSecond }) => perSecond),
    ratio(({ p99Us }) => p99Us),
    ratio(({ serverCpuUs }) => serverCpuUs),
  ];
}

/** The median ratio between samples of the same repetition. */
function pairedRatio(
  ours: readonly Sample[],
  theirs: readonly Sample[],
  of: (sample: Sample) => number,
): number {
  const pairs = ours.flatMap((sample) => {
    const rival = theirs.find(({ repetition }) => repetition === sample.repetition);
    return rival === undefined ? [] : [{ our: of(sample), their: of(rival) }];
  });
  return medianRatio(
    pairs.map(({ our }) => our),
    pairs.map(({ their }) => their),
  );
}

/** Compares a PUT with an `Idempotency-Key` to a plain one. */
function keyedNote(samples: readonly Sample[]): readonly string[] {
  const ratios = groupSamples(samples).flatMap((keyed) => {
    if (keyed[0]?.workload !== "put-keyed") return [];
    const count = keyed[0].connections;
    const plain = samples.filter(
      ({ system, workload, connections }) =>
        system === "kvorum" && workload === "put" && connections === count,
    );
    const ratio = pairedRatio(keyed, plain, ({ perSecond }) => perSecond);
    return plain.length === 0 ? [] : [`${formatNumber(ratio, 2)} at ${count} connections`];
  });
  return ratios.length === 0
    ? []
    : [`PUT with an \`Idempotency-Key\` ÷ plain PUT, in req/s: ${ratios.join(", ")}.`];
}

function failureNote(samples: readonly Sample[]): readonly string[] {
  const failures = samples.reduce((sum, sample) => sum + sample.failures, 0);
  const operations = samples.reduce((sum, sample) => sum + sample.operations, 0);
  return failures === 0
    ? []
    : [`${formatNumber(failures)} of ${formatNumber(operations)} requests failed; the figures exclude them.`];
}

export interface ShardsRun {
  readonly environment: Environment;
  readonly version: string;
  readonly idleSeconds: number;
  readonly results: readonly ShardsResult[];
}

export function shardsReport({ environment, version, idleSeconds, results }: ShardsRun): string {
  const about = [
    ...describeEnvironment(environment),
    `- kvorum ${version}, three nodes and a nats-server on one machine; idle: ${idleSeconds} s`,
  ];
  return `${about.join("\n")}\n\n${shardsTable(results)}`;
}

function shardsTable(results: readonly ShardsResult[]): string {
  const mebibytes = (bytes: number): string => formatNumber(bytes / 2 ** 20);
  const gaps = ({ kills }: FailoverResult): readonly number[] => kills.map(({ gapMs }) => gapMs);
  const lines: readonly (readonly [string, (result: ShardsResult) => string])[] = [
    ["time to ready, s", ({ readyMs }) => formatNumber(readyMs / 1000, 1)],
    ["memory of a node (RSS), MiB", ({ nodeResidentBytes }) => mebibytes(nodeResidentBytes)],
    ["memory of nats-server (RSS), MiB", ({ natsResidentBytes }) => mebibytes(natsResidentBytes)],
    ["idle CPU of a node, % of a core", ({ nodeIdlePercent }) => formatNumber(nodeIdlePercent, 1)],
    ["idle CPU of nats-server, % of a core", ({ natsIdlePercent }) => formatNumber(natsIdlePercent, 1)],
    ["a write to each idle shard, s", ({ bursts }) => formatNumber(bursts.write.ms / 1000, 2)],
    ["a read of each idle shard, s", ({ bursts }) => formatNumber(bursts.read.ms / 1000, 2)],
    ["a scan over all idle shards, s", ({ bursts }) => formatNumber(bursts.scan.ms / 1000, 2)],
    [
      "failed calls of these three",
      ({ bursts: { write, read, scan } }) => formatNumber(write.failed + read.failed + scan.failed),
    ],
  ];
  const failoverLines: readonly (readonly [string, (failover: FailoverResult) => string])[] = [
    ["kills", (failover) => formatNumber(failover.kills.length)],
    [
      "shards led by the killed node, median",
      (failover) => formatNumber(median(failover.kills.map(({ led }) => led))),
    ],
    ["a write to every shard without a kill, ms", (failover) => formatNumber(failover.probeMs)],
    ["gap until all shards take writes, median, ms", (failover) => formatNumber(median(gaps(failover)))],
    [
      "gap until all shards take writes, largest, ms",
      (failover) => formatNumber(Math.max(...gaps(failover))),
    ],
    [
      "gap of the median shard, median, ms",
      (failover) => formatNumber(median(failover.kills.map(({ medianShardMs }) => medianShardMs))),
    ],
    [
      "time to full recovery, median, s",
      (failover) => formatNumber(median(failover.kills.map(({ recoveryMs }) => recoveryMs / 1000)), 1),
    ],
    ["writes acknowledged", (failover) => formatNumber(failover.acknowledged)],
    ["acknowledged writes lost", (failover) => formatNumber(failover.lost)],
    ["stale linearizable reads", (failover) => formatNumber(failover.staleReads)],
    ["requests failed", (failover) => formatNumber(failover.failed)],
  ];
  return markdownTable(
    [{ title: "shards", align: "left" }, ...results.map(({ shards }) => ({ title: formatNumber(shards) }))],
    [
      ...lines.map(([title, of]) => [title, ...results.map(of)]),
      ...failoverLines.map(([title, of]) => [
        title,
        ...results.map(({ failover }) => (failover === undefined ? "-" : of(failover))),
      ]),
    ],
  );
}

/** The conditions that head every result. */
export function describeEnvironment(environment: Environment): readonly string[] {
  const { date, machine, node, commit, seed, syncUs, loadAverage } = environment;
  return [
    `- ${date.slice(0, 16).replace("T", " ")} UTC, commit ${commit}, seed ${seed}`,
    `- ${machine}; Node ${node}`,
    `- a 4 KiB write with fdatasync: ${formatNumber(syncUs / 1000, 2)} ms; load average at the start: ${formatNumber(loadAverage, 1)}`,
  ];
}
