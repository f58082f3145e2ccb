/**
 * Judges an archive's health, which the command line and the dashboard repeat (R94).
 * @module
 */
import {
  type ApiType,
  archiveAheadText,
  archiveLimits,
  formatTimeToMs,
  isArchiveAhead,
  shortArchiveId,
} from "#proto";
import type { Model } from "../../model/model.ts";
import type { ArchiveReport, ArchiveRow } from "../../state/records.ts";

type Archive = ApiType<"Archive">;
type Health = Pick<Archive, "state" | "problem">;

/** A loss remains a problem for this long after a new base, because its cause may persist. */
const lossShownMicros = 86_400_000_000;

export function archiveViews({ state, wallMicros }: Pick<Model, "state" | "wallMicros">): readonly Archive[] {
  return [...state.archives.values()].sort((a, b) => a.id - b.id).map((row) => archiveView(row, wallMicros));
}

function archiveView(row: ArchiveRow, nowMicros: number): Archive {
  const { report, baseRequestMicros } = row;
  const { location, keyspace, by, restorable, gaps, checkAgeMs, loss } = report;
  // A time in the future is from before a step back of the clock, and must not count as recent.
  const contactAgeMs = Math.round(Math.abs(nowMicros - row.reportedMicros) / 1_000);
  return {
    id: shortArchiveId(report.archive),
    location,
    ...(keyspace === undefined ? {} : { keyspace }),
    by,
    ...(absenceOf(row, contactAgeMs) ?? healthOf(report, nowMicros)),
    ...(restorable === undefined ? {} : { restorable }),
    gaps,
    gap_count: report.gapCount,
    gap_ms: report.gapMs,
    lag_ms: report.lagMs,
    contact_age_ms: contactAgeMs,
    ...(checkAgeMs === undefined ? {} : { check_age_ms: checkAgeMs + contactAgeMs }),
    ...(loss === undefined ? {} : { loss }),
    ...(baseRequestMicros === undefined ? {} : { base_request: baseRequestMicros }),
  };
}

function absenceOf({ report, reportedMicros }: ArchiveRow, contactAgeMs: number): Health | undefined {
  const advice = `start it, or retire the archive with kvorum archives forget ${shortArchiveId(report.archive)}`;
  const time = formatTimeToMs(reportedMicros);
  if (report.isStopped) return { state: "stopped", problem: `its archiver stopped at ${time}: ${advice}` };
  if (contactAgeMs <= archiveLimits.silentMs) return undefined;
  return { state: "silent", problem: `its archiver has been silent since ${time}: ${advice}` };
}

function healthOf(report: ArchiveReport, nowMicros: number): Health {
  const { restorable, lagMs, checkAgeMs, loss, error } = report;
  const failing = (state: Health["state"], what: string): Health => ({
    state,
    problem: error === undefined ? what : `${what}; ${error}`,
  });
  if (report.isDamaged)
    return failing("damaged", `the latest state is lost until a new base is complete: ${loss?.detail}`);
  if (restorable === undefined) return failing("starting", "no time is restorable yet");
  if (lagMs > archiveLimits.lagMsMax)
    return failing("lagging", `the writes of the last ${Math.round(lagMs / 1_000)} s cannot be restored`);
  if (checkAgeMs === undefined) return failing("unchecked", "its first check is not complete");
  if (checkAgeMs > archiveLimits.checkAgeMsMax)
    return failing("unchecked", `its last check was ${Math.round(checkAgeMs / 60_000)} min ago`);
  if (isArchiveAhead(restorable.to, nowMicros)) {
    const lost = loss === undefined ? "" : `; it has lost an object: ${loss.detail}`;
    return failing("ok", `${archiveAheadText(restorable.to)}${lost}`);
  }
  if (loss !== undefined && nowMicros - loss.time < lossShownMicros)
    return failing("ok", `it lost an object at about ${formatTimeToMs(loss.time)}: ${loss.detail}`);
  return error === undefined ? { state: "ok" } : { state: "ok", problem: error };
}
