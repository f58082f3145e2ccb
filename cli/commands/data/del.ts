import { plural } from "#runtime";
import { newAction } from "../../api/action.ts";
import { openApi } from "../../api/api.ts";
import { print } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import { RequestError } from "../../api/request.ts";
import { idempotencyId, ifRevision, json, keyspace, purge, yes } from "../../args/flags.ts";
import { requireCommandLine, UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { confirm } from "../../output/confirm.ts";
import { showingProgress } from "../../output/key-progress.ts";
import { plainText } from "../../output/values.ts";
import { prefixOf } from "./key-selection.ts";
import { PrefixDelete } from "./prefix-delete.ts";
import { printPurgeNotice } from "./purge-notice.ts";
import { deleteKey } from "./single-key.ts";
import { undoLine } from "./undo-line.ts";

const noHistoryNotice = "The keyspace keeps no key history, so this cannot be undone.\n";

/** `kvorum del KEY`, `kvorum del --prefix PREFIX`, `kvorum del --all` */
export const del: Run = async (context) => {
  const code = await deleteSelected(context);
  if (purges(context)) await printPurgeNotice(context);
  return code;
};

function deleteSelected(context: Context): Promise<number> {
  const { values, args } = context;
  const keyPrefix = prefixOf(context, "del");
  if (purges(context)) requireCommandLine(values, "del", [purge]);
  if (keyPrefix === undefined) return deleteKey(context, purges(context));
  const selector = keyPrefix === "" ? "--all" : "--prefix";
  if (args.length > 0) throw new UsageError(`del: give a key or ${selector}, not both`);
  for (const setting of [ifRevision, idempotencyId]) {
    if (values.source(setting) === "flag")
      throw new UsageError(`del ${selector}: --${setting.flag} does not apply`);
  }
  return deletePrefix(context, keyPrefix);
}

function purges({ values }: Context): boolean {
  return values.get(purge, false);
}

async function deletePrefix(context: Context, keyPrefix: string): Promise<number> {
  const { values, io } = context;
  const action = newAction("delete");
  if (!values.get(yes, false)) await confirmDelete(context, keyPrefix, action);
  const { deleted, isExact, isRecorded, since, until } = await showingProgress(context, (shared, progress) =>
    new PrefixDelete(shared, { prefix: keyPrefix, action, purges: purges(context) }, progress).run(),
  );
  const count = `${isExact ? "" : "at least "}${plural(deleted, "key")}`;
  const undo = isRecorded ? undoLine(context, { prefix: keyPrefix, since, until, action }) : undefined;
  print(
    context,
    { deleted, at_least: isExact ? undefined : true, ...(undo && { action, since, until, undo }) },
    () => `deleted ${count}${purges(context) ? ", and erased the history of the prefix" : ""}\n`,
  );
  if ((deleted > 0 || !isExact) && !purges(context) && !values.get(json, false))
    io.err(undo === undefined ? noHistoryNotice : `To undo this: ${undo}\n`);
  return exitCodes.ok;
}

async function confirmDelete(context: Context, keyPrefix: string, action: string): Promise<void> {
  const { values, io } = context;
  const space = `keyspace ${values.get(keyspace, "default")}`;
  const which =
    keyPrefix === ""
      ? `all keys in ${space}`
      : `all keys in ${space} that start with ${plainText(keyPrefix)}`;
  if (purges(context)) {
    const question = `Delete ${which}, and permanently erase their history?`;
    return confirm(context, "del", `permanently deletes ${which}, with their history`, question);
  }
  io.err(await undoNotice(context, keyPrefix, action));
  await confirm(context, "del", `deletes ${which}`, `Delete ${which}?`);
}

/**
 * Learns from a dry run whether an undo is possible, because the token may not read the keyspace's settings.
 */
async function undoNotice(context: Context, keyPrefix: string, action: string): Promise<string> {
  const query = { key: keyPrefix || "-", action, dry_run: "true" };
  const notice = "The keyspace keeps key history, so kvorum undo can revert this within its window.\n";
  try {
    await openApi(context).call({ method: "POST", path: pathOf(context, "undo"), query });
    return notice;
  } catch (error) {
    if (!(error instanceof RequestError)) throw error;
    // The action has made no change yet.
    if (error.problem.code === "not_found") return notice;
    return ["compacted", "conflict"].includes(error.problem.code ?? "")
      ? noHistoryNotice
      : "This cannot be undone unless the keyspace keeps key history.\n";
  }
}
