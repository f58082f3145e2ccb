import * as set from "../../args/flags.ts";
import type { Command } from "../../command.ts";
import {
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
} from "./flags.ts";

export const initCommand: Command = {
  name: "init",
  summary: "Write the certificates, tokens, configuration and systemd units of a cluster's hosts",
  args: ["<host>", "[hosts...]"],
  examples: [
    "kvorum init a.example b.example c.example       # writes kvorum-prod/",
    "kvorum init --cluster eu --nodes 6 --shards 128 10.0.0.1 10.0.0.2 10.0.0.3",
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
    set.shards,
    initHistory,
    initBackup,
    initBackupHost,
    initBackupKeep,
    set.config,
  ],
  load: async () => (await import("./init.ts")).init,
};
