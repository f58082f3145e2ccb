import { openApi } from "../../api/api.ts";
import { print } from "../../api/documents.ts";
import { serverTimeMicros } from "../../api/server-time.ts";
import { at, stream } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import { timeResolver } from "../../args/times.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { keyCount } from "../data/bulk-put.ts";
import { followArchive, reload } from "../standby/flags.ts";
import { isArchive, openStore } from "./archive/open-store.ts";
import { openArchive } from "./archive/reader.ts";
import { restoreArchive } from "./archive-source.ts";
import { type RestoreOptions, restoreOptionsOf } from "./restore-options.ts";
import {
  planText,
  type Restored,
  resultDocument,
  summaryText,
  totalOf,
  undoLines,
} from "./restore-report.ts";
import { restoreFrom } from "./restorer.ts";
import { sectionsOf } from "./source.ts";

/**
 * `kvorum restore SOURCE`: writes the keys that are missing or older than in a backup or an archive, and
 * keeps newer ones. With `--overwrite` it makes the selected keys equal to the source's.
 */
export const restore: Run = async (context) => {
  const { io, values } = context;
  await io.limitHeapGrowth?.();
  if (values.get(followArchive, false))
    return (await import("../standby/follow.ts")).restoreAndFollow(context);
  if (values.source(reload) === "flag") throw new UsageError("restore: --reload needs --follow");
  const options = restoreOptionsOf(context);
  const result = await restoreSource(context, options);
  const { expired, newer } = totalOf(result);
  if (options.dryRun === true)
    print(context, resultDocument(result), () => `${planText(result)}dry run: nothing was changed\n`);
  else {
    if (expired > 0) io.err(`kvorum: skipped ${keyCount(expired)} that had expired\n`);
    const asOf = result.time === undefined ? "" : `, as of ${result.asOf}`;
    print(context, resultDocument(result), () => `${summaryText(result)}${asOf}\n`);
  }
  if (newer > 0) io.err(`kvorum: to replace the newer keys too, and delete added ones, pass --overwrite\n`);
  for (const line of undoLines(result)) io.err(`${line}\n`);
  return exitCodes.ok;
};

async function restoreSource(context: Context, options: RestoreOptions): Promise<Restored> {
  const { values, args, environment } = context;
  const [source = ""] = args;
  if (!isArchive(source)) {
    if (values.get(at) !== undefined)
      throw new UsageError(
        `restore: --at needs an archive, which kvorum backup --follow writes, and ${source} is none`,
      );
    return restoreFrom(context, (onKeys) => sectionsOf(context, source, options, onKeys), options);
  }
  if (values.source(stream) === "flag")
    throw new UsageError("restore: --stream does not apply to an archive");
  const archive = await openArchive(await openStore(source, environment));
  const time = await timeResolver(values, () => serverTimeMicros(openApi(context)))(at);
  return restoreArchive(context, archive, time ?? "latest", options);
}
