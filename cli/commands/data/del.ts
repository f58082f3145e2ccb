import { type Api, openApi } from "../../api/api.ts";
import { asDocument, print } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import { idempotencyId, ifRevision, keyspace, prefix, yes } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import { deleteKey } from "./single-key.ts";

/** `kvorum del KEY`, `kvorum del --prefix PREFIX` */
export const del: Run = (context) => {
  const { values, args } = context;
  const keyPrefix = values.get(prefix);
  if (keyPrefix === undefined) return deleteKey(context);
  if (args.length > 0) throw new UsageError("del: give a key or --prefix, not both");
  for (const setting of [ifRevision, idempotencyId]) {
    if (values.source(setting) === "flag")
      throw new UsageError(`del --prefix: --${setting.flag} does not apply`);
  }
  return deletePrefix(context, keyPrefix);
};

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
