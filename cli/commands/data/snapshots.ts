import { openApi } from "../../api/api.ts";
import { print } from "../../api/documents.ts";
import { durationOf } from "../../api/keys.ts";
import { deleteSnapshot, openSnapshot, renewSnapshot } from "../../api/snapshots.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";

const none: Action = {
  flags: [],
  run: () => {
    throw new UsageError("snapshots: expected create, renew or rm");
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

/** `kvorum snapshots create|renew ID|rm ID` */
export const snapshots: Run = withActions("snapshots", set.snapshotActionSettings, none, {
  create,
  renew,
  rm,
});
