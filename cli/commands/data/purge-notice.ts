/** Names what still holds the values that `kvorum del --purge` has erased (R120). @module */

import { openAdmin } from "../../api/admin.ts";
import { keyspace } from "../../args/flags.ts";
import type { Context } from "../../command.ts";
import { CommandError } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";

const everywhere = [
  "earlier backups, until they are deleted",
  "a watch that has run during the purge, or reads values that were written meanwhile",
  "the nodes' files, which no request reads, until watch_keep_ms and idempotency_keep_ms have passed and they are compacted",
];

/** The purge has succeeded, so a failure to list its copies is reported, and is no error. */
export async function printPurgeNotice(context: Context): Promise<void> {
  const holders = await holdersInCluster(context).catch((error: unknown) => {
    if (!(error instanceof CommandError)) throw error;
    return [`any archive, standby or stopped node; they could not be listed: ${error.message}`];
  });
  const lines = [...holders, ...everywhere].map((holder) => `  ${holder}\n`);
  context.io.err(`These may still hold the values:\n${lines.join("")}`);
}

async function holdersInCluster(context: Context): Promise<string[]> {
  const admin = openAdmin(context);
  const name = context.values.get(keyspace, "default");
  const [{ archives = [] }, nodes] = await Promise.all([admin.getCluster(), admin.listNodes()]);
  return [
    ...archives
      .filter((archive) => (archive.keyspace ?? name) === name)
      .map(({ location }) => `the archive ${plainText(location)} until it is pruned, and its standbys`),
    ...nodes
      .filter(({ liveness, replicas }) => liveness !== "up" && replicas !== 0)
      .map((node) => `node ${node.name}, which is ${node.liveness}, until it has caught up`),
  ];
}
