/**
 * Deletes the versions of some keys ahead of their time. A read of the past takes the previous row of the
 * first later version, or else the live row, so it must find either the right row or none (R77). A key's
 * versions are therefore deleted newest first, and a key that exists keeps its newest, without the previous
 * row.
 * @module
 */
import { compareBytes, dataKey, expiryOfRow, keyAfter, type Purge, revisionOfRow } from "#proto";
import { invariant } from "#runtime";
import type { Budget } from "./budget.ts";
import { type KeyRange, undoRange, versionsRange } from "./owned-rows.ts";
import { absentRow, isSameKey, keyOfSaved } from "./past-rows.ts";
import type { RowBatch } from "./ranges.ts";
import { walkLiveRows } from "./slice-keys.ts";
import { walkSelection } from "./slot-spans.ts";
import { budgetOf } from "./version-sweep.ts";
import { withoutPrevious } from "./versions.ts";

const slices = 4;

type Row = readonly [row: Uint8Array, value: Uint8Array];

/**
 * Purges a bounded number of rows (R13).
 * @param shard - holds the start of the span
 * @param isBounded - the live rows that it reads count too (R115)
 * @returns the encoded key at which the span continues; undefined at its end
 */
export function purgeVersions(
  batch: RowBatch,
  shard: KeyRange,
  purge: Purge,
  isBounded: boolean,
): Uint8Array | undefined {
  const budget = budgetOf(slices);
  return walkSelection(shard, purge, budget, {
    visit: (keys) => purgeKeys(batch, keys, budget, isBounded),
    scan: (keys, options) => batch.scan(versionsRange(keys), options),
    keyOf: keyOfSaved,
  });
}

/** What a bounded number of the live rows of a purge show (R13). */
export interface LiveRows {
  /** The keys whose rows the expiry watermark hides. */
  readonly hiddenKeys: readonly Uint8Array[];
  /** The lowest revision of the other rows, which were written after their delete; infinite without any. */
  readonly firstRevision: number;
  /** The encoded key from which no row was read; undefined at the end of the span. */
  readonly rest: Uint8Array | undefined;
}

export function readLiveRows(batch: RowBatch, shard: KeyRange, purge: Purge, watermarkMs: number): LiveRows {
  const hiddenKeys: Uint8Array[] = [];
  let firstRevision = Number.POSITIVE_INFINITY;
  const rest = walkLiveRows(batch, shard, purge, budgetOf(1), 0, (key, row) => {
    if (expiryOfRow(row) <= watermarkMs) hiddenKeys.push(key);
    else firstRevision = Math.min(firstRevision, revisionOfRow(row));
  });
  return { hiddenKeys, firstRevision, rest };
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
  batch: RowBatch,
  keys: KeyRange,
  budget: Budget,
  isBounded: boolean,
): Uint8Array | undefined {
  const purgeChain = (rows: Row[]): void => {
    const liveBytes = purgeNewest(batch, keys.keyspace, rows.reverse());
    if (isBounded) budget.spendBytes(liveBytes);
  };
  let chain: Row[] = [];
  let hasPurged = false;
  const last = budget.walk(batch, versionsRange(keys), (row, value) => {
    const [first] = chain[0] ?? [];
    if (first !== undefined && !isSameKey(first, row)) {
      purgeChain(chain);
      chain = [];
      hasPurged = true;
    }
    chain.push([row, value]);
  });
  if (last !== undefined) return hasPurged ? keyOfSaved(last) : purgeLongChain(batch, keys, keyOfSaved(last));
  purgeChain(chain);
  return undefined;
}

/**
 * Purges a key whose versions may not fit into one command.
 * @returns the key at which to continue
 */
function purgeLongChain(batch: RowBatch, keys: KeyRange, key: Uint8Array): Uint8Array {
  const rows: Row[] = [];
  const range = versionsRange({ ...keys, start: key, end: keyAfter(key) });
  const last = budgetOf(slices).walk(batch, range, (row, value) => rows.push([row, value]), true);
  purgeNewest(batch, keys.keyspace, rows);
  return last === undefined ? keyAfter(key) : key;
}

/**
 * @param rows - the newest versions of one key, newest first
 * @returns the size of the key's live row
 */
function purgeNewest(batch: RowBatch, keyspace: number, rows: readonly Row[]): number {
  const [newest] = rows[0] ?? [];
  const [oldest] = rows.at(-1) ?? [];
  if (newest === undefined || oldest === undefined) return 0;
  invariant(
    isSameKey(newest, oldest) && compareBytes(newest, oldest) >= 0,
    "the versions of one key are purged newest first (R77)",
  );
  const live = batch.get("data", dataKey(keyspace, keyOfSaved(newest)));
  for (const [i, [row, value]] of rows.entries()) {
    if (i === 0 && live !== undefined) batch.put("meta", row, withoutPrevious(value));
    else batch.delete("meta", row);
  }
  return live?.length ?? 0;
}
