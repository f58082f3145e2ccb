import { openApi } from "../../api/api.ts";
import { fetchAll, printList } from "../../api/documents.ts";
import type { Received } from "../../api/response-types.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import type { Column } from "../../output/table.ts";
import { change } from "./change.ts";

const columns: readonly Column<Received<"Keyspace">>[] = [
  { title: "NAME", cell: (keyspace) => keyspace.name },
  { title: "PARTITION", cell: (keyspace) => keyspace.partition },
  { title: "SLOTS", cell: (keyspace) => keyspace.slots, right: true },
  { title: "SHARDS", cell: (keyspace) => keyspace.shards, right: true },
  { title: "REPLICAS", cell: (keyspace) => keyspace.replicas, right: true },
  { title: "TIER", cell: (keyspace) => keyspace.tier },
];

const list: Action = {
  flags: [],
  run: async (context) =>
    printList(context, columns, await fetchAll<"Keyspace">(openApi(context), "/v1/admin/keyspaces")),
};

const create: Action = {
  names: "name",
  flags: [set.keyspacePartition, set.keyspaceShards, set.slots, set.keyspaceReplicas, set.keyspaceTier],
  run: (context, name) => {
    const { values } = context;
    const body = {
      name,
      partition: values.get(set.keyspacePartition),
      slots: values.get(set.slots),
      shards: values.get(set.keyspaceShards),
      replicas: values.get(set.keyspaceReplicas),
      tier: values.get(set.keyspaceTier),
    };
    return change(context, { method: "POST", path: "/v1/admin/keyspaces", body }, `created keyspace ${name}`);
  },
};

function pathOf(name: string): string {
  return `/v1/admin/keyspaces/${encodeURIComponent(name)}`;
}

const setKeyspace: Action = {
  names: "keyspace",
  flags: [set.keyspaceTier],
  run: (context, name) => {
    const tier = context.values.get(set.keyspaceTier);
    if (tier === undefined) throw new UsageError("keyspaces set: give --tier");
    const done = `keyspace ${name} has the tier ${tier}; its replicas move in the background`;
    return change(context, { method: "PATCH", path: pathOf(name), body: { tier } }, done);
  },
};

const rm: Action = {
  names: "keyspace",
  flags: [set.yes, set.wait],
  run: (context, name) => {
    if (!context.values.get(set.yes, false)) {
      throw new UsageError(`keyspaces rm: this permanently deletes all data in ${name}: confirm with --yes`);
    }
    return change(context, { method: "DELETE", path: pathOf(name) }, `removed keyspace ${name}`);
  },
};

/** `kvorum keyspaces [create|set|rm NAME]` */
export const keyspaces: Run = withActions("keyspaces", set.keyspaceActionSettings, list, {
  create,
  set: setKeyspace,
  rm,
});
