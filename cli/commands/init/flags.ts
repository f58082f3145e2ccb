/**
 * The flags of `kvorum init` and `kvorum certs`.
 * @module
 */
import { parseTypedDurationMs } from "#client/shared";
import type { Partition } from "#node/config";
import * as set from "../../args/flags.ts";
import { choiceSetting, listSetting, type Setting, switchSetting, textSetting } from "../../args/setting.ts";

export const initCluster: Setting<string> = { ...set.cluster, help: "name of the cluster (default prod)" };
export const initDir: Setting<string> = textSetting({
  flag: "dir",
  value: "DIR",
  help: "folder to create, or with --add or --update-scripts to change (default: kvorum- and the cluster's name)",
});
export const initAdd: Setting<boolean> = switchSetting({
  flag: "add",
  help: "add the hosts to the cluster of an existing folder",
});
export const initUpdateScripts: Setting<boolean> = switchSetting({
  flag: "update-scripts",
  help: "only replace deploy.sh and each install.sh of an existing folder with those of this build",
});
export const initNodes: Setting<number> = {
  ...set.hostNodes,
  help: "nodes on each of these hosts; more than 1 uses kvorum host (default 1)",
};
export const initNodeId: Setting<number> = {
  ...set.nodeId,
  help: "with --add: ID of the first new node (default: the highest ID in the folder, plus 1)",
};
export const initShards: Setting<number> = {
  ...set.shards,
  help: "first shards of the default keyspace, by hash unless --partition is range (default: one range shard)",
};
export const initPartition: Setting<Partition> = {
  ...set.partition,
  help: "how keys are distributed over those shards: hash or range; without --shards, there are 16",
};
export const initHistory: Setting<number> = {
  ...set.bootstrapHistory,
  help: "how long the default keyspace, and new ones that inherit it, keep old versions of keys, or off (default 24h)",
};
export const initBackup: Setting<string> = textSetting({
  flag: "backup",
  value: "DEST",
  help: "run a continuous backup on one host, to s3://bucket/path or to an absolute directory there",
});
export const initBackupHost: Setting<string> = textSetting({
  flag: "backup-host",
  value: "HOST",
  help: "with --backup: the host that runs it (default: the last one)",
});
export const initBackupKeep: Setting<string> = textSetting(
  {
    flag: "backup-keep",
    value: "TIME",
    help: "with --backup: how far back a restore can go, or forever (default 14d)",
  },
  (text) =>
    text === "forever" || (parseTypedDurationMs(text) ?? 0) >= 1_000
      ? undefined
      : `expected a duration of at least 1s, such as 14d, or forever, got ${JSON.stringify(text)}`,
);
export const initBackupRole: Setting<"backup" | "read" | "admin"> = choiceSetting(
  {
    flag: "backup-role",
    value: "ROLE",
    help: "with --backup: its token's role: backup (default), admin, or read, which omits the stored tokens",
  },
  ["backup", "read", "admin"],
);
export const initStandby: Setting<string> = textSetting({
  flag: "standby",
  value: "SOURCE",
  help: "make the cluster a standby: one host follows the archive at s3://bucket/path or in an absolute directory there",
});
export const initStandbyHost: Setting<string> = textSetting({
  flag: "standby-host",
  value: "HOST",
  help: "with --standby: the host that follows it (default: the last one)",
});
export const initWithConfiguration: Setting<boolean> = switchSetting({
  flag: "with-configuration",
  help: "with --standby: also follow the primary's settings and stored tokens (default with --credentials-from)",
});
export const initCredentialsFrom: Setting<string> = textSetting({
  flag: "credentials-from",
  value: "DIR",
  help: "take the authority and the tokens from another cluster's folder, so that its clients can use this one",
});
export const initLabels: Setting<Readonly<Record<string, string>>> = {
  ...set.labels,
  help: "further labels for the nodes of these hosts, such as zone=b",
};
export const certsDir: Setting<string> = {
  ...initDir,
  help: "folder of kvorum init (default: kvorum- and the cluster's name)",
};
export const certsDeploy: Setting<boolean> = switchSetting({
  flag: "deploy",
  help: "then run the folder's deploy.sh, which reloads every host",
});
export const certsInstalled: Setting<readonly string[]> = listSetting({
  flag: "installed",
  value: "HOST",
  help: "count this host as having the previous step, because you installed its files without deploy.sh",
});
