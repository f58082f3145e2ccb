import { basename, dirname, join, resolve } from "node:path";
import { packageVersion } from "#node/config";
import { shards } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { shellWord } from "../../output/shell.ts";
import { type Backup, planBackup } from "./backup.ts";
import { httpUrlOf, newClusterFiles, newHostFiles } from "./files.ts";
import { initAdd, initCluster, initDir, initHistory, initLabels, initNodeId, initNodes } from "./flags.ts";
import { createFolders, exists, readCluster } from "./folder.ts";
import { type Host, planHosts } from "./hosts.ts";

const historyMsDefault = 24 * 3_600_000;

/** `kvorum init` */
export const init: Run = async (context) => {
  const { values, io } = context;
  const dir = values.get(initDir, `kvorum-${values.get(initCluster, "prod")}`);
  if (dir === "") throw new UsageError("--dir: expected a path");
  if (values.get(initLabels)?.["host"] !== undefined)
    throw new UsageError("--labels: the label host is set to each host's name");
  // The command takes a moment, and a signal must not end it between its writes.
  io.onStop(() => {});
  try {
    io.out(await (values.get(initAdd, false) ? addHosts : createCluster)(context, dir));
  } catch (error) {
    if (error instanceof UsageError || !(error instanceof Error)) throw error;
    throw new CommandError(exitCodes.failed, `${error.message}; nothing was written`);
  }
  return exitCodes.ok;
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
    shards: values.get(shards),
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

async function addHosts({ values, args }: Context, dir: string): Promise<string> {
  if (values.source(shards) === "flag") throw new UsageError("--shards applies only to a new cluster");
  if (values.source(initHistory) === "flag")
    throw new UsageError(
      "--history applies only to a new cluster: use kvorum keyspaces set default --history",
    );
  if (!exists(join(dir, "hosts")))
    throw new Error(`${dir} is not a folder of kvorum init: name one with --dir`);
  const cluster = readCluster(dir);
  const wanted = values.get(initCluster, cluster.name);
  if (wanted !== cluster.name)
    throw new Error(`${dir} belongs to the cluster ${cluster.name}, not ${wanted}`);
  const hosts = planHosts(args, cluster.hosts, {
    nodes: values.get(initNodes, 1),
    firstId: values.get(initNodeId),
  });
  const backup = planBackup(values, hosts);
  createFolders(
    join(dir, "hosts"),
    await newHostFiles(cluster, hosts, { labels: values.get(initLabels, {}), backup }),
  );
  return `${hostLines(dir, hosts)}${backupLines(dir, backup)}\nNext:\n\n  ${deployCommand(dir)} ${hosts.map(({ host }) => host).join(" ")}\n`;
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
