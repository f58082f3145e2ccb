import { type Api, openApi } from "../../api/api.ts";
import { asDocument, print } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import { all, idempotencyId, ifRevision, keyspace, prefix, yes } from "../../args/flags.ts";
import { environmentName, UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import { deleteKey } from "./single-key.ts";

/** `kvorum del KEY`, `kvorum del --prefix PREFIX`, `kvorum del --all` */
export const del: Run = (context) => {
  const { values, args } = context;
  const keyPrefix = prefixOf(context);
  if (keyPrefix === undefined) return deleteKey(context);
  const selector = keyPrefix === "" ? "--all" : "--prefix";
  if (args.length > 0) throw new UsageError(`del: give a key or ${selector}, not both`);
  for (const setting of [ifRevision, idempotencyId]) {
    if (values.source(setting) === "flag")
      throw new UsageError(`del ${selector}: --${setting.flag} does not apply`);
  }
  return deletePrefix(context, keyPrefix);
};

/**
 * Only `--all` on the command line selects every key, so that no unset variable can.
 * @returns the prefix to delete, which is empty for all keys; undefined for a single key
 */
function prefixOf({ values, environment }: Context): string | undefined {
  const keyPrefix = values.get(prefix);
  if (!values.get(all, false)) {
    if (keyPrefix === "") throw new UsageError("del: --prefix is empty; to delete every key, use --all");
    return keyPrefix;
  }
  if (values.source(all) !== "flag") throw new UsageError("del: --all is valid only on the command line");
  if (keyPrefix !== undefined) throw new UsageError("del: give --prefix or --all, not both");
  const variable = environmentName(keyspace.flag);
  if (environment[variable] === "" && values.source(keyspace) !== "flag")
    throw new UsageError(`del --all: ${variable} is empty; name the keyspace with --keyspace`);
  return "";
}

async function deletePrefix(context: Context, keyPrefix: string): Promise<number> {
  const { values, io } = context;
  const space = `keyspace ${values.get(keyspace, "default")}`;
  const which =
    keyPrefix === ""
      ? `all keys in ${space}`
      : `all keys in ${space} that start with ${plainText(keyPrefix)}`;
  if (!values.get(yes, false)) {
    const answer = await io.ask(`Delete ${which}? [y/N] `);
    if (answer === undefined)
      throw new UsageError(`del: this permanently deletes ${which}: confirm with --yes`);
    if (!/^y(es)?$/i.test(answer.trim())) throw new CommandError(exitCodes.failed, "nothing was deleted");
  }
  const deleted = await deleteAll(openApi(context), pathOf(context, "scan"), keyPrefix);
  return print(context, { deleted }, () => `deleted ${deleted} ${deleted === 1 ? "key" : "keys"}\n`);
}

/** Each request deletes what it can before its deadline, and returns a cursor for the rest. */
async function deleteAll(api: Api, path: string, keyPrefix: string): Promise<number> {
  let deleted = 0;
  let cursor: string | undefined;
  do {
    const query = { prefix: keyPrefix, all: keyPrefix === "" ? "true" : undefined, cursor };
    try {
      const page = asDocument(await api.json({ method: "DELETE", path, query }));
      deleted += Number(page["deleted"]);
      cursor = typeof page["cursor"] === "string" ? page["cursor"] : undefined;
    } catch (error) {
      if (deleted === 0 || !(error instanceof CommandError)) throw error;
      throw new CommandError(
        exitCodes.unknown,
        `${error.message}\n  ${deleted} keys were deleted before the failure`,
      );
    }
  } while (cursor !== undefined);
  return deleted;
}
