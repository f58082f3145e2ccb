/**
 * What archivers, replayers and the cluster agree on about the health of archives (R94).
 * @module
 */
import { formatTimeToMs } from "./times.ts";

/** How often an archiver reports. Each report is one entry in placement's log. */
export const archiveReportEveryMs = 10_000;

export const archiveLimits = {
  archivesMax: 16,
  /** A report lists only the latest gaps. */
  gapsMax: 8,
  /** Of each text in a report, in characters. */
  textLengthMax: 400,
  /** After this long without a report, the archiver is silent. */
  silentMs: 60_000,
  lagMsMax: 120_000,
  checkAgeMsMax: 900_000,
  /** An archive that ends further in the future is reported as ahead. */
  aheadMsMax: 60_000,
} as const;

/** Whether the latest time of an archive is in the future of a wall clock (R114). */
export function isArchiveAhead(endMicros: number, wallMicros: number): boolean {
  return endMicros - wallMicros > archiveLimits.aheadMsMax * 1_000;
}

/** Says what the times of an archive that is ahead affect. */
export function archiveAheadText(endMicros: number): string {
  const what = `its commit times are ahead of the clock, at ${formatTimeToMs(endMicros)}`;
  const effect =
    "a restore to an earlier time lacks the writes since they jumped, which are also pruned late";
  return `${what}: ${effect}; a restore of the latest state is not affected`;
}

/**
 * The id under which the cluster lists an archive. A report must have the whole id, which only a reader of
 * the archive knows, so no other token can report in its name.
 */
export function shortArchiveId(id: string): string {
  return id.slice(0, 12);
}

/** Makes a text fit a report: one line, without control characters, and within the limit. */
export function reportText(text: string): string {
  const line = text.replace(/\s*\p{Cc}[\s\p{Cc}]*/gu, " ");
  const { textLengthMax } = archiveLimits;
  const characters = [...line];
  return characters.length <= textLengthMax ? line : `${characters.slice(0, textLengthMax - 1).join("")}…`;
}
