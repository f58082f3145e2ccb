import { basename, dirname, join, resolve } from "node:path";
import { packageVersion } from "#node/config";
import { startClosed } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { checkInherited, planAdditions, raisesReplicas } from "../../deployment/additions.ts";
import { authorityProblem } from "../../deployment/certificates.ts";
import { commitChanges } from "../../deployment/changes.ts";
import {
  httpUrlOf,
  newClusterFiles,
  newHostFiles,
  plain,
  replicatedHostsMin,
} from "../../deployment/files.ts";
import { createFolders, exists, readCredentials, scriptUpdates } from "../../deployment/folder.ts";
import { type Host, planHosts } from "../../deployment/hosts.ts";
import { addedName } from "../../deployment/scripts.ts";
import type { ArchiveService } from "../../deployment/units.ts";
import { shellWord } from "../../output/shell.ts";
import { planArchiveServices } from "./archive-services.ts";
import {
  initAdd,
  initCluster,
  initCredentialsFrom,
  initHistory,
  initLabels,
  initNodeId,
  initNodes,
  initPartition,
  initShards,
  initStandby,
  initUpdateScripts,
} from "./flags.ts";
import { changingFolder, folderOf, holdingFolder, openCluster } from "./named-folder.ts";

/** `kvorum init` */
export const init: Run = (context) => {
  const { values, args } = context;
  const dir = folderOf(values);
  if (dir === "") throw new UsageError("--dir: expected a path");
  if (values.get(initUpdateScripts, false)) {
    if (args.length > 0) throw new UsageError("--update-scripts takes no hosts: it updates all");
    return changingFolder(context, () => holdingFolder(values, async () => updateScripts(dir)));
  }
  if (args.length === 0) throw new UsageError("init: <host> is missing");
  if (values.get(initLabels)?.["host"] !== undefined)
    throw new UsageError("--labels: the label host is set to each host's name");
  return changingFolder(context, () =>
    values.get(initAdd, false)
      ? holdingFolder(values, () => addHosts(context, dir))
      : createCluster(context, dir),
  );
};

function updateScripts(dir: string): string {
  const { files, note } = scriptUpdates(dir);
  commitChanges(dir, files);
  return note === "" ? "The folder's scripts are up to date.\n" : note;
}

/** @returns the text for the operator */
async function createCluster(context: Context, dir: string): Promise<string> {
  const { values, args } = context;
  const isClosed = values.get(startClosed, false);
  if (isClosed && values.get(initStandby) !== undefined)
    throw new UsageError(
      "--standby excludes --start-closed, because a closed cluster cannot become a standby",
    );
  if (values.source(initNodeId) === "flag") throw new UsageError("--node-id needs --add");
  const hosts = planHosts(args, [], { nodes: values.get(initNodes, 1), firstId: 1 });
  const archiveServices = await planArchiveServices(context, hosts);
  const path = resolve(dir);
  if (exists(path)) throw new Error(`${dir} already exists: pass --add to add hosts to it, or another --dir`);
  if (!exists(dirname(path))) throw new Error(`${dirname(path)} does not exist`);
  const source = values.get(initCredentialsFrom);
  const options = {
    dir: path,
    choices: {
      partition: values.get(initPartition),
      shards: values.get(initShards),
      historyMs: values.get(initHistory),
    },
    labels: values.get(initLabels, {}),
    archiveServices,
    isClosed,
    credentials: source === undefined ? undefined : readCredentials(source),
  };
  const files = Object.entries(await newClusterFiles(values.get(initCluster, "prod"), hosts, options));
  createFolders(
    dirname(path),
    Object.fromEntries(files.map(([name, file]) => [`${basename(path)}/${name}`, file])),
  );
  return `${hostLines(dir, hosts)}${replicaLine(hosts.length, false)}${archiveServiceLines(dir, archiveServices)}
${dir} holds the cluster's secrets: keep it private, and back it up. Next:

  ${deployCommand(dir)}
  export KVORUM_CONFIG=${shellWord(join(path, "admin.json"))}
  kvorum status
${isClosed ? "  kvorum rebuild SOURCE    # or kvorum open: until then, the cluster rejects its clients\n" : ""}`;
}

async function addHosts(context: Context, dir: string): Promise<string> {
  const { values, args, commands } = context;
  for (const setting of [initShards, initPartition, startClosed, initCredentialsFrom])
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
  const archiveServices = await planArchiveServices(context, hosts);
  const labels = values.get(initLabels, {});
  const isRaising = raisesReplicas(cluster, hosts);
  const settings = { ...cluster.settings, ...(isRaising ? { raise_replicas: true } : {}) };
  const own = await newHostFiles({ ...cluster, settings }, hosts, { labels, archiveServices });
  const { files, unchanged } = planAdditions(dir, cluster, hosts, labels["zone"]);
  const scripts = scriptUpdates(dir);
  commitChanges(dir, {
    ...scripts.files,
    ...files,
    ...Object.fromEntries(hosts.map(({ host }) => [`hosts/${host}/${addedName}`, plain("")])),
    ...Object.fromEntries(Object.entries(own).map(([path, file]) => [`hosts/${path}`, file])),
  });
  const warnings = unchanged.map((path) => `${path} has no list of users: authorize the new hosts there.\n`);
  const replicas = replicaLine(cluster.hosts.length + hosts.length, isRaising);
  return `${hostLines(dir, hosts)}${replicas}${archiveServiceLines(dir, archiveServices)}${scripts.note}${warnings.join("")}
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

function replicaLine(hosts: number, isRaising: boolean): string {
  if (isRaising) return "Once three hosts are up, a cluster with one replica of each key gets three.\n";
  if (hosts >= replicatedHostsMin) return "";
  return "With fewer than three hosts, each key has one replica, and no host may fail.\n";
}

function archiveServiceLines(dir: string, archiveServices: readonly ArchiveService[]): string {
  return archiveServices.flatMap((service) => linesAbout(dir, service).map((line) => `${line}\n`)).join("");
}

function linesAbout(dir: string, { name, host, location, isS3, keep, keys }: ArchiveService): string[] {
  const isBackup = name === "backup";
  const lines = [
    isBackup
      ? `${host} backs up to ${location}, and keeps ${keep ?? "everything"}.`
      : `${host} follows ${location}. The cluster rejects writes until kvorum promote.`,
  ];
  const variables = join(dir, "hosts", host, `${name}.env`);
  if (isS3)
    lines.push(
      `Enter the credentials in ${variables} before you deploy; an instance role needs only the region.`,
    );
  else if (isBackup) lines.push("Mount storage there that survives the loss of the cluster.");
  else lines.push("Mount the archive there, so that the user kvorum-standby can read it.");
  if (isBackup && keys !== undefined)
    lines.push("Keep the encryption keys off the hosts too: no restore works without them.");
  return lines;
}

function deployCommand(dir: string): string {
  return `${shellWord(`${dir.replace(/\/+$/, "")}/deploy.sh`)} kvorum-${packageVersion()}.tgz`;
}
