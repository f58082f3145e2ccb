import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { printList } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import * as set from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import { historyText } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { durationText } from "../../output/plan.ts";
import { bytesText, type Column } from "../../output/table.ts";
import { followChange } from "./change.ts";

const columns: readonly Column<ApiType<"Keyspace">>[] = [
  { title: "NAME", cell: (keyspace) => keyspace.name },
  { title: "PARTITION", cell: (keyspace) => keyspace.partition },
  { title: "SLOTS", cell: (keyspace) => keyspace.slots, right: true },
  { title: "SHARDS", cell: (keyspace) => keyspace.shards, right: true },
  { title: "REPLICAS", cell: (keyspace) => keyspace.replicas, right: true },
  { title: "TIER", cell: (keyspace) => keyspace.tier },
  { title: "HISTORY", cell: (keyspace) => historyText(keyspace.history_ms ?? 0) },
  { title: "SIZE", cell: (keyspace) => bytesText(keyspace.bytes), right: true },
  { title: "LIMIT", cell: limitText },
  { title: "HISTORY SIZE", cell: (keyspace) => bytesText(keyspace.history_bytes), right: true },
  { title: "READABLE", cell: readableText },
];

function readableText(keyspace: ApiType<"Keyspace">): string | undefined {
  const {
    history_ms: keepMs = 0,
    history_window_ms: windowMs,
    history_expected_ms: fitsMs = keepMs,
  } = keyspace;
  if (keepMs === 0 || windowMs == null) return undefined;
  return `${durationText(windowMs)}${fitsMs < keepMs ? ` (${durationText(fitsMs)} will fit)` : ""}`;
}

function limitText({ max_bytes: maxBytes, full }: ApiType<"Keyspace">): string {
  return maxBytes === undefined ? "none" : `${bytesText(maxBytes)}${full === true ? " (full)" : ""}`;
}

const list: Action = {
  flags: [],
  run: async (context) => printList(context, columns, await openAdmin(context).listKeyspaces()),
};

const create: Action = {
  names: "name",
  flags: [
    set.keyspacePartition,
    set.keyspaceShards,
    set.slots,
    set.keyspaceReplicas,
    set.keyspaceTier,
    set.keyspaceHistory,
    set.keyspaceMaxBytes,
  ],
  run: async (context, name) => {
    const { values } = context;
    const fields = {
      name,
      partition: values.get(set.keyspacePartition),
      slots: values.get(set.slots),
      shards: values.get(set.keyspaceShards),
      replicas: values.get(set.keyspaceReplicas),
      tier: values.get(set.keyspaceTier),
      history_ms: values.get(set.keyspaceHistory),
      max_bytes: values.get(set.keyspaceMaxBytes),
    };
    return followChange(context, await openAdmin(context).createKeyspace(fields), `created keyspace ${name}`);
  },
};

const setKeyspace: Action = {
  names: "keyspace",
  flags: [set.keyspaceTier, set.keyspaceHistory, set.keyspaceMaxBytes, set.yes],
  run: async (context, name) => {
    const { values } = context;
    const tier = values.get(set.keyspaceTier);
    // A variable or a file with this name configures a new cluster, and must not change a keyspace.
    const historyMs =
      values.source(set.keyspaceHistory) === "flag" ? values.get(set.keyspaceHistory) : undefined;
    const maxBytes =
      values.source(set.keyspaceMaxBytes) === "flag" ? values.get(set.keyspaceMaxBytes) : undefined;
    if (tier === undefined && historyMs === undefined && maxBytes === undefined)
      throw new UsageError("keyspaces set: give --tier, --history or --max-bytes");
    const done = tier === undefined ? [] : [`has the tier ${tier}; its replicas move in the background`];
    if (historyMs !== undefined) {
      if (!values.get(set.yes, false)) await checkKeepsHistory(context, name, historyMs);
      done.push(historyMs === 0 ? "keeps no history" : `keeps ${historyText(historyMs)} of history`);
    }
    if (maxBytes !== undefined)
      done.push(maxBytes === 0 ? "has no size limit" : `has a size limit of ${bytesText(maxBytes)}`);
    const fields = { tier, history_ms: historyMs, max_bytes: maxBytes };
    const changed = await openAdmin(context).changeKeyspace(name, fields);
    return followChange(context, changed, done.map((text) => `keyspace ${name} ${text}`).join("\n"));
  },
};

/** @throws UsageError if the keyspace keeps history for longer than `historyMs` */
async function checkKeepsHistory(context: Context, name: string, historyMs: number): Promise<void> {
  const all = await openAdmin(context).listKeyspaces();
  const currentMs = all.find((keyspace) => keyspace.name === name)?.history_ms ?? 0;
  if (historyMs >= currentMs) return;
  const lost = historyMs === 0 ? "all of it" : `the versions older than ${historyText(historyMs)}`;
  throw new UsageError(
    `keyspaces set: ${name} keeps ${historyText(currentMs)} of history, and this permanently deletes ${lost}: confirm with --yes`,
  );
}

const rm: Action = {
  names: "keyspace",
  flags: [set.yes, set.wait],
  run: async (context, name) => {
    if (!context.values.get(set.yes, false)) {
      throw new UsageError(`keyspaces rm: this permanently deletes all data in ${name}: confirm with --yes`);
    }
    return followChange(context, await openAdmin(context).removeKeyspace(name), `removed keyspace ${name}`);
  },
};

/** `kvorum keyspaces [create|set|rm NAME]` */
export const keyspaces: Run = withActions("keyspaces", set.keyspaceActionSettings, list, {
  create,
  set: setKeyspace,
  rm,
});
