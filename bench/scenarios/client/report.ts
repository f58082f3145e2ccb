import type { Environment } from "../../report/machine.ts";
import { describeEnvironment } from "../../report/report.ts";
import { median, medianRatio } from "../../report/statistics.ts";
import { type Column, formatNumber, markdownTable } from "../../report/table.ts";
import type { Contender, ContenderName } from "./application.ts";
import type { ClientSample } from "./measure.ts";

export interface ClientRun {
  readonly environment: Environment;
  readonly contenders: readonly Contender[];
  /** In the order of their repetitions. */
  readonly samples: readonly ClientSample[];
  readonly repetitions: number;
  readonly seconds: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly shards: number;
}

const columns: readonly Column[] = [
  { title: "call", align: "left" },
  { title: "in flight" },
  { title: "system", align: "left" },
  { title: "calls/s" },
  { title: "min … max" },
  { title: "p50 ms" },
  { title: "p99 ms" },
  { title: "client CPU µs/call" },
  { title: "server CPU µs/call" },
  { title: "slowest caller ÷ mean" },
  { title: "calls/s ÷ etcd's" },
  { title: "p50 ÷ etcd's" },
  { title: "p99 ÷ etcd's" },
];

export function clientReport(run: ClientRun): string {
  const { environment, contenders, samples, repetitions, seconds, keys, valueBytes, shards } = run;
  const about = [
    ...describeEnvironment(environment),
    describeContenders(contenders, shards),
    `- ${valueBytes}-byte values, ${formatNumber(keys)} keys drawn uniformly, each measurement ${repetitions} × ${seconds} s`,
    ...describeFailures(samples),
  ];
  return `${about.join("\n")}\n\n${clientTable(samples)}`;
}

export function describeContenders(contenders: readonly Contender[], shards: number): string {
  const each = contenders.map(({ name, version }) =>
    name === "etcd" ? `etcd ${version} through \`etcd3\` (gRPC)` : `${name} ${version} with ${shards} shards`,
  );
  return `- ${each.join(" and ")}, three nodes each, on one machine with the application`;
}

export function describeFailures(samples: readonly { readonly failures: number }[]): readonly string[] {
  const failures = samples.reduce((sum, sample) => sum + sample.failures, 0);
  return failures === 0 ? [] : [`- ${formatNumber(failures)} calls failed; the figures exclude them`];
}

export function clientTable(samples: readonly ClientSample[]): string {
  const repetitionsOf = ({ call, inFlight }: ClientSample, system: ContenderName): readonly ClientSample[] =>
    samples.filter((other) => other.call === call && other.inFlight === inFlight && other.system === system);
  const firsts = samples.filter((sample) => repetitionsOf(sample, sample.system)[0] === sample);
  const rows = firsts.map((first) => {
    const ours = repetitionsOf(first, first.system);
    const theirs = first.system === "etcd" ? [] : repetitionsOf(first, "etcd");
    const ratio = (of: (sample: ClientSample) => number): string =>
      theirs.length === 0 ? "" : formatNumber(medianRatio(ours.map(of), theirs.map(of)), 2);
    const rates = ours.map(({ perSecond }) => perSecond);
    return [
      first.call.toUpperCase(),
      String(first.inFlight),
      first.system,
      formatNumber(median(rates)),
      `${formatNumber(Math.min(...rates))} … ${formatNumber(Math.max(...rates))}`,
      formatNumber(median(ours.map(({ p50Us }) => p50Us / 1000)), 2),
      formatNumber(median(ours.map(({ p99Us }) => p99Us / 1000)), 1),
      formatNumber(median(ours.map(({ clientCpuUs }) => clientCpuUs))),
      formatNumber(median(ours.map(({ serverCpuUs }) => serverCpuUs))),
      formatNumber(median(ours.map(({ slowestShare }) => slowestShare)), 2),
      ratio(({ perSecond }) => perSecond),
      ratio(({ p50Us }) => p50Us),
      ratio(({ p99Us }) => p99Us),
    ];
  });
  return markdownTable(columns, rows);
}
