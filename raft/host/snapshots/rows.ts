import { type GroupId, groupRow, metaTags } from "#proto";
import type { Engine, Range } from "#storage";
import { decodeMarker } from "./wire.ts";

/**
 * The `meta` rows of an incoming snapshot: one row per staged chunk, and the install marker, which commits
 * the replica to replacing its state with those chunks (R4).
 * @module
 */

export const installMarkerRow = (group: GroupId): Uint8Array => groupRow(metaTags.hostInstalling, group);

export function stagingRow(group: GroupId, sequence: number): Uint8Array {
  const row = Buffer.allocUnsafe(13);
  row.set(groupRow(metaTags.hostStaging, group), 0);
  row.writeUInt32BE(sequence, 9);
  return row;
}

export function stagingRange(group: GroupId): Range {
  return { family: "meta", start: stagingRow(group, 0), end: stagingRow(group, 0xffffffff) };
}

/** The ranges that a running install replaces; empty if none is running. */
export function installedRanges(engine: Engine, group: GroupId): readonly Range[] {
  const marker = engine.get("meta", installMarkerRow(group));
  return marker === undefined ? [] : decodeMarker(marker).ranges;
}
