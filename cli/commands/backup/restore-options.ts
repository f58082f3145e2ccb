import type { RestoreOptions } from "#backup";
import { at, dryRun, into, keyspace, overwrite, prefix, stream } from "../../args/flags.ts";
import { requireCommandLine, type Setting, UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { merge } from "./flags.ts";

/**
 * No variable or config file makes a restore destructive or redirects it, and no empty one widens an
 * overwrite.
 * @throws UsageError
 */
export function restoreOptionsOf(context: Context): RestoreOptions {
  const { values } = context;
  requireCommandLine(values, "restore", [overwrite, merge, into, at]);
  if (values.get(overwrite, false) && values.get(merge, false))
    throw new UsageError("restore: --overwrite excludes --merge");
  const options = {
    keyspace: selectorOf(context, keyspace),
    merge: values.get(merge, false),
    into: values.get(into),
    overwrite: values.get(overwrite, false),
    dryRun: values.get(dryRun, false),
  };
  if (values.get(stream, false) && options.overwrite)
    throw new UsageError("restore: --overwrite needs the whole backup first, so it excludes --stream");
  if (values.get(stream, false) && options.into !== undefined && options.keyspace === undefined)
    throw new UsageError("restore: with --stream, --into needs --keyspace");
  return { ...options, prefix: selectorOf(context, prefix) };
}

/**
 * A keyspace or a prefix that is configured for other commands must not turn a full restore into a partial
 * one. Where the restore may change existing keys, ignoring it could change more of them than intended.
 * @throws UsageError
 */
export function selectorOf({ values, io }: Context, setting: Setting<string>): string | undefined {
  const { flag } = setting;
  const source = values.source(setting);
  if (source === "default") return undefined;
  if (source === "flag") {
    if (values.get(setting) !== "") return values.get(setting);
    throw new UsageError(`restore: --${flag} is empty; to restore every key, omit it`);
  }
  const rule = `--${flag} is valid only on the command line`;
  const mode = [overwrite, merge].find((one) => values.get(one, false));
  if (mode !== undefined) throw new UsageError(`restore --${mode.flag}: ${rule}, but the ${source} has one`);
  io.err(`kvorum: warning: ignoring the ${flag} in the ${source}: for restore, ${rule}\n`);
  return undefined;
}
