/**
 * Finds the losses that the listings of a running archiver cannot show (R94): a marker or index that was
 * deleted while no archiver checked it, and a segment whose number another archiver has taken.
 * @module
 */
import { emptyIndex } from "../archive/archive-index.ts";
import { bridgeLostIndex, type Loss } from "../archive/losses.ts";
import { archiveIdOf } from "../archive/lost-marker.ts";
import { asDamage, encodeMarker, formatVersion, markerName, segmentName } from "../archive/objects.ts";
import type { Archive } from "../archive/reader.ts";
import { readSegment, segmentNumbers, type Tail } from "../archive/segments.ts";
import type { Store } from "../base/store.ts";

/**
 * An archiver goes on appending for a moment after its whole archive was deleted. If it stops then, it leaves
 * segments without a marker. With a base beside them the archive may be repairable, so nothing is changed.
 */
export async function restoreMarker(store: Store, keyspace: string | undefined): Promise<void> {
  if (await hasBases(store)) return;
  const id = await archiveIdOf(store);
  if (id !== undefined)
    await store.create(markerName, encodeMarker({ archive: formatVersion, id, keyspace }));
}

/**
 * The end from which to continue if the last segment is intact, but its index is missing. The caller must
 * record the loss, which stores the index of that end.
 * @returns undefined after any other damage, or if only the lost index could have named the stored bases
 */
export async function tailAfterLostIndex(archive: Archive): Promise<{ tail: Tail; loss: Loss } | undefined> {
  const { store, id, tail: known } = archive;
  const last = await lastSegment(store);
  if (last === undefined) return undefined;
  const segment = await readSegment(store, id, last).catch(asDamage);
  if (segment instanceof Error) return undefined;
  const { head, sha256 } = segment;
  const missing = segmentName(head.index);
  if ((await store.read(missing)) !== undefined) return undefined;
  if (known === undefined && (await hasBases(store))) return undefined;
  const reachedMicros = known?.head.untilMicros ?? 0;
  const index =
    known === undefined
      ? { ...emptyIndex, firstSegment: last + 1 }
      : bridgeLostIndex(known.index, reachedMicros, head.untilMicros);
  const first = (known?.head.segment ?? 0) + 1;
  const loss = { kind: "segment", segment: first, reachedMicros, detail: `${missing} is missing` } as const;
  // All spans have ended before their backlogs.
  return { tail: { head: { ...head, backlogs: undefined }, sha256, index }, loss };
}

/**
 * An archiver that was paused can create a segment under the number of one that is lost. The listings are
 * then complete, but the next segment continues the lost one. Only that archiver knows where to look.
 * @param own - the last segment of an archiver that has found another one ahead of it
 */
export async function findReplacedSegment(
  archive: Archive,
  own: Tail | undefined,
): Promise<Loss | undefined> {
  const { store, id, tail } = archive;
  if (own === undefined) return undefined;
  const { segment, afterMicros } = own.head;
  // Pruning frees numbers too, and nothing needs those.
  if (segment < (tail?.index.firstSegment ?? 0)) return undefined;
  const next = await readSegment(store, id, segment + 1).catch(asDamage);
  if (next instanceof Error || next.head.previous === own.sha256) return undefined;
  const detail = `the original ${segmentName(segment)} is missing, and another segment has its number`;
  return { kind: "segment", segment, reachedMicros: afterMicros, detail };
}

async function lastSegment(store: Store): Promise<number | undefined> {
  for await (const number of segmentNumbers(store, "descending")) return number;
  return undefined;
}

async function hasBases(store: Store): Promise<boolean> {
  return (await store.list("bases")).length > 0;
}
