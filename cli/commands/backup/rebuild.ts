import { neverRestored, openCluster, Rebuild, type Rebuilt, totalOf } from "#backup";
import { plural } from "#runtime";
import { openAdmin } from "../../api/admin.ts";
import { print } from "../../api/documents.ts";
import { requireCommandLine } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { KeyProgress } from "../../output/key-progress.ts";
import { environmentOf, withProgress } from "./environment.ts";
import { encryptionKeyFile, rebuildAt, replaceRebuild, whileUnfinished } from "./flags.ts";
import { sectionsOf } from "./restore.ts";

/** `kvorum rebuild SOURCE` */
export const rebuild: Run = async (context) => {
  const { io, values } = context;
  await io.limitHeapGrowth?.();
  requireCommandLine(values, "rebuild", [rebuildAt, replaceRebuild]);
  const environment = environmentOf(context);
  const sections = await sectionsOf(context, environment, {}, { command: "rebuild", at: rebuildAt });
  const options = { overwrite: values.get(replaceRebuild, false) };
  const job = new Rebuild(environment, options, { progress: new KeyProgress(io) });
  const result = await job.run(sections).catch((error: unknown) => {
    throw job.hasBegun
      ? withProgress(error, "the rebuild has not finished: repeat the command to resume it")
      : error;
  });
  const isEncrypted = values.get(encryptionKeyFile) !== undefined;
  return print(context, documentOf(result), () => textOf(result, isEncrypted));
};

/** `kvorum open` */
export const open: Run = async (context) => {
  requireCommandLine(context.values, "open", [whileUnfinished]);
  const force = context.values.get(whileUnfinished, false);
  const { cluster, closed, rebuild_source: source } = await openAdmin(context).getCluster();
  if (closed === true && source !== undefined && !force) {
    const advice = "repeat kvorum rebuild, or accept the incomplete data with --force";
    throw new CommandError(exitCodes.failed, `the rebuild from ${source} has not finished\n  ${advice}`);
  }
  if (closed === true) await openCluster(environmentOf(context).cluster, force ? { force } : {});
  const what = closed === true ? "is open to clients" : "was open already";
  return print(context, { closed: false }, () => `cluster ${cluster} ${what}\n`);
};

function documentOf(result: Rebuilt): object {
  const { state, source } = result;
  if (result.state === "unchanged") return { state, source };
  const { restored, unchanged, expired } = totalOf(result.restored);
  const { time, keyspaces } = result.restored;
  return {
    state,
    source,
    time,
    keys: restored + unchanged,
    expired,
    keyspaces: keyspaces.map(({ name }) => name),
    tokens: result.tokens,
    not_restored: result.omissions,
  };
}

function textOf(result: Rebuilt, isEncrypted: boolean): string {
  if (result.state === "unchanged")
    return `the cluster was rebuilt from ${result.source} already, and is open; nothing was changed\n`;
  const { restored, unchanged, expired } = totalOf(result.restored);
  const keys = `${plural(restored + unchanged, "key")} in ${plural(result.restored.keyspaces.length, "keyspace")}`;
  const archiver = `kvorum backup --follow${isEncrypted ? " --encryption-key-file FILE" : ""}`;
  const lines = [
    `rebuilt from ${result.source}: ${keys}, ${plural(result.tokens, "stored token")}`,
    "not restored:",
    ...result.omissions.map((text) => `  ${text}`),
    ...(expired === 0 ? [] : [`  ${plural(expired, "key")} that had expired`]),
    `  ${neverRestored}`,
    `the cluster is open to clients; archive it to a new destination with ${archiver}`,
  ];
  return `${lines.join("\n")}\n`;
}
