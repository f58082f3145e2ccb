import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { print } from "../../api/documents.ts";
import { wait } from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { compactionText } from "../../output/disk.ts";
import { failuresMax, orOutage, progressDisplay } from "../../output/progress.ts";
import { bytesText, show } from "../../output/table.ts";

/**
 * `kvorum compact [NODE…]`. Nodes are compacted one at a time, so that each shard has at most one busy disk.
 * Interrupting the command lets the current node finish, and running it again follows that node's compaction.
 */
export const compact: Run = async (context) => {
  const admin = openAdmin(context);
  for (const name of await chooseNodes(context)) {
    const before = (await admin.getNode(name)).disk;
    const started = await admin.compactNode(name);
    if (!context.values.get(wait, true)) {
      const text = `${name}: compacting; follow it with: kvorum nodes show ${name}\n`;
      print(context, { name, compaction: started }, () => text);
      continue;
    }
    const { disk, compaction } = await follow(context, name, started);
    const sizes = `${bytesText(before?.total_bytes)} before, ${bytesText(disk?.total_bytes)} now`;
    print(context, { name, compaction, disk_before: before, disk }, () => `${name}: compacted; ${sizes}\n`);
  }
  return exitCodes.ok;
};

/** Checks all names before any node starts. Without names, nodes that are down are skipped. */
async function chooseNodes(context: Context): Promise<readonly string[]> {
  const nodes = await openAdmin(context).listNodes();
  const down = nodes.filter(({ liveness }) => liveness === "down").map(({ name }) => name);
  const names = nodes.map(({ name }) => name);
  for (const name of context.args) {
    if (!names.includes(name)) throw new CommandError(exitCodes.failed, `node ${name} not found`);
    if (down.includes(name)) throw new CommandError(exitCodes.failed, `${name} is down`);
  }
  if (context.args.length > 0) return [...new Set(context.args)];
  for (const name of down) context.io.err(`${name}: skipped, because it is down\n`);
  return names.filter((name) => !down.includes(name));
}

/** @throws CommandError if the compaction fails, or if the node restarts or stays unreachable */
async function follow(
  context: Context,
  name: string,
  started: ApiType<"Compaction">,
): Promise<ApiType<"Node">> {
  const display = progressDisplay(context.io);
  const failure = (why: string): CommandError => new CommandError(exitCodes.failed, `${name}: ${why}`);
  const report = (compaction: ApiType<"Compaction">): void => {
    const text = `${name}: ${compactionText(compaction)}`;
    display.show({
      share: compaction.done_bytes / (compaction.total_bytes || 1),
      text,
      stage: text,
    });
  };
  try {
    if (started.state === "running") report(started);
    for (let failures = 0; failures <= failuresMax; await context.io.sleep(display.intervalMs)) {
      const node = await orOutage(openAdmin(context).getNode(name));
      if (node instanceof CommandError || node.disk == null) {
        failures += 1;
        continue;
      }
      failures = 0;
      const { compaction } = node;
      if (compaction == null)
        throw failure("the node restarted before it finished; run kvorum compact again");
      if (compaction.state === "failed") throw failure(show(compaction.error));
      if (compaction.state !== "running") return node;
      report(compaction);
    }
    throw new CommandError(exitCodes.unavailable, `${name} does not respond; it may still be compacting`);
  } finally {
    display.end();
  }
}
