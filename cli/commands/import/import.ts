import { Spool } from "#backup";
import { EncodingError } from "#runtime/text";
import { basePath } from "../../api/keys.ts";
import { dryRun, keyspace, stream } from "../../args/flags.ts";
import type { Run } from "../../command.ts";
import { environmentOf, withProgress } from "../backup/environment.ts";
import { check, spooledRows, spoolRow } from "./check.ts";
import { openSource } from "./open-source.ts";
import { checkRepeats } from "./repeats.ts";
import { Replacements } from "./replacements.ts";
import { Report } from "./report.ts";
import { rewriteOf, rewritten } from "./rewrite.ts";
import { batchRowOf, type Source } from "./source.ts";
import { withoutMerges } from "./structures.ts";
import { Writer } from "./writer.ts";

/** `kvorum import`: validates all rows, then writes them in order. A failure reports the rows written. */
export const importRows: Run = async (context) => {
  const { values, io } = context;
  const environment = environmentOf(context);
  const target = values.get(keyspace, "default");
  const isDryRun = values.get(dryRun, false);
  const isStream = values.get(stream, false);
  const report = new Report(context);
  const { progress } = report;
  const rewrite = rewriteOf(values, report);
  const replacements = new Replacements(environment, basePath(target), rewrite.prefix ?? "");
  const writer = new Writer(environment, basePath(target), replacements);
  const spool = new Spool(environment.temporary);
  let source: Source | undefined;
  await io.limitHeapGrowth?.();
  try {
    source = rewritten(await openSource(context, environment.clock, report), rewrite, report);
    source = { ...source, rows: report.omissions.checked(source, isStream && !isDryRun) };
    source = { ...source, rows: checkRepeats(source, environment, report) };
    if (!report.allows("merge"))
      source = { ...source, rows: withoutMerges(source, environment, basePath(target)) };
    if (isDryRun) {
      const checked = await check(environment, source, progress, (row) => replacements.add(batchRowOf(row)));
      return report.printDryRun(source, checked, await replacements.flush());
    }
    if (isStream) {
      progress.start("wrote");
      await writer.write(source.rows, progress);
    } else {
      const { live, expired } = await check(environment, source, progress, (row) => spoolRow(spool, row));
      writer.expired = expired;
      progress.start("wrote", live);
      await writer.write(spooledRows(spool), progress);
    }
  } catch (error) {
    if (error instanceof EncodingError)
      error.message += ", or name its encoding, as in --encoding windows-1252 or --encoding utf-16le";
    throw withProgress(error, writer.describe(source?.unit));
  } finally {
    progress.hide();
    for (const line of writer.structures.warnings(target)) report.log(line);
    await spool.clear();
  }
  return report.printImport(source, writer, replacements.result);
};
