/** What a user must know of an archive before relying on one of its states (R94). @module */
import { formatTime } from "#proto/times";
import { liveSpans } from "./index-changes.ts";
import type { Archive, Plan } from "./reader.ts";

const keyspacesNamedMax = 8;

export function partialText(location: string, keyspace: string): string {
  return `${location} is a partial archive: it holds only keyspace ${keyspace}`;
}

/** @param at - the time that was requested for the plan */
export function warningsOf(archive: Archive, plan: Plan, at: number | "latest"): readonly string[] {
  const { store } = archive;
  const { keyspace } = archive.marker;
  const isPartial = keyspace !== undefined && plan.only === undefined;
  const partial = isPartial ? [partialText(store.location, keyspace)] : [];
  const endMicros = archive.tail?.head.untilMicros ?? 0;
  if (at !== "latest" || plan.timeMicros >= endMicros) return partial;
  return [...partial, earlierText(archive, plan, endMicros)];
}

function earlierText(archive: Archive, { timeMicros, only }: Plan, endMicros: number): string {
  const what = `${archive.store.location} ends at ${formatTime(endMicros)}, but the latest state of ${only === undefined ? "all its keyspaces" : `keyspace ${only}`} is that of ${formatTime(timeMicros)}`;
  const gap = archive.gaps().findLast(({ toMicros }) => toMicros > timeMicros);
  const why = gap === undefined ? "" : ` (${gap.reason})`;
  const later = liveSpans(archive.index)
    .map(({ keyspace }) => keyspace.name)
    .filter(
      (name) => only === undefined && (archive.restorableRanges(name).at(-1)?.toMicros ?? 0) > timeMicros,
    );
  if (later.length === 0) return `${what}${why}`;
  const more = later.length > keyspacesNamedMax ? ", and those that kvorum backup verify lists" : "";
  const names = later.slice(0, keyspacesNamedMax).join(", ");
  return `${what}${why}\n  restore --keyspace NAME restores the later writes of these: ${names}${more}`;
}
