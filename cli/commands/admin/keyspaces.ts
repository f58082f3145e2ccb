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
];

const list: Action = {
  flags: [],
  run: async (context) =>
    printList(context, columns, await fetchAll<"Keyspace">(openApi(context), "/v1/admin/keyspaces")),
};

const create: Action = {
  names: "name",
  flags: [set.keyspacePartition, set.keyspaceShards, set.slots, set.keyspaceReplicas],
  run: (context, name) => {
    const { values } = context;
    const body = {
      name,
      partition: values.get(set.keyspacePartition),
      slots: values.get(set.slots),
      shards: values.get(set.keyspaceShards),
      replicas: values.get(set.keyspaceReplicas),
    };
    return change(context, { method: "POST", path: "/v1/admin/keyspaces", body }, `created keyspace ${name}`);
  },
};

const rm: Action = {
  names: "keyspace",
  flags: [set.yes, set.wait],
  run: (context, name) => {
    if (!context.values.get(set.yes, false)) {
      throw new UsageError(`keyspaces rm: this permanently deletes all data in ${name}: confirm with --yes`);
    }
    const path = `/v1/admin/keyspaces/${encodeURIComponent(name)}`;
    return change(context, { method: "DELETE", path }, `removed keyspace ${name}`);
  },
};

/** `kvorum keyspaces [create|rm NAME]` */
export const keyspaces: Run = withActions("keyspaces", set.keyspaceActionSettings, list, { create, rm });
