/**
 * The records of archives. No decision of placement depends on them (R94).
 * @module
 */
import { archiveLimits, shortArchiveId } from "#proto";
import type { CommandOf } from "../commands.ts";
import type { NewEvent } from "../events.ts";
import type { ArchiveRow } from "../records.ts";
import type { Tables } from "../tables.ts";
import { type Applied, done, rejected } from "./result.ts";

export function changeArchive(
  tables: Tables,
  command: CommandOf<"archive.base" | "archive.forget">,
  atMicros: number,
): Applied {
  const row = tables.state.archives.get(command.archive);
  if (row === undefined) return rejected(`archive ${command.archive} not found`);
  if (command.name === "archive.base") {
    tables.putArchive({ ...row, baseRequestMicros: atMicros });
    return done(0, eventOf(row, atMicros, "archive_base_requested", "is to get a new base"));
  }
  tables.deleteArchive(row);
  return done(0, eventOf(row, atMicros, "archive_forgotten", "was forgotten"));
}

/** @returns as its value the request for a base that is still open, or 0 */
export function recordReport(
  tables: Tables,
  command: CommandOf<"archive.report">,
  atMicros: number,
): Applied {
  const { report, baseServedMicros } = command;
  const { archives } = tables.state;
  const before = archives.get(shortArchiveId(report.archive));
  if (before !== undefined && before.report.archive !== report.archive)
    return rejected(`another archive is recorded as ${shortArchiveId(report.archive)}`);
  if (before === undefined && archives.size >= archiveLimits.archivesMax)
    return rejected(
      `${archives.size} archives are recorded, the limit: remove one with kvorum archives forget`,
    );
  const id = before?.id ?? Math.max(0, ...[...archives.values()].map((row) => row.id)) + 1;
  const requested = before?.baseRequestMicros;
  const request =
    requested === undefined || requested === baseServedMicros ? {} : { baseRequestMicros: requested };
  const row: ArchiveRow = { id, reportedMicros: atMicros, report, ...request };
  tables.putArchive(row);
  const events: NewEvent[] = [];
  if (before === undefined)
    events.push(eventOf(row, atMicros, "archive_added", "is reported by an archiver"));
  if (report.loss !== undefined && report.loss.time !== before?.report.loss?.time)
    events.push(eventOf(row, atMicros, "archive_damaged", `has lost an object: ${report.loss.detail}`));
  return done(row.baseRequestMicros ?? 0, ...events);
}

function eventOf({ report }: ArchiveRow, atMicros: number, kind: string, what: string): NewEvent {
  return {
    atMicros,
    kind,
    reason: `archive ${shortArchiveId(report.archive)} at ${report.location} ${what}`,
  };
}
