/**
 * What a user must know of an archive before relying on one of its states (R94).
 * @module
 */
import { archiveAheadText, isArchiveAhead } from "#proto";
import { formatTime } from "#proto/times";
import { liveSpans } from "./index-changes.ts";
import type { Archive, Plan } from "./reader.ts";

const keyspacesNamedMax = 8;

export function partialText(location: string, keyspace: string): string {
  return `${location} is a partial archive: it holds only keyspace ${keyspace}`;
}

/** @param names - the keyspaces that keep the archive from a later state of all keyspaces */
export function behindText(names: readonly string[]): string {
  const more = names.length > keyspacesNamedMax ? " and others" : "";
  const listed = `${names.slice(0, keyspacesNamedMax).join(", ")}${more}`;
  const what = names.length === 1 ? `keyspace ${listed} is` : `keyspaces ${listed} are`;
  return `${what} behind; the others are still archived, and restore --keyspace has their later writes`;
}

/** @returns nothing unless the archive's times are in the future of the wall clock (R114) */
export function aheadWarning({ store, endMicros }: Archive, wallMicros: number): string | undefined {
  return isArchiveAhead(endMicros, wallMicros)
    ? `${store.location}: ${archiveAheadText(endMicros)}`
    : undefined;
}

/** @param at - the time that was requested for the plan */
export function warningsOf(archive: Archive, plan: Plan, at: number | "latest"): readonly string[] {
  const { store } = archive;
  const { keyspace } = archive.marker;
  const isPartial = keyspace !== undefined && plan.only === undefined;
  const partial = isPartial ? [partialText(store.location, keyspace)] : [];
  const endMicros = plan.only === undefined ? archive.endMicros : (archive.tail?.head.untilMicros ?? 0);
  if (at !== "latest" || plan.timeMicros >= endMicros) return partial;
  return [...partial, earlierText(archive, plan, endMicros)];
}

/** The keyspaces of a plan that can be restored alone to a later time than the plan's. */
export function laterKeyspaces(archive: Archive, { timeMicros, only }: Plan): readonly string[] {
  if (only !== undefined) return [];
  return liveSpans(archive.index)
    .map(({ keyspace }) => keyspace.name)
    .filter((name) => (archive.restorableRanges(name).at(-1)?.toMicros ?? 0) > timeMicros);
}

function earlierText(archive: Archive, plan: Plan, endMicros: number): string {
  const { timeMicros, only } = plan;
  const what = `${archive.store.location} ends at ${formatTime(endMicros)}, but the latest state of ${only === undefined ? "all its keyspaces" : `keyspace ${only}`} is that of ${formatTime(timeMicros)}`;
  const gap = archive.gaps().findLast(({ toMicros }) => toMicros > timeMicros);
  const why = gap === undefined ? "" : ` (${gap.reason})`;
  const later = laterKeyspaces(archive, plan);
  if (later.length === 0) return `${what}${why}`;
  const more = later.length > keyspacesNamedMax ? ", and those that kvorum backup verify lists" : "";
  const names = later.slice(0, keyspacesNamedMax).join(", ");
  // A restored key has a new revision, so a restore without `--overwrite` would keep it.
  const command = "restore --keyspace NAME --overwrite";
  return `${what}${why}\n  ${command} restores the later writes of these: ${names}${more}`;
}
