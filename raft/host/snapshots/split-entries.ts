import type { GroupId, ReplicaId } from "#proto";
import type { Message } from "#raft/core";
import type { Engine, OverlayBatch } from "#storage";
import type { Group } from "../group/group.ts";
import { subtract } from "../io/ranges.ts";
import { type EntryId, readSplits, splitsRow, splitsValue } from "../log/rows.ts";
import type { SnapshotEnd } from "./wire.ts";

/**
 * A replica applies the committed splits in its log before a snapshot replaces that log (R93). It may be one
 * of the quorum that holds the children's rows, and the parent's snapshot would delete them. A follower does
 * not know which of its last entries are committed, so every snapshot lists the entries of its group's
 * splits.
 * @module
 */

/** A group lists its latest splits only. The children of earlier ones have had time to reach a quorum. */
const splitsKeptMax = 16;

/** The entries of the group's latest splits, oldest first. */
export function splitsOf(rows: Pick<Engine, "get">, group: GroupId): readonly EntryId[] {
  const stored = rows.get("meta", splitsRow(group));
  return stored === undefined ? [] : readSplits(stored);
}

/** Records a split in the batch that applies it. */
export function recordSplit(tx: OverlayBatch, group: GroupId, { index, term }: EntryId): void {
  const splits = [...splitsOf(tx, group), { index, term }];
  tx.put("meta", splitsRow(group), splitsValue(splits.slice(-splitsKeptMax)));
}

/** Returns the last committed entry that the replica must apply before it installs the snapshot, if any. */
export function entryToApplyFirst(group: Group, end: SnapshotEnd): EntryId | undefined {
  const candidates = end.splits ?? unlistedSplits(group, end);
  return candidates.findLast(({ index, term }) => index > group.applied && group.log.term(index) === term);
}

/**
 * The sender has no record of a split that it has applied below cluster version 7. If its snapshot gives up
 * rows, any entry may be one. This returns those that are known to be committed, which include every earlier
 * entry of the snapshot's term: one leader has written them all.
 */
function unlistedSplits(group: Group, { meta, ranges }: SnapshotEnd): readonly EntryId[] {
  const keepsRows = group.machine.snapshotRanges().every((range) => subtract(range, ranges).length === 0);
  if (keepsRows) return [];
  const committed = { index: group.commit, term: group.log.term(group.commit) ?? 0 };
  return [committed, { index: Math.min(group.lastIndex, meta.index), term: meta.term }];
}

/** An empty append that commits `entry` on a follower that has it. Any other follower rejects it. */
export function commitNotice(from: ReplicaId, to: ReplicaId, term: number, entry: EntryId): Message {
  const { index } = entry;
  return { kind: "append", from, to, term, index, logTerm: entry.term, entries: [], commit: index };
}
