import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { print, printFields, printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import type { Run } from "../../command.ts";
import { assumptionText, durationText } from "../../output/plan.ts";
import { follow, holdLines, waitingText } from "../../output/progress.ts";
import { type Column, show as shown } from "../../output/table.ts";
import { followPlan, planFields } from "./change.ts";
import { split } from "./flags.ts";

const columns: readonly Column<ApiType<"Operation">>[] = [
  { title: "ID", cell: (operation) => operation.id, right: true },
  { title: "KIND", cell: (operation) => operation.kind },
  { title: "STATE", cell: (operation) => operation.state },
  { title: "DONE", cell: ({ progress }) => `${Math.floor(progress * 100)} %`, right: true },
  { title: "LEFT", cell: leftText, right: true },
  { title: "STARTED", cell: (operation) => operation.started_at },
  { title: "REASON", cell: reasonText },
];

function leftText(operation: ApiType<"Operation">): string {
  return operation.state === "running" ? durationText(operation.eta_ms) + assumptionText(operation) : "-";
}

function reasonText({ reason, blocked_by: blocked, detail }: ApiType<"Operation">): string {
  return [
    shown(reason),
    ...(typeof detail === "string" ? [detail] : []),
    ...(typeof blocked === "string" ? [waitingText(blocked)] : []),
  ].join("; ");
}

const list: Action = {
  flags: [set.operationState],
  run: async (context) => {
    const state = context.values.get(set.operationState);
    return printList(context, columns, await openAdmin(context).listOperations({ state }));
  },
};

const show: Action = {
  names: "operation",
  flags: [],
  run: async (context, id) => printFields(context, await openAdmin(context).getOperation(id)),
};

const wait: Action = {
  names: "operation",
  flags: [],
  run: (context, id) => follow(context, id, `operation ${id} is done`),
};

const cancel: Action = {
  names: "operation",
  flags: [],
  run: async (context, id) => {
    const after = await openAdmin(context).cancelOperation(id);
    const lines = [`operation ${id} is ${shown(after.state)}`, ...holdLines(after)];
    return print(context, after, () => `${lines.join("\n")}\n`);
  },
};

/** `kvorum operations [show|wait|cancel ID]` */
export const operations: Run = withActions("operations", [set.operationState], list, { show, wait, cancel });

/** `kvorum rebalance [--split] [--dry-run] [--plan ID]` */
export const rebalance: Run = async (context) => {
  const fields = { ...planFields(context), split: context.values.get(split) };
  const plan = await openAdmin(context).rebalance(fields);
  const { steps, splits = [] } = plan;
  const isUneven = plan.needs_splits === true || (plan.empty_nodes ?? []).length > 0;
  const done =
    isUneven && steps.length + splits.length === 0 ? "nothing was moved" : "rebalanced the cluster";
  return followPlan(context, plan, done, { runsIfBlocked: true });
};
