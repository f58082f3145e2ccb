import { compareBytes, inRange, noAttribution, type Purge, type PurgeCommand } from "#proto";
import { invariant } from "#runtime";
import type { NeededRows } from "../store/needed-rows.ts";
import type { RowBatch } from "../store/ranges.ts";
import { type LiveRows, purgeUndoRows, purgeVersions, readLiveRows } from "../store/version-purge.ts";
import type { VersionSource } from "../store/version-reader.ts";
import type { ApplyContext, PurgeApplied } from "./command.ts";
import { isLocked } from "./expiry.ts";
import { needChange, needPurgeDeletes } from "./prefetch.ts";
import type { ShardState } from "./shard-state.ts";
import { TxnEvaluator } from "./txn.ts";

const unread: LiveRows = {
  hiddenKeys: [],
  firstRevision: Number.POSITIVE_INFINITY,
  rest: undefined,
  mayExist: () => true,
};

/** Purges one slice. It is void if a split or a freeze has preceded it in the log. */
export function applyPurge(shard: ShardState, purge: PurgeCommand, at: ApplyContext): PurgeApplied {
  const range = shard.currentDescriptor;
  if (shard.frozen !== undefined || !inRange(purge.span.start, range.start, range.end))
    return { clockMicros: shard.clockMicros, purged: undefined };
  const live = liveRowsOf(shard, purge, at.tx);
  if (shard.watermarkMs > 0) {
    // A range delete leaves expired rows to expiry (R26), which would save their values later (R77).
    const free = live.hiddenKeys.filter((key) => !isLocked(shard, key));
    const origin = { ...noAttribution, isPurge: purge.erasesCopies };
    new TxnEvaluator(shard, range.keyspace, at.tx, at.stampMicros, origin).deleteHidden(free);
  }
  shard.versions.noteRemoval();
  const rest = purgeSavedRows(shard, purge, live, at.tx, shard.versions.sourceOf(at.tx, range.keyspace));
  if (purge.erasesCopies === true) {
    const beforeRevision = Math.min(shard.clockMicros, live.firstRevision);
    shard.changeLog.recordPurge({ ...endingAt(purge, rest), beforeRevision }, shard.clockMicros, at.tx);
  }
  if (purge.erasesResults === true) shard.idempotency.purgedKeys.add(purge, shard.clockMicros);
  return { clockMicros: shard.clockMicros, purged: { rest } };
}

export function prefetchPurge(shard: ShardState, purge: PurgeCommand, rows: NeededRows): void {
  if (!shard.holds(shard.currentDescriptor.keyspace, purge.span.start)) return;
  const live = liveRowsOf(shard, purge, rows);
  for (const key of live.hiddenKeys) needChange(shard, key, rows);
  needPurgeDeletes(shard, live.hiddenKeys, rows);
  const { keyspace } = shard.currentDescriptor;
  purgeSavedRows(shard, purge, live, rows, { rows: rows.stored, keyspace, log: shard.versions.log.copy() });
}

function liveRowsOf(shard: ShardState, purge: PurgeCommand, batch: RowBatch): LiveRows {
  const isNeeded = shard.watermarkMs > 0 || purge.erasesCopies === true;
  return isNeeded ? readLiveRows(batch, shard.currentDescriptor, purge, shard.watermarkMs) : unread;
}

/**
 * Each kind of row is purged only as far as the kinds before it, so that one key tells where all continue.
 * @returns that encoded key; undefined at the end of the span
 */
function purgeSavedRows(
  shard: ShardState,
  purge: PurgeCommand,
  live: LiveRows,
  batch: RowBatch,
  source: VersionSource,
): Uint8Array | undefined {
  const range = shard.currentDescriptor;
  let { rest } = live;
  if (purge.erasesCopies === true && shard.cuts.count > 0)
    rest = purgeUndoRows(batch, range, endingAt(purge, rest)) ?? rest;
  const slice = { ...endingAt(purge, rest), untilMicros: purge.untilMicros };
  return purgeVersions(batch, { ...range, ...source }, slice, live, shard.budget.isBounded) ?? rest;
}

function endingAt({ span, inSlots }: Purge, end = span.end): Purge {
  invariant(
    span.end.length === 0 || compareBytes(end, span.end) <= 0,
    "a slice of a purge ends within its span (R120)",
  );
  return { span: { start: span.start, end }, inSlots };
}
