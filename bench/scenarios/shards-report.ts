import { areFree, coresCell } from "../report/cores.ts";
import { busyCores, type Headline } from "../report/headlines.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import type { FailoverResult } from "./failover.ts";
import type { ShardsResult } from "./shards.ts";

const gaps = ({ kills }: FailoverResult): readonly number[] => kills.map(({ gapMs }) => gapMs);

/** A column for each cluster. */
export function shardsReport(results: readonly ShardsResult[]): string {
  const row = (title: string, of: (result: ShardsResult) => number, decimals = 0): string[] => [
    title,
    ...results.map((result) => formatNumber(of(result), decimals)),
  ];
  const killed = (title: string, of: (failover: FailoverResult) => number): string[] =>
    row(title, ({ failover }) => (failover === undefined ? Number.NaN : of(failover)));
  return markdownTable(
    [{ title: "shards", align: "left" }, ...results.map(({ shards }) => ({ title: formatNumber(shards) }))],
    [
      row("time to ready, s", ({ readyMs }) => readyMs / 1000, 1),
      row("idle node, MiB", ({ nodeResidentBytes }) => nodeResidentBytes / 2 ** 20),
      row("idle node, % of a core", ({ nodeIdlePercent }) => nodeIdlePercent, 1),
      row("a write to each shard, s", ({ bursts }) => bursts.write.ms / 1000, 2),
      row("a read of each, s", ({ bursts }) => bursts.read.ms / 1000, 2),
      row("a scan over all, s", ({ bursts }) => bursts.scan.ms / 1000, 2),
      row(
        "failed calls of these",
        ({ bursts: { write, read, scan } }) => write.failed + read.failed + scan.failed,
      ),
      killed("gap without a kill, ms", ({ kills }) => median(kills.map(({ probeMs }) => probeMs))),
      killed("gap, median, ms", (failover) => median(gaps(failover))),
      killed("gap, largest, ms", (failover) => Math.max(...gaps(failover))),
      ["cores used before a kill", ...results.map(({ failover }) => coresCell(failover?.cores ?? []))],
      killed("lost writes and stale reads", ({ lost, staleReads }) => lost + staleReads),
    ],
  );
}

/** The median gap of the first cluster. */
export function shardsHeadlines([first]: readonly ShardsResult[]): readonly Headline[] {
  if (first?.failover === undefined) return [];
  const { shards, failover } = first;
  const title = `Pause of writes after \`kill -9\` of a node, with ${formatNumber(shards)} shards`;
  const caveat = areFree(failover.cores) ? {} : { caveat: busyCores };
  return [{ title, unit: "ms", turns: gaps(failover), ...caveat }];
}
