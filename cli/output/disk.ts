import type { ApiType } from "#proto";
import { bytesText, show } from "./table.ts";

type Node = ApiType<"Node">;

/** The lines of `kvorum nodes show` that divide its bytes. */
export function dataFacts(node: Node): [string, unknown][] {
  const { bytes, history_bytes: historyBytes, history_budget_bytes: budgetBytes } = node;
  if (bytes == null || historyBytes == null) return [];
  const budget = budgetBytes == null ? "without a budget" : `of a budget of ${bytesText(budgetBytes)}`;
  return [
    ["live data", bytesText(Math.max(0, bytes - historyBytes))],
    ["key history", `${bytesText(historyBytes)}, ${budget}`],
  ];
}

/** The lines of `kvorum nodes show` that say what a node's disk holds. */
export function diskFacts(disk: Node["disk"], compaction: Node["compaction"]): [string, unknown][] {
  if (disk == null) return [["disk", undefined]];
  const kinds = ["tables", "blobs", "wal", "journal", "ballast", "other"] as const;
  return [
    ["disk", bytesText(disk.total_bytes)],
    ...kinds.map((kind): [string, unknown] => [`  ${kind}`, bytesText(disk[`${kind}_bytes`])]),
    ["reclaimable", bytesText(disk.reclaimable_bytes)],
    ["compaction", compaction == null ? undefined : compactionText(compaction)],
  ];
}

export function compactionText(compaction: ApiType<"Compaction">): string {
  const { state, done_bytes: done, total_bytes: total, started_at: startedAt, error } = compaction;
  if (state === "running") return `${bytesText(done)} of ${bytesText(total)} compacted`;
  return `${state === "failed" ? `failed: ${show(error)}` : show(state)} (started at ${show(startedAt)})`;
}
