/**
 * Deletes the versions of some keys ahead of their time. A read of the past takes the previous row of the
 * first later version, or else the live row, so it must find either the right row or none (R77). A key's
 * versions are therefore deleted newest first, and a key that exists keeps its newest, without the previous
 * row.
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
import { keyText } from "#storage";
import type { Budget } from "./budget.ts";
import { type KeyRange, undoRange } from "./owned-rows.ts";
import { absentRow, keyOfSaved } from "./past-rows.ts";
import type { RowBatch } from "./ranges.ts";
import { walkLiveRows } from "./slice-keys.ts";
import { walkSelection } from "./slot-spans.ts";
import { type SavedVersion, VersionReader } from "./version-reader.ts";
import { budgetOf } from "./version-sweep.ts";

const slices = 4;

/**
 * Purges a bounded number of rows (R13).
 * @param shard - holds the start of the span
 * @param live - what `readLiveRows` has found in the span
 * @param isBounded - the live rows that it reads count too (R115)
 * @returns the encoded key at which the span continues; undefined at its end
 */
export function purgeVersions(
  batch: RowBatch,
  shard: KeyRange,
  purge: PurgeSlice,
  live: LiveRows,
  isBounded: boolean,
): Uint8Array | undefined {
  const budget = budgetOf(slices);
  const { span, untilMicros } = purge;
  return walkSelection(shard, purge, budget, {
    visit: (keys) =>
      untilMicros !== undefined && equalBytes(keys.start, span.start)
        ? purgeLongChain(batch, keys.keyspace, keys.start, untilMicros)
        : purgeKeys(batch, keys, live, budget, isBounded),
    ...new VersionReader(batch, shard.keyspace).probe,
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
  batch: RowBatch,
  keys: KeyRange,
  live: LiveRows,
  budget: Budget,
  isBounded: boolean,
): Uint8Array | undefined {
  const { keyspace } = keys;
  const purgeChain = (versions: SavedVersion[]): void => {
    const key = versions[0]?.encodedKey();
    if (key === undefined) return;
    // Nearly all purged keys are deleted, and in a large range the lookup of each would read the disk.
    const row = live.mayExist(key) ? batch.get("data", dataKey(keyspace, key)) : undefined;
    purgeNewest(batch, versions.reverse(), row !== undefined);
    if (isBounded) budget.spendBytes(row?.length ?? 0);
  };
  let chain: SavedVersion[] = [];
  let hasPurged = false;
  const last = new VersionReader(batch, keyspace).walkKeys(keys, budget, (saved) => {
    if (chain[0]?.hasKeyOf(saved) === false) {
      purgeChain(chain);
      chain = [];
      hasPurged = true;
    }
    chain.push(saved);
  });
  if (last !== undefined)
    return hasPurged ? last.encodedKey() : purgeLongChain(batch, keyspace, last.encodedKey());
  purgeChain(chain);
  return undefined;
}

/**
 * Purges a key whose versions may not fit into one command.
 * @param untilMicros - the first later version counts as the newest, because it holds the last earlier row
 * @returns the key at which to continue
 */
function purgeLongChain(
  batch: RowBatch,
  keyspace: number,
  key: Uint8Array,
  untilMicros?: number,
): Uint8Array {
  const versions: SavedVersion[] = [];
  const reader = new VersionReader(batch, keyspace);
  const next = untilMicros === undefined ? undefined : reader.first({ key, oldestMicros: untilMicros + 1 });
  const chain = { key, newestMicros: next?.micros ?? Number.POSITIVE_INFINITY, isNewestFirst: true };
  const last = reader.walkChain(chain, budgetOf(slices), (saved) => versions.push(saved));
  const kind = next?.decode().kind;
  const exists =
    kind === undefined
      ? batch.get("data", dataKey(keyspace, key)) !== undefined
      : kind === "put" || kind === "touch";
  purgeNewest(batch, versions, exists);
  return last === undefined ? keyAfter(key) : key;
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
    newest.hasKeyOf(oldest) && newest.micros >= oldest.micros,
    "the versions of one key are purged newest first (R77)",
  );
  for (const saved of versions) {
    if (saved === newest && exists) saved.erasePrevious(batch);
    else saved.erase(batch);
  }
}
