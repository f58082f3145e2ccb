/** The series that are plotted, and the tolerances of those that must level off. @module */
import { hosts } from "./deployment.ts";
import type { Point, Tolerance } from "./levels.ts";
import { mebibyte } from "./options.ts";
import { type Latency, type NodeSample, type ProcessSample, type Sample, steadyHost } from "./recording.ts";

type Measure<From> = (from: From) => number | undefined;

export interface Series {
  readonly name: string;
  readonly measure: Measure<Sample>;
  /** A series without a tolerance is only plotted, in grey. */
  readonly tolerance?: Tolerance;
}

export interface Panel {
  readonly title: string;
  readonly series: readonly Series[];
  readonly isLogarithmic?: boolean;
}

const tolerances = {
  resident: { share: 0.05, amount: 8 },
  heap: { share: 0.1, amount: 4 },
  // Most descriptors are table and blob files, whose number follows compactions and moves.
  descriptors: { share: 0.2, amount: 5 },
  disk: { share: 0.1, amount: 0 },
  // Garbage accumulates until a compaction is worth its cost.
  diskRatio: { share: 0.1, amount: 0, quantile: 0.25 },
  // The archive and the memory of its archiver rise with each base, and fall again.
  archive: { share: 0.15, amount: 0, quantile: 1 },
  // Key history follows the rate of writes, which falls while the cluster is slow.
  history: { share: 0.2, amount: 1 },
  shards: { share: 0, amount: 1 },
  // On a small machine, repairs and bases raise the latency for half of the time.
  medianMs: { share: 0.5, amount: 1, quantile: 0.25 },
  p99Ms: { share: 1, amount: 10, quantile: 0.25 },
} satisfies Record<string, Tolerance>;

const steadyName = `n${steadyHost}`;
const mib: Measure<number | undefined> = (bytes) => bytes && bytes / mebibyte;
const resident: Measure<ProcessSample | undefined> = (process) => mib(process?.residentBytes);
const disk = metricMib("kvorum_storage_disk_bytes");
const history = metricMib("kvorum_history_bytes");
const tablesAndBlobs = metricMib(/^kvorum_storage_disk_bytes.*"(tables|blobs)"/);
const diskRatio: Measure<NodeSample> = (node) => {
  const [usedMib, dataMib] = [tablesAndBlobs(node), mib(node.replicaBytes)];
  return usedMib && dataMib ? usedMib / dataMib : undefined;
};

export const panels: readonly Panel[] = [
  {
    title: "Resident memory, MiB",
    series: [
      // The kernel evicts and reloads up to 30 MiB of mapped code, which is more than the tolerance.
      steady(`${steadyName} without code`, ({ anonymousBytes }) => mib(anonymousBytes), tolerances.resident),
      { name: "archiver", measure: ({ archiver }) => resident(archiver), tolerance: tolerances.archive },
      { name: steadyName, measure: onHost(steadyHost, resident) },
      ...others(resident),
    ],
  },
  {
    title: `Memory of ${steadyName}, MiB`,
    series: [
      steady("heap", metricMib("kvorum_process_heap_used_bytes"), tolerances.heap),
      steady("buffers", metricMib("kvorum_process_external_memory_bytes"), tolerances.heap),
      steady("caches", metricMib("kvorum_cache_used_bytes"), tolerances.heap),
      steady("indexes", metricMib("kvorum_memory_index_bytes"), tolerances.heap),
    ],
  },
  {
    title: "Disk use, MiB",
    series: [
      { name: "all nodes", measure: total(disk), tolerance: tolerances.disk },
      { name: "archive", measure: ({ archiveBytes }) => mib(archiveBytes), tolerance: tolerances.archive },
    ],
  },
  {
    title: "Tables and blobs ÷ size of replicas",
    series: [steady(steadyName, diskRatio, tolerances.diskRatio)],
  },
  {
    title: "Key history, MiB",
    series: [{ name: "all nodes", measure: total(history), tolerance: tolerances.history }],
  },
  {
    title: "File descriptors",
    series: [
      steady(steadyName, ({ descriptors }) => descriptors, tolerances.descriptors),
      {
        name: "archiver",
        measure: ({ archiver }) => archiver?.descriptors,
        tolerance: tolerances.descriptors,
      },
      ...others(({ descriptors }) => descriptors),
    ],
  },
  {
    title: "Shards",
    series: [{ name: "count", measure: ({ shards }) => shards, tolerance: tolerances.shards }],
  },
  latencyPanel("Reads of the large data, ms", ({ reads }) => reads),
  latencyPanel("Overwrites of the large data, ms", ({ writes }) => writes),
];

export function pointsOf(samples: readonly Sample[], measure: Measure<Sample>): readonly Point[] {
  return samples.map((sample) => ({ atMs: sample.atMs, value: measure(sample) }));
}

/** One line for the progress output. */
export function describeSample(sample: Sample): string {
  const whole = (value: number | undefined): string => value?.toFixed(0) ?? "-";
  const each = (measure: Measure<NodeSample>): string =>
    hosts.map((host) => whole(onHost(host, measure)(sample))).join(" ");
  const both = (latency: Latency | undefined): string =>
    `${whole(latency?.medianMs)}/${whole(latency?.p99Ms)}`;
  return [
    `minute ${(sample.atMs / 60_000).toFixed(1)}`,
    `memory ${each(resident)} MiB`,
    `disk ${each(disk)} MiB`,
    `${whole(sample.shards)} shards`,
    `reads ${both(sample.reads)} ms`,
    `writes ${both(sample.writes)} ms`,
    `CPU ${whole(100 * sample.cpuShare)} %`,
  ].join(", ");
}

/** The sum of the series that match. */
function metricMib(metric: string | RegExp): Measure<NodeSample> {
  return ({ metrics }) => {
    const series = Object.entries(metrics).filter(([name]) => name.match(metric) !== null);
    return series.length === 0 ? undefined : mib(series.reduce((sum, [, bytes]) => sum + bytes, 0));
  };
}

/** The sum over all nodes. It is unmeasured if a node or its measurement is missing. */
function total(measure: Measure<NodeSample>): Measure<Sample> {
  return ({ nodes }) => {
    const values = nodes.flatMap((node) => measure(node) ?? []);
    return values.length < hosts.length ? undefined : values.reduce((sum, value) => sum + value, 0);
  };
}

function onHost(host: number, measure: Measure<NodeSample>): Measure<Sample> {
  return ({ nodes }) => {
    const node = nodes.find((one) => one.host === host);
    return node && measure(node);
  };
}

function steady(name: string, measure: Measure<NodeSample>, tolerance: Tolerance): Series {
  return { name, measure: onHost(steadyHost, measure), tolerance };
}

function others(measure: Measure<NodeSample>): readonly Series[] {
  const faulty = hosts.filter((host) => host !== steadyHost);
  return faulty.map((host) => ({ name: "others", measure: onHost(host, measure) }));
}

function latencyPanel(title: string, latencyOf: (sample: Sample) => Latency | undefined): Panel {
  const series: readonly Series[] = [
    { name: "median", measure: (sample) => latencyOf(sample)?.medianMs, tolerance: tolerances.medianMs },
    { name: "p99", measure: (sample) => latencyOf(sample)?.p99Ms, tolerance: tolerances.p99Ms },
  ];
  return { title, series, isLogarithmic: true };
}
