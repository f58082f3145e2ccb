/**
 * Deletes the versions of some keys ahead of their time. A read of the past takes the previous row of the
 * first later version, or else the live row, so it must find either the right row or none (R77). A key's
 * versions are therefore deleted newest first, and a key that exists keeps its newest, without the previous
 * row. A run of logged versions is deleted with the version that names it, or nothing would find it (R142).
 * @module
 */
import {
  dataKey,
  equalBytes,
  expiryOfRow,
  keyAfter,
  type Purge,
  type PurgeSlice,
  revisionOfRow,
} from "#proto";
import { invariant } from "#runtime";
import { keyText, readEach } from "#storage";
import { Budget } from "./budget.ts";
import { LogReader } from "./log-reader.ts";
import { type KeyRange, undoRange } from "./owned-rows.ts";
import { absentRow, keyOfSaved } from "./past-rows.ts";
import type { RowBatch } from "./ranges.ts";
import type { SavedVersion } from "./saved-version.ts";
import { walkLiveRows } from "./slice-keys.ts";
import { walkSelection } from "./slot-spans.ts";
import type { RowWriter } from "./state-rows.ts";
import type { StoredRow } from "./user-rows.ts";
import { VersionReader, type VersionSource } from "./version-reader.ts";
import { budgetOf, versionSlice } from "./version-sweep.ts";
import { versionRow } from "./versions.ts";

const slices = 4;
/** A loaded block of the log is also written again, so a slice takes at most 128 (R13). */
const blockCostBytes = 8 * 1024;

/** The budget of one command. With a log it is one slice, which would rarely use more of a page of rows. */
function versionsBudget({ log }: VersionSource): Budget {
  return budgetOf(log.isEmpty ? slices : 1);
}

/** The budget of one command within one key. A busy key's versions share blocks, so it has all the rows. */
function chainBudget({ log }: VersionSource): Budget {
  return log.isEmpty ? budgetOf(slices) : new Budget(slices * versionSlice.rows, versionSlice.bytes);
}

/** One command's access to the versions of a shard. */
interface Purging {
  readonly batch: RowBatch;
  readonly source: VersionSource;
  readonly reader: VersionReader;
}

/**
 * Purges a bounded number of rows (R13).
 * @param source - of a shard that holds the start of the span
 * @param live - what `readLiveRows` has found in the span
 * @param isBounded - the live rows that it reads count too (R115)
 * @returns the encoded key at which the span continues; undefined at its end
 */
export function purgeVersions(
  batch: RowBatch,
  source: VersionSource & KeyRange,
  purge: PurgeSlice,
  live: LiveRows,
  isBounded: boolean,
): Uint8Array | undefined {
  const budget = versionsBudget(source);
  const { span, untilMicros } = purge;
  const reader = new VersionReader(source, blockCostBytes);
  const purging = { batch, source, reader };
  const rest = walkSelection(source, purge, budget, {
    visit: (keys) =>
      untilMicros !== undefined && equalBytes(keys.start, span.start)
        ? purgeLongChain(purging, keys.start, untilMicros)
        : purgeKeys(purging, keys, live, budget, isBounded),
    ...reader.probe(),
  });
  reader.writeErasures(batch);
  return rest;
}

/**
 * Makes the latest versions of some keys keyed. The delete before a purge saves no version, and only the
 * deleted row names its key's last run (R142).
 * @returns the commit time of the oldest version that has moved, infinite if none has; and the bytes of the
 *   blocks that were rewritten
 */
export function unlogLatest(
  tx: RowWriter,
  source: VersionSource,
  stored: readonly StoredRow[],
): { readonly oldestMicros: number; readonly rewrittenBytes: number } {
  const reader = new LogReader(source.rows, source.log);
  let oldestMicros = Number.POSITIVE_INFINITY;
  readEach(stored, ({ key, row }) => {
    const record = reader.find(key, revisionOfRow(row));
    if (record === undefined) return;
    tx.put("meta", versionRow(source.keyspace, key, record.micros), record.value);
    reader.replace(record);
    oldestMicros = Math.min(oldestMicros, record.micros);
  });
  return { oldestMicros, rewrittenBytes: reader.write(tx) };
}

