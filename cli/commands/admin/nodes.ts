import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { print, printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import { exactDuration } from "../../args/times.ts";
import type { Run } from "../../command.ts";
import { dataFacts, diskFacts } from "../../output/disk.ts";
import { bytesText, type Column, coresText, facts } from "../../output/table.ts";
import { canStop } from "./can-stop.ts";
import { followChange, followPlan, planFields } from "./change.ts";
import { within } from "./flags.ts";
import { orWithoutQuorum } from "./without-quorum.ts";

const columns: readonly Column<ApiType<"Node">>[] = [
  { title: "NAME", cell: (node) => node.name },
  { title: "ID", cell: (node) => node.id, right: true },
  {
    title: "STATE",
    cell: ({ state, ailment, damage, slowness, saturation }) =>
      [state, ailment, damage && "damaged", slowness && "slow", saturation && "saturated"]
        .filter(Boolean)
        .join(", "),
  },
  { title: "HTTP", cell: (node) => node.http },
  { title: "PID", cell: (node) => node.pid, right: true },
  { title: "REPLICAS", cell: (node) => node.replicas, right: true },
  { title: "LEADERS", cell: (node) => node.leaders, right: true },
  { title: "BYTES", cell: (node) => bytesText(node.bytes), right: true },
  { title: "CPU", cell: (node) => coresText(node.cores, node.capacity_cores), right: true },
  { title: "VERSION", cell: (node) => node.version },
  { title: "COMMIT", cell: (node) => node.commit },
  { title: "LABELS", cell: (node) => labelText(node.labels) },
];

function labelText(labels: ApiType<"Node">["labels"]): string {
  return Object.entries(labels)
    .map(([key, label]) => `${key}=${label}`)
    .join(",");
}

const list: Action = {
  flags: [],
  run: orWithoutQuorum(async (context) => printList(context, columns, await openAdmin(context).listNodes())),
};

const show: Action = {
  names: "node",
  flags: [],
  run: async (context, name) => {
    const node = await openAdmin(context).getNode(name);
    const { disk, compaction, history_bytes: _bytes, history_budget_bytes: _budget, ...rest } = node;
    const lines = [...Object.entries(rest), ...dataFacts(node), ...diskFacts(disk, compaction)];
    return print(context, node, () => facts(lines));
  },
};

const drain: Action = {
  names: "node",
  flags: [set.drainFor, set.dryRun, set.plan, set.wait],
  run: async (context, name) => {
    const forMs = context.values.get(set.drainFor);
    const started = await openAdmin(context).drainNode(name, {
      for: forMs === undefined ? undefined : exactDuration(forMs),
      ...planFields(context),
    });
    const done = `drained ${name}: it leads no shard and keeps its replicas`;
    if (!context.values.get(set.dryRun, false)) return followChange(context, started, done);
    // The method's type is that of its last overload, which is not the dry run.
    return followPlan(context, started as ApiType<"Plan">, done);
  },
};

const undrain: Action = {
  names: "node",
  flags: [set.wait],
  run: async (context, name) =>
    followChange(context, await openAdmin(context).undrainNode(name), `${name} is back in service`),
};

const decommission: Action = {
  names: "node",
  flags: [set.dryRun, set.plan, set.wait],
  run: async (context, name) => {
    const plan = await openAdmin(context).decommissionNode(name, planFields(context));
    const done = `decommissioned ${name}: stop it, then remove it with kvorum nodes rm ${name}`;
    return followPlan(context, plan, done);
  },
};

const recommission: Action = {
  names: "node",
  flags: [set.wait],
  run: async (context, name) =>
    followChange(context, await openAdmin(context).recommissionNode(name), `${name} is back in service`),
};

const rm: Action = {
  names: "node",
  flags: [set.force],
  run: async (context, name) => {
    const fields = context.values.get(set.force, false) ? { force: true } : {};
    const removed = await openAdmin(context).removeNode(name, fields);
    return followChange(context, removed, `removed ${name} permanently`);
  },
};

const setNode: Action = {
  names: "node",
  flags: [set.labels, set.weight, set.wait],
  run: async (context, name) => {
    const { values } = context;
    const weight = values.get(set.weight);
    // A variable or a file with this name describes the local node, and must not move another to its host.
    const labels = values.source(set.labels) === "flag" ? values.get(set.labels) : undefined;
    if (weight === undefined && labels === undefined)
      throw new UsageError("nodes set: give --labels or --weight");
    const fields = { labels, weight: weight === undefined ? undefined : Number(weight) };
    return followChange(context, await openAdmin(context).changeNode(name, fields), `updated ${name}`);
  },
};

const actions: Readonly<Record<string, Action>> = {
  show,
  "can-stop": canStop,
  drain,
  undrain,
  decommission,
  recommission,
  rm,
  set: setNode,
};

/** `kvorum nodes [ACTION NAME]` */
export const nodes: Run = withActions("nodes", [...set.nodeActionSettings, within], list, actions);
