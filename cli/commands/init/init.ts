import { basename, dirname, join, resolve } from "node:path";
import { packageVersion } from "#node/config";
import { layoutOf } from "../../args/layout.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { shellWord } from "../../output/shell.ts";
import { checkInherited, planAdditions } from "./additions.ts";
import { type Backup, planBackup } from "./backup.ts";
import { authorityProblem } from "./certificates.ts";
import { commitChanges } from "./changes.ts";
import { addedName } from "./deploy-script.ts";
import { httpUrlOf, newClusterFiles, newHostFiles, plain } from "./files.ts";
import {
  initAdd,
  initCluster,
  initHistory,
  initLabels,
  initNodeId,
  initNodes,
  initPartition,
  initShards,
} from "./flags.ts";
import {
  changingFolder,
  createFolders,
  exists,
  folderOf,
  holdingFolder,
  openCluster,
  scriptUpdates,
} from "./folder.ts";
import { type Host, planHosts } from "./hosts.ts";

const historyMsDefault = 24 * 3_600_000;

/** `kvorum init` */
export const init: Run = (context) => {
  const { values } = context;
  const dir = folderOf(values);
  if (dir === "") throw new UsageError("--dir: expected a path");
  if (values.get(initLabels)?.["host"] !== undefined)
    throw new UsageError("--labels: the label host is set to each host's name");
  return changingFolder(context, () =>
    values.get(initAdd, false)
      ? holdingFolder(values, () => addHosts(context, dir))
      : createCluster(context, dir),
  );
};

/** @returns the text for the operator */
async function createCluster({ values, args }: Context, dir: string): Promise<string> {
  if (values.source(initNodeId) === "flag") throw new UsageError("--node-id needs --add");
  const hosts = planHosts(args, [], { nodes: values.get(initNodes, 1), firstId: 1 });
  const backup = planBackup(values, hosts);
  const path = resolve(dir);
  if (exists(path)) throw new Error(`${dir} already exists: pass --add to add hosts to it, or another --dir`);
  if (!exists(dirname(path))) throw new Error(`${dirname(path)} does not exist`);
  const options = {
    dir: path,
    layout: layoutOf(values, true),
    historyMs: values.get(initHistory, historyMsDefault),
    labels: values.get(initLabels, {}),
    backup,
  };
  const files = Object.entries(await newClusterFiles(values.get(initCluster, "prod"), hosts, options));
  createFolders(
    dirname(path),
    Object.fromEntries(files.map(([name, file]) => [`${basename(path)}/${name}`, file])),
  );
  const warning = "With fewer than three hosts, each key has one replica, and no host may fail.\n";
  return `${hostLines(dir, hosts)}${hosts.length < 3 ? warning : ""}${backupLines(dir, backup)}
${dir} holds the cluster's secrets: keep it private, and back it up. Next:

  ${deployCommand(dir)}
  export KVORUM_CONFIG=${shellWord(join(path, "admin.json"))}
  kvorum status
`;
}

async function addHosts({ values, args, commands }: Context, dir: string): Promise<string> {
  for (const setting of [initShards, initPartition])
    if (values.source(setting) === "flag")
      throw new UsageError(`--${setting.flag} applies only to a new cluster`);
  if (values.source(initHistory) === "flag")
    throw new UsageError(
      "--history applies only to a new cluster: use kvorum keyspaces set default --history",
    );
  const cluster = openCluster(values);
  const problem = authorityProblem(cluster.authority);
  if (problem !== undefined) throw new Error(`the authority cannot issue certificates: ${problem}`);
  checkInherited(dir, cluster, commands);
  const hosts = planHosts(args, cluster.hosts, {
    nodes: values.get(initNodes, 1),
    firstId: values.get(initNodeId),
  });
  const backup = planBackup(values, hosts);
  const own = await newHostFiles(cluster, hosts, { labels: values.get(initLabels, {}), backup });
  const { files, unchanged } = planAdditions(dir, cluster, hosts);
  const scripts = scriptUpdates(dir, cluster);
  commitChanges(dir, {
    ...scripts.files,
    ...files,
    ...Object.fromEntries(hosts.map(({ host }) => [`hosts/${host}/${addedName}`, plain("")])),
    ...Object.fromEntries(Object.entries(own).map(([path, file]) => [`hosts/${path}`, file])),
  });
  const warnings = unchanged.map((path) => `${path} has no list of users: authorize the new hosts there.\n`);
  return `${hostLines(dir, hosts)}${backupLines(dir, backup)}${scripts.note}${warnings.join("")}
Next:

  ${deployCommand(dir)} ${hosts.map(({ host }) => host).join(" ")}
`;
}

function hostLines(dir: string, hosts: readonly Host[]): string {
  const lines = hosts.map(({ host, nodeId, nodes }) => {
    const ids = nodes === 1 ? `node ${nodeId}` : `nodes ${nodeId} to ${nodeId + nodes - 1}`;
    return `wrote ${join(dir, "hosts", host)}: ${ids}, ${httpUrlOf(host)}\n`;
  });
  return lines.join("");
}

function backupLines(dir: string, backup: Backup | undefined): string {
  if (backup === undefined) return "";
  const { host, destination, isS3, keep } = backup;
  const task = isS3
    ? `Enter the credentials in ${join(dir, "hosts", host, "backup.env")} before you deploy.`
    : "Mount storage there that survives the loss of the cluster.";
  return `${host} backs up to ${destination}, and keeps ${keep ?? "everything"}.\n${task}\n`;
}

function deployCommand(dir: string): string {
  return `${shellWord(`${dir.replace(/\/+$/, "")}/deploy.sh`)} kvorum-${packageVersion()}.tgz`;
}