/** What a bounded number of the live rows of a purge show (R13). */
export interface LiveRows {
  /** The keys whose rows the expiry watermark hides. */
  readonly hiddenKeys: readonly Uint8Array[];
  /** The lowest revision of the other rows, which were written after their delete; infinite without any. */
  readonly firstRevision: number;
  /** The encoded key from which no row was read; undefined at the end of the span. */
  readonly rest: Uint8Array | undefined;
  /** False if a selected key before `rest` certainly has no live row. */
  mayExist(key: Uint8Array): boolean;
}

export function readLiveRows(batch: RowBatch, shard: KeyRange, purge: Purge, watermarkMs: number): LiveRows {
  const hiddenKeys: Uint8Array[] = [];
  const keys = new Set<string>();
  let firstRevision = Number.POSITIVE_INFINITY;
  const rest = walkLiveRows(batch, shard, purge, budgetOf(1), 0, (key, row) => {
    keys.add(keyText(key));
    if (expiryOfRow(row) <= watermarkMs) hiddenKeys.push(key);
    else firstRevision = Math.min(firstRevision, revisionOfRow(row));
  });
  return { hiddenKeys, firstRevision, rest, mayExist: (key) => keys.has(keyText(key)) };
}

/**
 * Makes the keys absent in the open snapshots, by a bounded number of their undo rows (R120).
 * @returns the encoded key at which the span continues; undefined at its end
 */
export function purgeUndoRows(batch: RowBatch, shard: KeyRange, purge: Purge): Uint8Array | undefined {
  const budget = budgetOf(slices);
  return walkSelection(shard, purge, budget, {
    visit: (keys) => {
      const last = budget.walk(batch, undoRange(keys), (row) => batch.put("meta", row, absentRow));
      return last && keyOfSaved(last);
    },
    scan: (keys, options) => batch.scan(undoRange(keys), options),
    keyOf: keyOfSaved,
  });
}

/** @returns the key at which to continue, if the budget ends first */
function purgeKeys(
  purging: Purging,
  keys: KeyRange,
  live: LiveRows,
  budget: Budget,
  isBounded: boolean,
): Uint8Array | undefined {
  const { batch, source, reader } = purging;
  let hasPurged = false;
  const rest = reader.walkKeys(keys, budget, (key, versions) => {
    // Nearly all purged keys are deleted, and in a large range the lookup of each would read the disk.
    const row = live.mayExist(key) ? batch.get("data", dataKey(source.keyspace, key)) : undefined;
    purgeNewest(batch, versions.reverse(), row !== undefined);
    if (isBounded) budget.spendBytes(row?.length ?? 0);
    hasPurged = true;
  });
  return rest === undefined || hasPurged ? rest : purgeLongChain(purging, rest);
}

/**
 * Purges a key whose versions may not fit into one command.
 * @param untilMicros - the first later version counts as the newest, because it holds the last earlier row
 * @returns the key at which to continue
 */
function purgeLongChain(
  { batch, source, reader }: Purging,
  key: Uint8Array,
  untilMicros?: number,
): Uint8Array {
  const next = untilMicros === undefined ? undefined : reader.next(key, untilMicros);
  const chain = { key, newestMicros: next?.micros ?? Number.POSITIVE_INFINITY, isNewestFirst: true };
  const { versions, isCut } = reader.ofChain(chain, chainBudget(source));
  const kind = next?.decode().kind;
  const exists =
    kind === undefined
      ? batch.get("data", dataKey(source.keyspace, key)) !== undefined
      : kind === "put" || kind === "touch";
  purgeNewest(batch, versions, exists);
  return isCut ? key : keyAfter(key);
}

/**
 * @param versions - the newest versions of one key, newest first
 * @param exists - whether the key has a row after them
 */
function purgeNewest(batch: RowBatch, versions: readonly SavedVersion[], exists: boolean): void {
  const [newest] = versions;
  const oldest = versions.at(-1);
  if (newest === undefined || oldest === undefined) return;
  invariant(
    equalBytes(newest.key, oldest.key) && newest.micros >= oldest.micros,
    "the versions of one key are purged newest first (R77)",
  );
  for (const saved of versions) {
    if (saved === newest && exists) saved.erasePrevious(batch);
    else saved.erase(batch);
  }
}
