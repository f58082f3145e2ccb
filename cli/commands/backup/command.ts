import { isArchive, isUrl } from "#backup";
import { at, consistent } from "../../args/flags.ts";
import { tooManyArguments } from "../../args/parse.ts";
import { type Setting, UsageError } from "../../args/setting.ts";
import type { Run } from "../../command.ts";
import { follow, followSettings, inconsistent } from "./flags.ts";
import { runArchiveService } from "./permanent.ts";

/** `kvorum backup DEST [--follow]` and `kvorum backup verify DEST` */
export const backupCommand: Run = async (context) => {
  const { args, values } = context;
  const [target = "", verified] = args;
  const reject = (settings: readonly Setting<unknown>[], why: string): void => {
    const given = settings.find(
      (setting) => values.source(setting) === "flag" && values.get(setting) !== false,
    );
    if (given !== undefined) throw new UsageError(`backup: --${given.flag} ${why}`);
  };
  if (verified !== undefined) {
    if (target !== "verify") throw tooManyArguments("backup", [verified]);
    reject([...followSettings, at, consistent, inconsistent], "does not apply to verify");
    return (await import("./verify.ts")).verify(context, verified);
  }
  // An unset variable in `backup verify $DEST` leads here, and a backup's success would pass for a check.
  if (target === "verify")
    throw new UsageError(
      "backup verify: name the backup to check; to write one to this directory, name ./verify",
    );
  if (values.get(follow, false)) {
    reject([at, consistent, inconsistent], "does not apply to --follow");
    return runArchiveService((await import("./follow.ts")).followCluster, context);
  }
  reject(followSettings, "needs --follow");
  if (isUrl(target))
    throw new UsageError(
      "backup: s3:// needs --follow; for a single backup, pipe kvorum backup - to an S3 client",
    );
  if (isArchive(target))
    throw new UsageError(`backup: ${target} holds an archive: continue it with --follow`);
  return (await import("./backup.ts")).backup(context);
};
