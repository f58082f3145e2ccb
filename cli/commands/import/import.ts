import { Spool } from "#backup";
import { basePath } from "../../api/keys.ts";
import { dryRun, keyspace, stream } from "../../args/flags.ts";
import type { Run } from "../../command.ts";
import { environmentOf, withProgress } from "../backup/environment.ts";
import { check, checkTarget, spooledRows } from "./check.ts";
import { openSource } from "./open-source.ts";
import { Report } from "./report.ts";
import type { Source } from "./source.ts";
import { Writer } from "./writer.ts";

/** `kvorum import`: validates all rows, then writes them in order. A failure reports the rows written. */
export const importRows: Run = async (context) => {
  const { values, io } = context;
  const environment = environmentOf(context);
  const target = values.get(keyspace, "default");
  const report = new Report(context);
  const { progress } = report;
  const writer = new Writer(environment, basePath(target));
  const spool = new Spool(environment.temporary);
  let source: Source | undefined;
  await io.limitHeapGrowth?.();
  try {
    source = await openSource(context, environment.clock, report);
    if (values.get(dryRun, false)) {
      const checked = await check(environment, source, progress);
      await checkTarget(environment, basePath(target), checked);
      return report.printDryRun(source, checked);
    }
    if (values.get(stream, false)) {
      progress.start("wrote");
      await writer.write(source.rows, progress);
    } else {
      const { live } = await check(environment, source, progress, spool);
      progress.start("wrote", live);
      await writer.write(spooledRows(spool), progress);
    }
  } catch (error) {
    throw withProgress(error, writer.describe(source?.unit));
  } finally {
    progress.hide();
    for (const line of writer.structures.warnings(target)) report.log(line);
    await spool.clear();
  }
  return report.printImport(source, writer);
};
