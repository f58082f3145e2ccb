import { type GroupId, groupOfRow, metaTags, noBytes, type ReplicaId } from "#proto";
import type { Engine } from "#storage";
import { tagRange } from "../io/ranges.ts";
import { type ReplicaRecord, readReplica, replicaRow } from "../log/rows.ts";

/** All replica records of a node, ordered by group. */
export function replicaRecords(engine: Engine): ReadonlyMap<GroupId, ReplicaRecord> {
  return rowsByGroup(engine, metaTags.hostReplica, readReplica);
}

/** Reads all rows of a tag of which a group has at most one. */
export function rowsByGroup<T>(
  engine: Engine,
  tag: number,
  read: (value: Uint8Array) => T,
): ReadonlyMap<GroupId, T> {
  const { rows } = engine.scan(tagRange(tag), { limit: Number.MAX_SAFE_INTEGER });
  const found = new Map<GroupId, T>();
  for (let i = 0; i + 1 < rows.length; i += 2)
    found.set(groupOfRow(rows[i] ?? noBytes), read(rows[i + 1] ?? noBytes));
  return found;
}

/** Returns the record that prevents creating `replica`: one with the same or a higher replica id (R5). */
export function blockingRecord(
  engine: Engine,
  group: GroupId,
  replica: ReplicaId,
): ReplicaRecord | undefined {
  const stored = engine.get("meta", replicaRow(group));
  const record = stored === undefined ? undefined : readReplica(stored);
  return record !== undefined && record.replica >= replica ? record : undefined;
}
