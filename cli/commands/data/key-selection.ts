import { all, prefix } from "../../args/flags.ts";
import { requireCommandLine, UsageError } from "../../args/setting.ts";
import type { Context } from "../../command.ts";

/**
 * Only `--all` on the command line selects every key, so that no unset variable can.
 * @returns the selected prefix, which is empty for all keys; undefined without `--prefix` and `--all`
 */
export function prefixOf({ values }: Context, command: "del" | "undo"): string | undefined {
  const keyPrefix = values.get(prefix);
  if (!values.get(all, false)) {
    if (keyPrefix === "")
      throw new UsageError(`${command}: --prefix is empty; to select every key, use --all`);
    return keyPrefix;
  }
  requireCommandLine(values, command, [all]);
  if (keyPrefix !== undefined) throw new UsageError(`${command}: give --prefix or --all, not both`);
  return "";
}
