import { parseTypedDurationMs } from "#client/shared";
import { openAdmin } from "../../api/admin.ts";
import { print, printFields } from "../../api/documents.ts";
import { type Action, withActions } from "../../args/actions.ts";
import { dryRun } from "../../args/flags.ts";
import { byteUnits, UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { facts } from "../../output/table.ts";
import { printPreview, warn } from "./change.ts";

const list: Action = {
  flags: [],
  run: async (context) => printFields(context, await openAdmin(context).getSettings()),
};

const get: Action = {
  names: "setting",
  flags: [],
  run: async (context, name) => {
    const settings = await openAdmin(context).getSettings();
    const value = Object.hasOwn(settings, name) ? settings[name] : undefined;
    if (value === undefined) throw new CommandError(exitCodes.notFound, `unknown setting ${name}`);
    return print(context, { [name]: value }, () => `${value}\n`);
  },
};

const set: Action = {
  names: "K=V",
  many: true,
  flags: [dryRun],
  run: async (context) => {
    const changes = Object.fromEntries(context.args.slice(1).map(readChange));
    if ("dry_run" in changes) throw new UsageError("config set: dry_run is no setting; use --dry-run");
    const preview = (): Promise<object> => openAdmin(context).changeSettings({ ...changes, dry_run: true });
    if (context.values.get(dryRun, false)) return printPreview(context, await preview());
    if ("replicas" in changes || "placement_replicas" in changes) warn(context, await preview());
    const after = await openAdmin(context).changeSettings(changes);
    const changed = Object.keys(changes).map((name) => [name, after[name]] as const);
    return print(context, after, () => facts(changed));
  },
};

/**
 * `split_bytes=64MiB`, `down_after_ms=30s`, `merge_enabled=true`.
 * @throws UsageError
 */
function readChange(text: string): readonly [string, number | boolean] {
  const [, name, value] = /^([a-z0-9_]+)=(.+)$/.exec(text) ?? [];
  if (name === undefined || value === undefined)
    throw new UsageError(`config set: expected K=V, got ${JSON.stringify(text)}`);
  if (value === "true" || value === "false") return [name, value === "true"];
  const [, digits, unit = ""] = /^(\d{1,16})([A-Za-z]*)$/.exec(value) ?? [];
  if (digits !== undefined && unit === "") return [name, Number(digits)];
  const [number, expected] = name.endsWith("_ms")
    ? [parseTypedDurationMs(value) ?? Number.NaN, "a duration such as 30s or 1m30s, or a number of ms"]
    : name.includes("bytes")
      ? [
          Number(digits) * (byteUnits[unit] ?? Number.NaN),
          "a whole number with an optional unit (KiB, MiB, GiB)",
        ]
      : [Number.NaN, "a whole number, true or false"];
  if (!Number.isNaN(number)) return [name, number];
  throw new UsageError(`config set ${name}: expected ${expected}, got ${JSON.stringify(value)}`);
}

/** `kvorum config [get K | set K=V…]` */
export const liveSettings: Run = withActions("config", [dryRun], list, { get, set });
