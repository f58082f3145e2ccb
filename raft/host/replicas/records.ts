import { type GroupId, metaTags, type ReplicaId } from "#proto";
import type { Engine, Range } from "#storage";
import { tagRange } from "../io/ranges.ts";
import { type ReplicaRecord, readReplica, replicaRow } from "../log/rows.ts";

/** All replica records of a node. */
export const replicaRecords: Range = tagRange(metaTags.hostReplica);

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
