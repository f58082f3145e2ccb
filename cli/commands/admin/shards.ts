import { openApi } from "../../api/api.ts";
import { fetchAll, printList, showOne } from "../../api/documents.ts";
import type { Received } from "../../api/response-types.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { type Setting, UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { bytesText, type Column } from "../../output/table.ts";
import { change } from "./change.ts";

const columns: readonly Column<Received<"Shard">>[] = [
  { title: "ID", cell: (shard) => shard.id, right: true },
  { title: "KEYSPACE", cell: (shard) => shard.keyspace },
  { title: "RANGE", cell: (shard) => `[${shard.start},${shard.end})` },
  { title: "LEADER", cell: (shard) => shard.leader },
  { title: "REPLICAS", cell: (shard) => replicaText(shard.replicas) },
  { title: "TERM", cell: (shard) => shard.term, right: true },
  { title: "KEYS", cell: (shard) => shard.keys, right: true },
  { title: "BYTES", cell: (shard) => bytesText(shard.bytes), right: true },
  { title: "HEALTH", cell: (shard) => shard.health },
];

/** Names of the nodes that hold a replica; a learner is marked, as it does not count towards a quorum. */
function replicaText(replicas: Received<"Shard">["replicas"] = []): string {
  return replicas.map(({ node, role }) => (role === "learner" ? `${node}(${role})` : node)).join(",");
}

function pathOf(id: string, action = ""): string {
  return `/v1/admin/shards/${encodeURIComponent(id)}${action}`;
}

const list: Action = {
  flags: [set.keyspace, set.onNode, set.shardState],
  run: async (context) => {
    const query = Object.fromEntries(
      [set.keyspace, set.onNode, set.shardState].flatMap((setting) => {
        const value = context.values.get(setting);
        return value === undefined ? [] : [[setting.flag, value]];
      }),
    );
    return printList(context, columns, await fetchAll<"Shard">(openApi(context), "/v1/admin/shards", query));
  },
};

const show: Action = {
  names: "shard",
  flags: [],
  run: (context, id) => showOne(context, pathOf(id)),
};

const split: Action = {
  names: "shard",
  flags: [set.splitAt, set.ways, set.wait],
  run: (context, id) => {
    const at = context.values.get(set.splitAt);
    const ways = context.values.get(set.ways);
    if (at !== undefined && ways !== undefined)
      throw new UsageError("--at and --ways are mutually exclusive");
    return change(
      context,
      { method: "POST", path: pathOf(id, "/split"), body: { at, ways } },
      `split shard ${id}`,
    );
  },
};

const merge: Action = {
  names: "shard",
  flags: [set.mergeWith, set.wait],
  run: (context, id) => {
    const other = required(context, set.mergeWith, "shards merge");
    const what = { method: "POST", path: pathOf(id, "/merge"), body: { with: other } } as const;
    return change(context, what, `merged shards ${id} and ${other}`);
  },
};

const move: Action = {
  names: "shard",
  flags: [set.from, set.to, set.wait],
  run: (context, id) => {
    const from = required(context, set.from, "shards move");
    const to = required(context, set.to, "shards move");
    const what = { method: "POST", path: pathOf(id, "/move"), body: { from, to } } as const;
    return change(context, what, `moved the replica of shard ${id} from ${from} to ${to}`);
  },
};

const transferLeader: Action = {
  names: "shard",
  flags: [set.to, set.wait],
  run: (context, id) => {
    const to = required(context, set.to, "shards transfer-leader");
    const what = { method: "POST", path: pathOf(id, "/transfer-leader"), body: { to } } as const;
    return change(context, what, `transferred the leadership of shard ${id} to ${to}`);
  },
};

const scatter: Action = {
  names: "shard",
  flags: [set.wait],
  run: (context, id) =>
    change(context, { method: "POST", path: pathOf(id, "/scatter") }, `scattered shard ${id}`),
};

function required<T>({ values }: Context, setting: Setting<T>, what: string): T {
  const value = values.get(setting);
  if (value === undefined) throw new UsageError(`${what}: --${setting.flag} is required`);
  return value;
}

const actions: Readonly<Record<string, Action>> = {
  show,
  split,
  merge,
  move,
  "transfer-leader": transferLeader,
  scatter,
};

/** `kvorum shards [ACTION ID]` */
export const shards: Run = withActions("shards", set.shardActionSettings, list, actions);
