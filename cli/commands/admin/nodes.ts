import { openApi } from "../../api/api.ts";
import { fetchAll, fetchOne, print, printList } from "../../api/documents.ts";
import type { Received } from "../../api/response-types.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { diskFacts } from "../../output/disk.ts";
import { bytesText, type Column, facts } from "../../output/table.ts";
import { canStop } from "./can-stop.ts";
import { change, changeByPlan } from "./change.ts";
import { within } from "./flags.ts";
import { orWithoutQuorum } from "./without-quorum.ts";

const columns: readonly Column<Received<"Node">>[] = [
  { title: "NAME", cell: (node) => node.name },
  { title: "ID", cell: (node) => node.id, right: true },
  { title: "STATE", cell: ({ state, ailment }) => (ailment == null ? state : `${state}, ${ailment}`) },
  { title: "HTTP", cell: (node) => node.http },
  { title: "PID", cell: (node) => node.pid, right: true },
  { title: "REPLICAS", cell: (node) => node.replicas, right: true },
  { title: "LEADERS", cell: (node) => node.leaders, right: true },
  { title: "BYTES", cell: (node) => bytesText(node.bytes), right: true },
  { title: "VERSION", cell: (node) => node.version },
  { title: "COMMIT", cell: (node) => node.commit },
  { title: "LABELS", cell: (node) => labelText(node.labels) },
];

function labelText(labels: Readonly<Record<string, unknown>> = {}): string {
  return Object.entries(labels)
    .map(([key, label]) => `${key}=${label}`)
    .join(",");
}

function pathOf(name: string, action = ""): string {
  return `/v1/admin/nodes/${encodeURIComponent(name)}${action}`;
}

const list: Action = {
  flags: [],
  run: orWithoutQuorum(async (context) =>
    printList(context, columns, await fetchAll<"Node">(openApi(context), "/v1/admin/nodes")),
  ),
};

const show: Action = {
  names: "node",
  flags: [],
  run: async (context, name) => {
    const node = await fetchOne<"Node">(context, pathOf(name));
    const { disk, compaction, ...rest } = node;
    return print(context, node, () => facts([...Object.entries(rest), ...diskFacts(disk, compaction)]));
  },
};

const drain: Action = {
  names: "node",
  flags: [set.drainFor, set.dryRun, set.plan, set.wait],
  run: (context, name) => {
    const forMs = context.values.get(set.drainFor);
    const body = {
      for: forMs === undefined ? undefined : durationParameter(forMs),
      plan: context.values.get(set.plan),
    };
    const done = `drained ${name}: it leads no shard and keeps its replicas`;
    const send = context.values.get(set.dryRun, false) ? changeByPlan : change;
    return send(context, { method: "POST", path: pathOf(name, "/drain"), body }, done);
  },
};

/** Uses seconds where possible, because the server limits the number of digits. */
function durationParameter(ms: number): string {
  return ms % 1_000 === 0 ? `${ms / 1_000}s` : `${ms}ms`;
}

const undrain: Action = {
  names: "node",
  flags: [set.wait],
  run: (context, name) =>
    change(context, { method: "POST", path: pathOf(name, "/undrain") }, `${name} is back in service`),
};

const decommission: Action = {
  names: "node",
  flags: [set.dryRun, set.plan, set.wait],
  run: (context, name) => {
    const body = { plan: context.values.get(set.plan) };
    const done = `decommissioned ${name}: stop it, then remove it with kvorum nodes rm ${name}`;
    return changeByPlan(context, { method: "POST", path: pathOf(name, "/decommission"), body }, done);
  },
};

const recommission: Action = {
  names: "node",
  flags: [set.wait],
  run: (context, name) =>
    change(context, { method: "POST", path: pathOf(name, "/recommission") }, `${name} is back in service`),
};

const rm: Action = {
  names: "node",
  flags: [set.force],
  run: (context, name) => {
    const query = context.values.get(set.force, false) ? { force: "true" } : {};
    return change(context, { method: "DELETE", path: pathOf(name), query }, `removed ${name} permanently`);
  },
};

const setNode: Action = {
  names: "node",
  flags: [set.labels, set.weight, set.wait],
  run: (context, name) => {
    const weight = context.values.get(set.weight);
    const labels = context.values.get(set.labels);
    if (weight === undefined && labels === undefined)
      throw new UsageError("nodes set: give --labels or --weight");
    const body = { labels, weight: weight === undefined ? undefined : Number(weight) };
    return change(context, { method: "PATCH", path: pathOf(name), body }, `updated ${name}`);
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
