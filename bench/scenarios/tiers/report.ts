import type { Histogram } from "../../report/histogram.ts";
import type { Environment } from "../../report/machine.ts";
import { describeEnvironment } from "../../report/report.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { coldSyncMs, type TiersResult, tierSettings } from "./measure.ts";
import { recentShare, valueBytes } from "./traffic.ts";

const coldBytesMin = 0.8;
const fastReadsMin = 0.95;

function sharesOf({ tiers, reads }: TiersResult): { readonly coldBytes: number; readonly fastReads: number } {
  return {
    coldBytes: tiers.cold.bytes / (tiers.cold.bytes + tiers.warm.bytes),
    fastReads: (reads.hot + reads.warm) / (reads.hot + reads.warm + reads.cold),
  };
}

const percent = (share: number): string => `${formatNumber(100 * share, 1)} %`;

export function tiersReport(environment: Environment, version: string, result: TiersResult): string {
  const { traffic, reads, returnMs } = result;
  const { coldBytes, fastReads } = sharesOf(result);
  const ms = (latency: Histogram): string =>
    [0.5, 0.99].map((share) => formatNumber(latency.quantileUs(share) / 1000, 1)).join(" / ");
  const about = [
    ...describeEnvironment(environment),
    `- kvorum ${version} on three warm nodes, and three cold nodes whose syncs take ${coldSyncMs} ms longer`,
    `- ${formatNumber((traffic.events * valueBytes) / 2 ** 20)} MiB in ${result.shards} shards; ${percent(recentShare)} of the reads are for recent keys; \`cold_after_ms\` ${tierSettings.cold_after_ms}, \`warm_after_ms\` ${tierSettings.warm_after_ms}`,
  ];
  const rows = [
    ["bytes on cold nodes", percent(coldBytes)],
    ["reads from memory or warm nodes", percent(fastReads)],
    [
      "reads from memory / warm / cold",
      [reads.hot, reads.warm, reads.cold].map((n) => formatNumber(n)).join(" / "),
    ],
    ["failed requests", `${traffic.failures.length} of ${formatNumber(traffic.requests)}`],
    ["GET p50 / p99 ms", ms(traffic.reads)],
    ["PUT p50 / p99 ms", ms(traffic.writes)],
    [
      "a busy old shard is back on warm nodes after",
      returnMs === undefined ? "-" : `${formatNumber(returnMs / 1000, 1)} s`,
    ],
  ];
  return `${about.join("\n")}\n\n${markdownTable([{ title: "figure", align: "left" }, { title: "measured" }], rows)}`;
}

/** Lists the requirements that the run misses. */
export function tiersShortfalls(result: TiersResult): string[] {
  const { coldBytes, fastReads } = sharesOf(result);
  const { failures } = result.traffic;
  return [
    ...(coldBytes >= coldBytesMin ? [] : [`less than ${percent(coldBytesMin)} of the bytes are cold`]),
    ...(fastReads >= fastReadsMin
      ? []
      : [`less than ${percent(fastReadsMin)} of the reads avoided cold disks`]),
    ...(failures.length === 0 ? [] : [`${failures.length} requests failed, first ${failures[0]}`]),
    ...(result.returnMs === undefined ? ["the oldest shard did not go cold and return"] : []),
    ...result.sick.map((name) => `${name} reported an unhealthy disk`),
  ];
}
