import type { RestoreOptions } from "#backup";
import { at, dryRun, into, keyspace, overwrite, prefix, stream } from "../../args/flags.ts";
import { environmentName, UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";

/**
 * No variable or config file makes a restore destructive or redirects it, and no empty one widens an
 * overwrite.
 * @throws UsageError
 */
export function restoreOptionsOf(context: Context): RestoreOptions {
  const { values, environment } = context;
  for (const setting of [overwrite, into, at]) {
    if (!["flag", "default"].includes(values.source(setting)))
      throw new UsageError(`restore: --${setting.flag} is valid only on the command line`);
  }
  const options = {
    keyspace: values.get(keyspace),
    into: values.get(into),
    overwrite: values.get(overwrite, false),
    dryRun: values.get(dryRun, false),
  };
  for (const setting of options.overwrite ? [keyspace, prefix] : []) {
    const variable = environmentName(setting.flag);
    if (environment[variable] === "" && values.source(setting) !== "flag")
      throw new UsageError(`restore --overwrite: ${variable} is empty; unset it, or pass --${setting.flag}`);
  }
  if (values.get(stream, false) && options.overwrite)
    throw new UsageError("restore: --overwrite needs the whole backup first, so it excludes --stream");
  if (values.get(stream, false) && options.into !== undefined && options.keyspace === undefined)
    throw new UsageError("restore: with --stream, --into needs --keyspace");
  return { ...options, prefix: prefixOf(context, options.overwrite) };
}

/** A prefix that is configured for other commands must not turn a full restore into a partial one. */
function prefixOf({ values, io }: Context, overwrites: boolean): string | undefined {
  const source = values.source(prefix);
  if (source === "default") return undefined;
  if (source === "flag") {
    if (values.get(prefix) !== "") return values.get(prefix);
    throw new UsageError("restore: --prefix is empty; to restore every key, omit it");
  }
  const rule = "--prefix is valid only on the command line";
  if (overwrites) throw new UsageError(`restore --overwrite: ${rule}, but the ${source} has one`);
  io.err(`kvorum: warning: ignoring the prefix in the ${source}: for restore, ${rule}\n`);
  return undefined;
}
