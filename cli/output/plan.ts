import type { ApiType } from "#proto";
import { blockerText } from "../exit-codes.ts";
import { bytesText, type Column, coresText, show, table } from "./table.ts";

function shardText({ shard, split_from: parent }: ApiType<"Step">): string {
  return parent === undefined ? show(shard) : `${shard} (new, from ${parent})`;
}

const stepColumns: readonly Column<ApiType<"Step">>[] = [
  { title: "SHARD", cell: shardText, right: true },
  { title: "ACTION", cell: (step) => step.action },
  { title: "FROM", cell: (step) => step.from },
  { title: "TO", cell: (step) => step.to },
  { title: "BYTES", cell: (step) => bytesText(step.bytes), right: true },
  { title: "ETA", cell: (step) => durationText(step.eta_ms), right: true },
  { title: "REASON", cell: (step) => step.reason },
];

/**
 * Formats a plan: its steps with their reasons, its blockers, and its effect on the imbalance and the load.
 * @param isOffered - adds how to apply the plan
 */
export function planText(plan: ApiType<"Plan">, isOffered: boolean): string {
  const { steps, splits = [], blockers } = plan;
  const hasWork = steps.length + splits.length > 0;
  const lines = splits.map(
    ({ shard, bytes, ways }) => `split shard ${shard} (${bytesText(bytes)}) into ${ways}\n`,
  );
  if (steps.length > 0) {
    if (splits.length > 0) lines.push("then ");
    const bytes = steps.reduce((sum, step) => sum + step.bytes, 0);
    const eta = durationText(plan.eta_ms) + assumptionText(plan);
    lines.push(
      `${steps.length} ${steps.length === 1 ? "step" : "steps"}, ${bytesText(bytes)}, about ${eta}\n`,
    );
    lines.push(table(stepColumns, steps));
  }
  if (!hasWork) lines.push(`${emptyPlanText(show(plan.reason), blockers.length > 0)}\n`);
  if (blockers.length > 0) lines.push("blocked by:\n", ...blockers.map((each) => `  ${blockerText(each)}\n`));
  for (const { nodes, reason } of plan.empty_nodes ?? [])
    lines.push(`no data for ${nodes.join(", ")}: ${show(reason)}\n`);
  if (hasWork) lines.push(imbalanceText(plan));
  lines.push(loadText(plan));
  if (hasWork && plan.reason !== "") lines.push(`${plan.reason}\n`);
  lines.push(warningsText(plan));
  if (isOffered && hasWork) {
    lines.push(`nothing was changed; to apply this plan, repeat the command with --plan ${plan.plan}\n`);
  }
  return lines.join("");
}

/** The plan's effect on what it balances, if it has any. */
function imbalanceText({ imbalance: { of, before, after } }: ApiType<"Plan">): string {
  const [from, to] = [percent(before), percent(after)];
  return from === to ? "" : `imbalance${of === undefined ? "" : ` of ${of}`} ${from} → ${to}\n`;
}

/** The nodes whose load the plan changes. Only a dry run has that forecast. */
function loadText({ distribution = [] }: ApiType<"Plan">): string {
  const changes = distribution.flatMap(({ node, cores }) => {
    const [before, after] = [coresText(cores?.before), coresText(cores?.after)];
    return before === after ? [] : `${node} ${before} → ${after}`;
  });
  return changes.length === 0 ? "" : `CPU, of one core: ${changes.join(", ")}\n`;
}

export function warningsText({ warnings = [] }: Partial<ApiType<"Preview">>): string {
  return warnings.map((warning) => `warning: ${show(warning)}\n`).join("");
}

/** The suffix of an estimate that no measurement supports. */
export function assumptionText({ eta_assumed: isAssumed }: ApiType<"Plan" | "Operation">): string {
  return isAssumed === true ? " (assumed, not yet measured)" : "";
}

function emptyPlanText(reason: string, blocked: boolean): string {
  return blocked || reason.startsWith("nothing to do") ? reason : `nothing to do: ${reason}`;
}

function percent(share: number): string {
  return `${(share * 100).toFixed(1)} %`;
}

/** `1 h 20 m`, `40 s`, `0.5 s` */
export function durationText(ms: unknown): string {
  if (typeof ms !== "number") return show(ms);
  if (ms < 10_000) return `${(ms / 1000).toFixed(1)} s`;
  const seconds = Math.round(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} m` : `${Math.floor(minutes / 60)} h ${minutes % 60} m`;
}
