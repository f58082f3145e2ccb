/** The checks of `kvorum doctor` that concern key history. @module */

import { type ApiType, advisedHistoryDiskPercent } from "#proto";
import { plural } from "#runtime";
import type { Admin } from "../../api/admin.ts";
import { historyText } from "../../args/times.ts";
import { durationText } from "../../output/plan.ts";
import { bytesText, show } from "../../output/table.ts";
import type { Finding } from "./doctor-placement.ts";

export async function historyFindings(admin: Admin, cluster: ApiType<"Cluster">): Promise<Finding[]> {
  const kept = (await admin.listKeyspaces()).filter(({ history_ms: keepMs = 0 }) => keepMs > 0);
  if (kept.length === 0) return [];
  const warnings = [...missingBudget(cluster), ...kept.flatMap(problemOf)];
  if (warnings.length > 0)
    return warnings.map((detail) => ({ check: "history", verdict: "warning", detail }));
  const bytes = kept.reduce((sum, { history_bytes: each = 0 }) => sum + each, 0);
  const detail = `${bytesText(bytes)} in ${plural(kept.length, "keyspace")}; at the present rate of writes, every window fits`;
  return [{ check: "history", verdict: "ok", detail }];
}

function missingBudget({ config }: ApiType<"Cluster">): string[] {
  if (config["history_disk_percent"] !== 0) return [];
  return [
    `it has no budget, and can fill the disks: run kvorum config set history_disk_percent=${advisedHistoryDiskPercent}`,
  ];
}

function problemOf(keyspace: ApiType<"Keyspace">): string[] {
  const { name, history_ms: keepMs = 0, history_window_ms: windowMs, history_problem: problem } = keyspace;
  if (windowMs == null) return [`keyspace ${name} was not checked: a shard has not reported its window`];
  if (problem === undefined) return [];
  const { history_expected_ms: fitsMs = keepMs } = keyspace;
  const fits = fitsMs < keepMs ? `, and ${durationText(fitsMs)} will fit` : "";
  return [
    `keyspace ${name} has ${durationText(windowMs)} of its ${historyText(keepMs)}${fits}: ${show(problem)}`,
  ];
}
