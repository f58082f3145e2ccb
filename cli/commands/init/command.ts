import * as set from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import {
  certsDeploy,
  certsDir,
  certsInstalled,
  initAdd,
  initBackup,
  initBackupHost,
  initBackupKeep,
  initCluster,
  initDir,
  initHistory,
  initLabels,
  initNodeId,
  initNodes,
  initPartition,
  initShards,
} from "./flags.ts";

export const initCommand: Command = {
  name: "init",
  summary: "Write the certificates, tokens, configuration and systemd units of a cluster's hosts",
  args: ["<host>", "[hosts...]"],
  examples: [
    "kvorum init a.example b.example c.example       # writes kvorum-prod/",
    "kvorum init --cluster eu --nodes 6 10.0.0.1 10.0.0.2 10.0.0.3",
    "kvorum init --partition hash --shards 128 a.example b.example c.example",
    "kvorum init --history 7d --backup s3://backups/prod a.example b.example c.example",
    "kvorum init --add d.example",
  ],
  passes: false,
  settings: [
    initCluster,
    initDir,
    initAdd,
    initNodes,
    initNodeId,
    initLabels,
    initShards,
    initPartition,
    initHistory,
    initBackup,
    initBackupHost,
    initBackupKeep,
    set.config,
  ],
  load: async () => (await import("./init.ts")).init,
};

export const certsCommand: Command = {
  name: "certs",
  summary: "List, renew or issue the certificates in a folder of kvorum init, or rotate their authority",
  args: ["[action]", "[host]"],
  examples: [
    "kvorum certs",
    "kvorum certs renew --deploy",
    "kvorum certs add-authority --deploy    # then switch-authority, then drop-authority",
    "kvorum certs issue web.example         # for a router or another client",
  ],
  actions: ["renew", "add-authority", "switch-authority", "drop-authority", "issue"],
  passes: false,
  settings: [initCluster, certsDir, certsDeploy, certsInstalled, set.json, set.config],
  load: async () => (await import("./certs.ts")).certs,
};
