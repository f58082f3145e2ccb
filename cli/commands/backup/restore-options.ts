import { at, dryRun, into, keyspace, overwrite, prefix, stream, yes } from "../../args/flags.ts";
import { environmentName, UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";
import { bytesOf } from "../../output/values.ts";
import type { JsonBytes } from "../data/rows.ts";

/** The part of a source that is restored. */
export interface Selection {
  readonly keyspace?: string | undefined;
  /** Never empty. */
  readonly prefix?: string | undefined;
}

export interface RestoreOptions extends Selection {
  /** The keyspace that receives the only selected one. */
  readonly into?: string | undefined;
  /** Makes the selection equal to the source, instead of keeping later writes. */
  readonly overwrite?: boolean;
  readonly dryRun?: boolean;
  /** An overwrite needs no prompt. */
  readonly isConfirmed?: boolean;
}

export function selectsKeyspace({ keyspace: wanted }: Selection, name: string): boolean {
  return wanted === undefined || wanted === name;
}

export function selectsKey({ prefix: wanted }: Selection, key: JsonBytes): boolean {
  if (wanted === undefined) return true;
  if (typeof key === "string") return key.startsWith(wanted);
  const start = Buffer.from(wanted);
  return start.equals(bytesOf(key).subarray(0, start.length));
}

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
    isConfirmed: values.get(yes, false),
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
