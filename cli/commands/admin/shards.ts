import type { ApiType } from "#proto";
import { shardBoundText } from "#proto/responses";
import { openAdmin } from "../../api/admin.ts";
import { printFields, printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { type Setting, UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { bytesText, type Column, coresText } from "../../output/table.ts";
import { followChange, printPreview } from "./change.ts";

const columns: readonly Column<ApiType<"Shard">>[] = [
  { title: "ID", cell: (shard) => shard.id, right: true },
  { title: "KEYSPACE", cell: (shard) => shard.keyspace },
  { title: "RANGE", cell: (shard) => `[${shard.start},${shard.end})` },
  { title: "LEADER", cell: (shard) => shard.leader },
  { title: "REPLICAS", cell: (shard) => replicaText(shard.replicas) },
  { title: "TERM", cell: (shard) => shard.term, right: true },
  { title: "KEYS", cell: (shard) => shard.keys, right: true },
  { title: "BYTES", cell: (shard) => bytesText(shard.bytes), right: true },
  { title: "CPU", cell: (shard) => coresText(shard.cores), right: true },
  { title: "HEALTH", cell: (shard) => shard.health },
  { title: "SCRUBBED", cell: ({ scrub }) => (scrub?.state === "ok" ? scrub.checked_at : scrub?.state) },
];

/** Names of the nodes that hold a replica; a learner is marked, as it does not count towards a quorum. */
function replicaText(replicas: ApiType<"Shard">["replicas"]): string {
  return replicas.map(({ node, role }) => (role === "learner" ? `${node}(${role})` : node)).join(",");
}

/** Replaces the shards' hex bounds by text, unless the output is JSON. */
async function withTextBounds(
  context: Context,
  shards: readonly ApiType<"Shard">[],
): Promise<readonly ApiType<"Shard">[]> {
  if (context.values.get(set.json, false) || shards.every(({ start, end }) => !start && !end)) return shards;
  const keyspaces = await openAdmin(context).listKeyspaces();
  const partitions = new Map(keyspaces.map(({ name, partition }) => [name, partition]));
  return shards.map((shard) => {
    // The list omits the internal keyspace, which is a hash keyspace.
    const partition = partitions.get(shard.keyspace ?? "") ?? "hash";
    const { start, end } = shard;
    return { ...shard, start: shardBoundText(start, partition), end: shardBoundText(end, partition) };
  });
}

const list: Action = {
  flags: [set.keyspace, set.onNode, set.shardState],
  run: async (context) => {
    const { values } = context;
    const shards = await openAdmin(context).listShards({
      keyspace: values.get(set.keyspace),
      node: values.get(set.onNode),
      state: values.get(set.shardState),
    });
    return printList(context, columns, await withTextBounds(context, shards));
  },
};

const show: Action = {
  names: "shard",
  flags: [],
  run: async (context, id) => {
    const [shard = {}] = await withTextBounds(context, [await openAdmin(context).getShard(id)]);
    return printFields(context, shard);
  },
};

const split: Action = {
  names: "shard",
  flags: [set.splitAt, set.ways, set.wait],
  run: async (context, id) => {
    const at = context.values.get(set.splitAt);
    const ways = context.values.get(set.ways);
    if (at !== undefined && ways !== undefined)
      throw new UsageError("--at and --ways are mutually exclusive");
    return followChange(context, await openAdmin(context).splitShard(id, { at, ways }), `split shard ${id}`);
  },
};

const merge: Action = {
  names: "shard",
  flags: [set.mergeWith, set.wait],
  run: async (context, id) => {
    const other = required(context, set.mergeWith, "shards merge");
    const started = await openAdmin(context).mergeShards(id, { with: other });
    return followChange(context, started, `merged shards ${id} and ${other}`);
  },
};

const move: Action = {
  names: "shard",
  flags: [set.from, set.to, set.dryRun, set.wait],
  run: async (context, id) => {
    const from = required(context, set.from, "shards move");
    const to = required(context, set.to, "shards move");
    const fields = { from, to, dry_run: context.values.get(set.dryRun, false) || undefined };
    const started = await openAdmin(context).moveReplica(id, fields);
    if (fields.dry_run) return printPreview(context, started);
    return followChange(context, started, `moved the replica of shard ${id} from ${from} to ${to}`);
  },
};

const transferLeader: Action = {
  names: "shard",
  flags: [set.to, set.wait],
  run: async (context, id) => {
    const to = required(context, set.to, "shards transfer-leader");
    const started = await openAdmin(context).transferLeader(id, { to });
    return followChange(context, started, `transferred the leadership of shard ${id} to ${to}`);
  },
};

const scatter: Action = {
  names: "shard",
  flags: [set.wait],
  run: async (context, id) =>
    followChange(context, await openAdmin(context).scatterShard(id), `scattered shard ${id}`),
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
