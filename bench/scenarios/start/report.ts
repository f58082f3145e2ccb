import { failureNote, ratioText, systemRows } from "../../report/comparison.ts";
import { median } from "../../report/statistics.ts";
import { formatNumber, markdownTable } from "../../report/table.ts";
import { labelOf } from "../client/application.ts";
import type { ClientSample } from "../client/measure.ts";
import type { StartSample } from "./new-cluster.ts";
import type { RestartSample } from "./restart.ts";

const asTimeouts = "each counts as 10 s";

const figures = [
  { title: "first write, s", name: "firstWriteMs", unit: 1000, decimals: 2 },
  { title: "first 5 s: p50 ms", name: "p50Us", unit: 1000, decimals: 1 },
  { title: "p99 ms", name: "p99Us", unit: 1000, decimals: 0 },
] as const;

export function startsReport(samples: readonly StartSample[]): string {
  const columns = [{ title: "new cluster", align: "left" } as const, ...figures];
  return markdownTable(columns, systemRows(samples, figures)) + failureNote(samples, asTimeouts);
}

export function restartReport(samples: readonly RestartSample[]): string {
  const columns = ["lasts, s", "p99 before, ms", "p99 during, ms", "ratio"].map((title) => ({ title }));
  const rows = samples.map(({ system, layout, seconds, beforeP99Us, duringP99Us }) => [
    labelOf({ name: system, layout }),
    formatNumber(seconds),
    formatNumber(beforeP99Us / 1000, 1),
    formatNumber(duringP99Us / 1000, 1),
    formatNumber(duringP99Us / beforeP99Us, 2),
  ]);
  return (
    markdownTable([{ title: "rolling restart", align: "left" }, ...columns], rows) +
    failureNote(samples, asTimeouts)
  );
}

/** @param shape - of the range keyspace, after the last turn */
export function splitsReport(samples: readonly ClientSample[], shape: string): string {
  const [range = [], hash = []] = ["range", "hash"].map((own) =>
    samples.filter(({ layout }) => layout === own).map(({ perSecond }) => perSecond),
  );
  const rates = `${formatNumber(median(range))} PUT/s, and the hash keyspace ${formatNumber(median(hash))}`;
  return `${shape}\nIt takes ${rates}: a ratio of ${ratioText(range, hash)}.${failureNote(samples)}`;
}
