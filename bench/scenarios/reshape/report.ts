import { Histogram } from "../../report/histogram.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import type { ReshapeResult } from "./measure.ts";
import type { WorkRow } from "./work.ts";

export function reshapeReport({ work, lostNode }: ReshapeResult): string {
  const { replicas, bytes, recoveryMs, downAfterMs } = lostNode;
  const repair = `${replicas} replicas (${formatNumber(bytes / 2 ** 20)} MiB) of a killed node are replaced`;
  const harm = work.lost + work.staleReads + lostNode.lost + lostNode.staleReads;
  return [
    workTable(work.rows),
    "",
    `- ${repair} ${formatNumber((recoveryMs - downAfterMs) / 1000, 1)} s after \`down_after_ms\`.`,
    `- Failed requests: ${work.failed} during the operations, ${lostNode.failed} at the kill. Lost writes and stale reads: ${harm}.`,
  ].join("\n");
}

/** The latencies before and during all operations together. */
export function workTable(rows: readonly WorkRow[]): string {
  const cells = (["before", "during"] as const).map((phase) => [
    phase,
    ...(["reads", "writes"] as const).flatMap((kind) => {
      const all = new Histogram();
      for (const row of rows) all.add(row[phase][kind]);
      return [0.5, 0.99].map((share) => formatNumber(all.quantileUs(share) / 1000, 1));
    }),
  ]);
  const titles = ["GET p50", "GET p99", "PUT p50", "PUT p99"];
  return markdownTable([{ title: "ms", align: "left" }, ...titles.map((title) => ({ title }))], cells);
}
