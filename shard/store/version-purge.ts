/**
 * Deletes the versions of some keys ahead of their time. A read of the past takes the previous row of the
 * first later version, or else the live row, so it must find either the right row or none (R77). A key's
 * versions are therefore deleted newest first, and a key that exists keeps its newest, without the previous
 * row.
 * @module
 */
import { keyAfter, type Purge, slotAt, slotBoundary } from "#proto";
import type { OverlayBatch } from "#storage";
import { type KeyRange, versionsRange } from "./owned-rows.ts";
import { isSameKey, keyOfSaved } from "./past-rows.ts";
import { isBefore, nextSlotStart, spanInSlot } from "./slot-spans.ts";
import { isStored } from "./user-rows.ts";
import { Budget } from "./version-sweep.ts";
import { withoutPrevious } from "./versions.ts";

const slices = 4;

type Row = readonly [row: Uint8Array, value: Uint8Array];

/**
 * Purges a bounded number of rows (R13).
 * @param shard - holds the start of the span
 * @returns the encoded key at which the span continues; undefined at its end
 */
export function purgeVersions(
  batch: OverlayBatch,
  shard: KeyRange,
  { span, inSlots }: Purge,
): Uint8Array | undefined {
  const { keyspace } = shard;
  const isCut = shard.end.length > 0 && isBefore(shard.end, span.end);
  const end = isCut ? shard.end : span.end;
  const budget = new Budget(slices);
  let at: Uint8Array | undefined = span.start;
  while (at !== undefined && isBefore(at, end)) {
    if (budget.isSpent) return at;
    const part = inSlots === undefined ? { start: at, end } : spanInSlot(at, inSlots);
    // A slot's span must not reach another shard's rows, even if a router has the wrong partition.
    const keys = {
      keyspace,
      start: part.start,
      end: part.end.length > 0 && isBefore(part.end, end) ? part.end : end,
    };
    const rest = isBefore(keys.start, keys.end) ? purgeKeys(batch, keys, budget) : undefined;
    if (rest !== undefined) return rest;
    budget.spendSeek();
    at = inSlots && nextUsedSlot(batch, { keyspace, start: at, end });
  }
  return isCut ? shard.end : undefined;
}

/** The first slot after that of `start` that has versions. There may be far more slots than keys. */
function nextUsedSlot(batch: OverlayBatch, keys: KeyRange): Uint8Array | undefined {
  const start = nextSlotStart(slotAt(keys.start));
  if (start === undefined || !isBefore(start, keys.end)) return undefined;
  const [row] = batch.scan(versionsRange({ ...keys, start }), { limit: 1 }).rows;
  return row && slotBoundary(slotAt(keyOfSaved(row)));
}

/** @returns the key at which to continue, if the budget ends first */
function purgeKeys(batch: OverlayBatch, keys: KeyRange, budget: Budget): Uint8Array | undefined {
  let chain: Row[] = [];
  let hasPurged = false;
  const last = budget.walk(batch, versionsRange(keys), (row, value) => {
    const [first] = chain[0] ?? [];
    if (first !== undefined && !isSameKey(first, row)) {
      purgeNewest(batch, keys.keyspace, chain.reverse());
      chain = [];
      hasPurged = true;
    }
    chain.push([row, value]);
  });
  if (last !== undefined) return hasPurged ? keyOfSaved(last) : purgeLongChain(batch, keys, keyOfSaved(last));
  purgeNewest(batch, keys.keyspace, chain.reverse());
  return undefined;
}

/** Purges a key whose versions may not fit into one command. @returns the key at which to continue */
function purgeLongChain(batch: OverlayBatch, keys: KeyRange, key: Uint8Array): Uint8Array {
  const rows: Row[] = [];
  const range = versionsRange({ ...keys, start: key, end: keyAfter(key) });
  const last = new Budget(slices).walk(batch, range, (row, value) => rows.push([row, value]), true);
  purgeNewest(batch, keys.keyspace, rows);
  return last === undefined ? keyAfter(key) : key;
}

/** @param rows - the newest versions of one key, newest first */
function purgeNewest(batch: OverlayBatch, keyspace: number, rows: readonly Row[]): void {
  for (const [i, [row, value]] of rows.entries()) {
    if (i === 0 && isStored(batch, keyspace, keyOfSaved(row))) batch.put("meta", row, withoutPrevious(value));
    else batch.delete("meta", row);
  }
}
