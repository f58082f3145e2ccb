import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { openApi } from "../../api/api.ts";
import { print, printList } from "../../api/documents.ts";
import { durationOf } from "../../api/keys.ts";
import { deleteSnapshot, openSnapshot, renewSnapshot } from "../../api/snapshots.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import type { Run } from "../../command.ts";
import { bytesText, type Column, show } from "../../output/table.ts";

const boundText = (bound: unknown): string =>
  bound === undefined || typeof bound === "string" ? show(bound) : JSON.stringify(bound);

const columns: readonly Column<ApiType<"ListedSnapshot">>[] = [
  { title: "ID", cell: (snapshot) => snapshot.id },
  { title: "KEYSPACES", cell: (snapshot) => snapshot.keyspaces.join(",") },
  { title: "START", cell: (snapshot) => boundText(snapshot.start) },
  { title: "END", cell: (snapshot) => boundText(snapshot.end) },
  { title: "KEPT", cell: (snapshot) => bytesText(snapshot.kept_bytes), right: true },
  { title: "OPENED", cell: (snapshot) => snapshot.opened },
  { title: "EXPIRES", cell: (snapshot) => snapshot.expires },
  { title: "NAME", cell: (snapshot) => snapshot.name },
];

const list: Action = {
  flags: [],
  run: async (context) => {
    const keyspace = context.values.get(set.keyspace);
    return printList(context, columns, await openAdmin(context).listSnapshots({ keyspace }));
  },
};

const create: Action = {
  flags: set.snapshotActionSettings,
  run: async (context) => {
    const { values } = context;
    const opened = await openSnapshot(openApi(context), {
      keyspaces: [values.get(set.keyspace, "default")],
      prefix: values.get(set.prefix),
      start: values.get(set.start),
      end: values.get(set.end),
      ttl: durationOf(values.get(set.snapshotTtl)),
    });
    return print(context, opened, () => `${opened.id}\n`);
  },
};

const renew: Action = {
  names: "id",
  flags: [],
  run: async (context, id) => {
    const renewed = await renewSnapshot(openApi(context), id);
    return print(context, renewed, () => `open until ${renewed["expires"]}\n`);
  },
};

const rm: Action = {
  names: "id",
  flags: [],
  run: async (context, id) => {
    const result = await deleteSnapshot(openApi(context), id);
    return print(context, result, () =>
      result["deleted"] === true ? "deleted\n" : "the snapshot was not open\n",
    );
  },
};

/** `kvorum snapshots [create|renew ID|rm ID]` */
export const snapshots: Run = withActions("snapshots", set.snapshotActionSettings, list, {
  create,
  renew,
  rm,
});
