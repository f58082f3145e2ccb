import {
  archiveSections,
  backupSections,
  type Environment,
  isArchive,
  isSelectionEmpty,
  openArchive,
  type Restored,
  type RestoreOptions,
  Restorer,
  type Sections,
  totalOf,
} from "#backup";
import { plural } from "#runtime";
import { openApi } from "../../api/api.ts";
import { print } from "../../api/documents.ts";
import { serverTimeMicros } from "../../api/server-time.ts";
import { at as restoreAt, stream, yes } from "../../args/flags.ts";
import { type Setting, type TimeArgument, UsageError } from "../../args/setting.ts";
import { timeResolver } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { confirm } from "../../output/confirm.ts";
import { KeyProgress } from "../../output/key-progress.ts";
import { followArchive, reload, withConfiguration } from "../standby/flags.ts";
import { environmentOf, withProgress } from "./environment.ts";
import { runArchiveService } from "./permanent.ts";
import { restoreOptionsOf } from "./restore-options.ts";
import {
  failureText,
  mixtureLines,
  planText,
  resultDocument,
  structureLines,
  summaryText,
  undoLines,
} from "./restore-report.ts";
import { savedBackupOf } from "./saved-backup.ts";
import { openArchiveStore } from "./store.ts";

/**
 * `kvorum restore SOURCE`: makes the selected keys equal to those of a backup or an archive, by adding the
 * missing ones. If the cluster has others, `--overwrite` replaces them, and `--merge` keeps the newer ones.
 */
export const restore: Run = async (context) => {
  const { io, values } = context;
  await io.limitHeapGrowth?.();
  if (values.get(followArchive, false))
    return runArchiveService((await import("../standby/follow.ts")).restoreAndFollow, context);
  for (const setting of [reload, withConfiguration])
    if (values.source(setting) === "flag") throw new UsageError(`restore: --${setting.flag} needs --follow`);
  const options = restoreOptionsOf(context);
  const environment = environmentOf(context);
  const sections = await sectionsOf(context, environment, options, { command: "restore", at: restoreAt });
  const restorer = new Restorer(environment, options, {
    progress: new KeyProgress(io),
    confirm: (plan) => confirmOverwrite(context, plan),
  });
  try {
    await restorer.restoreAll(sections);
  } catch (error) {
    throw withProgress(error, failureText(context, restorer.result()));
  }
  restorer.checkFound();
  const result = restorer.result();
  const { expired } = totalOf(result);
  if (options.dryRun === true)
    print(
      context,
      resultDocument(context, result),
      () => `${planText(result)}dry run: nothing was changed\n`,
    );
  else {
    if (expired > 0) io.err(`kvorum: skipped ${plural(expired, "key")} that had expired\n`);
    const asOf = result.time === undefined ? "" : `, as of ${result.asOf}`;
    print(context, resultDocument(context, result), () => `${summaryText(result)}${asOf}\n`);
  }
  for (const line of [...mixtureLines(result), ...structureLines(result)]) io.err(`kvorum: ${line}\n`);
  for (const line of undoLines(context, result)) io.err(`${line}\n`);
  return exitCodes.ok;
};

export async function sectionsOf(
  context: Context,
  environment: Environment,
  options: RestoreOptions,
  { command, at }: { readonly command: string; readonly at: Setting<TimeArgument> },
): Promise<Sections> {
  const { values, args } = context;
  const [source = ""] = args;
  if (!isArchive(source)) {
    if (values.get(at) !== undefined)
      throw new UsageError(
        `${command}: --at needs an archive, which kvorum backup --follow writes, and ${source} is none`,
      );
    const backup = await savedBackupOf(context, source);
    // Only the whole backup shows whether the cluster's keys belong to it.
    const isPartwise =
      backup.isPartwise && (options.merge === true || (await isSelectionEmpty(environment, options)));
    return backupSections(environment, { ...backup, isPartwise }, options);
  }
  if (values.source(stream) === "flag")
    throw new UsageError("restore: --stream does not apply to an archive");
  const { store } = await openArchiveStore(context, source);
  const archive = await openArchive(store, (text) => environment.log(`warning: ${text}`));
  const given = values.get(at);
  // No archive reaches the present, so `now` can only mean its latest state.
  const isNow = given !== undefined && "agoMs" in given && given.agoMs === 0;
  const time = isNow ? undefined : await timeResolver(values, () => serverTimeMicros(openApi(context)))(at);
  return withoutUnaskedLoss(archiveSections(environment, archive, time ?? "latest", options), command);
}

/** Clients act on the restored state at once, so a warning would come too late (R95). */
function withoutUnaskedLoss(sections: Sections, command: string): Sections {
  return async function* (onKeys) {
    for await (const section of sections(onKeys)) {
      if (section.lacksLaterWrites === true) {
        const what = "the archive has later writes than its latest whole state, so nothing was changed";
        const advice = `to ${command} without them, pass --at ${section.asOf}`;
        const later = "to add them afterwards, stop the clients first";
        throw new CommandError(exitCodes.failed, `${what}\n  ${advice}; ${later}`);
      }
      yield section;
    }
  };
}

async function confirmOverwrite(context: Context, plan: Restored): Promise<void> {
  context.io.err(planText(plan));
  if (context.values.get(yes, false)) return;
  await confirm(context, "restore", "replaces and deletes keys", "Overwrite these keys?");
}
