import { isArchive, Replayer } from "#backup";
import { at, dryRun, into, keyspace, overwrite, prefix, stream, yes } from "../../args/flags.ts";
import { requireCommandLine, UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { confirm } from "../../output/confirm.ts";
import { environmentOf } from "../backup/environment.ts";
import { merge } from "../backup/flags.ts";
import { selectorOf } from "../backup/restore-options.ts";
import { absoluteLocation } from "../backup/scope.ts";
import { openArchiveStore } from "../backup/store.ts";
import { followArchive, reload, withConfiguration } from "./flags.ts";

/** `kvorum restore ARCHIVE --follow` */
export const restoreAndFollow: Run = async (context) => {
  const { values, args } = context;
  const [source = ""] = args;
  requireCommandLine(values, "restore", [followArchive, overwrite]);
  const selectors = [keyspace, prefix].filter((setting) => selectorOf(context, setting) !== undefined);
  for (const setting of [at, ...selectors, into, merge, dryRun, stream]) {
    const given = values.source(setting);
    if (given === "default") continue;
    const what = `--${setting.flag}${given === "flag" ? "" : ` (set in the ${given})`}`;
    throw new UsageError(`restore: --follow keeps the whole cluster up to date, so it excludes ${what}`);
  }
  if (!isArchive(source))
    throw new UsageError(
      `restore: --follow needs an archive, which kvorum backup --follow writes, and ${source} is none`,
    );
  const options = {
    overwrite: values.get(overwrite, false),
    confirm: async (effect: string): Promise<void> => {
      if (!values.get(yes, false)) await confirm(context, "restore", effect);
    },
    reload: values.get(reload),
    location: absoluteLocation(source),
    withConfiguration: values.get(withConfiguration, false),
  };
  const { store } = await openArchiveStore(context, source, "replayer");
  context.io.useAsLog?.();
  const promoted = await new Replayer(environmentOf(context), store, options).run();
  if (promoted !== undefined) context.io.out(promoted);
  return exitCodes.ok;
};
