/**
 * Where a range of user keys lies among the encoded keys of a hash keyspace.
 * @module
 */
import { compareBytes, concatBytes, isBefore, type KeyBounds, noBytes, slotAt, slotBoundary } from "#proto";
import { type Rows, readEach, type ScanOptions, withReadAhead } from "#storage";
import type { Budget } from "./budget.ts";
import type { KeyRange } from "./owned-rows.ts";

const lastSlot = 0xffff;
/**
 * Skipping empty slots reads a row that may be large and not selected. After this many bytes of such rows, a
 * walk visits every slot instead (R13). Part of the log's meaning (R11).
 */
export const probeBytesMax = 1_048_576;

/** Limits of one read-ahead. */
const ahead = { growth: 8, slotsMax: 256, rowsPerSlotMin: 6, rowsMax: 4096, bytesMax: 2 * 2 ** 20 };

/** The start of the next slot; undefined after the last slot that a keyspace can have. */
export function nextSlotStart(slot: number): Uint8Array | undefined {
  return slot < lastSlot ? slotBoundary(slot + 1) : undefined;
}

/** The encoded keys from `from` on that are in its slot, and whose user keys are within `keys`. */
export function spanInSlot(from: Uint8Array, keys: KeyBounds): KeyBounds {
  const slot = slotAt(from);
  const first = concatBytes(slotBoundary(slot), keys.start);
  const start = compareBytes(from, first) > 0 ? from : first;
  if (keys.end.length > 0) return { start, end: concatBytes(slotBoundary(slot), keys.end) };
  return { start, end: nextSlotStart(slot) ?? noBytes };
}

/** What a walk over slots has passed when it misses. */
export interface SlotsPassed {
  readonly slots: number;
  readonly rows: number;
}

/**
 * Reads the start of the slots that a walk will probably visit next, in parallel (R101). The further it has
 * come, the more of them, so a walk over 256 slots waits for the disk about five times.
 * @param unread - starts in the slot that has missed
 * @param from - the first selected user key of each slot
 */
export function readSlotsAhead(
  scan: (keys: KeyRange, options: ScanOptions) => unknown,
  unread: KeyRange,
  from: Uint8Array,
  passed: SlotsPassed,
): void {
  const limit = Math.ceil((2 * passed.rows) / Math.max(1, passed.slots)) + ahead.rowsPerSlotMin;
  const slots = Math.min(ahead.growth * passed.slots, ahead.slotsMax, Math.floor(ahead.rowsMax / limit));
  const first = slotAt(unread.start);
  const scans: { readonly start: Uint8Array; readonly limit: number }[] = [];
  for (let slot = first; slot < first + slots && slot <= lastSlot; slot++) {
    const start = slotBoundary(slot);
    if (!isBefore(start, unread.end)) break;
    // The first row of a slot tells a walk that the slot is occupied.
    if (from.length > 0) scans.push({ start, limit: 1 });
    scans.push({ start: concatBytes(start, from), limit });
  }
  const maxBytes = Math.ceil(ahead.bytesMax / slots);
  readEach(scans, ({ start, limit }) => scan({ ...unread, start }, { limit, maxBytes }));
}

/** Encoded keys and, in a hash keyspace, the user keys to select in each slot. */
export interface Selection {
  readonly span: KeyBounds;
  readonly inSlots?: KeyBounds | undefined;
}

/** One kind of rows that are ordered by key. */
export interface WalkedRows {
  /**
   * Spends the budget on the rows of these keys.
   * @returns the key at which to continue, if it ends first
   */
  visit(keys: KeyRange): Uint8Array | undefined;
  scan(keys: KeyRange, options: ScanOptions): Rows;
  /** The encoded key of a row. */
  keyOf(row: Uint8Array): Uint8Array;
}

/**
 * Visits the selected keys of a shard, slot by slot, until the budget is spent.
 * @returns the encoded key at which the span continues; undefined at its end
 */
export function walkSelection(
  shard: KeyRange,
  { span, inSlots }: Selection,
  budget: Budget,
  rows: WalkedRows,
): Uint8Array | undefined {
  const { keyspace } = shard;
  const isCut = shard.end.length > 0 && isBefore(shard.end, span.end);
  const end = isCut ? shard.end : span.end;
  let at: Uint8Array | undefined = compareBytes(span.start, shard.start) < 0 ? shard.start : span.start;
  let probedBytes = 0;
  let slots = 0;
  const readAhead = (): void => {
    if (inSlots !== undefined && at !== undefined)
      readSlotsAhead(rows.scan, { keyspace, start: at, end }, inSlots.start, {
        slots,
        rows: budget.visitedRows,
      });
  };
  while (at !== undefined && isBefore(at, end)) {
    if (budget.isSpent) return at;
    const part = inSlots === undefined ? { start: at, end } : spanInSlot(at, inSlots);
    // A slot's span must not reach another shard's rows, even if a router has the wrong partition.
    const keys = {
      keyspace,
      start: part.start,
      end: part.end.length > 0 && isBefore(part.end, end) ? part.end : end,
    };
    const rest = isBefore(keys.start, keys.end)
      ? withReadAhead(() => rows.visit(keys), readAhead)
      : undefined;
    if (rest !== undefined) return rest;
    budget.spendSeek();
    slots += 1;
    at = inSlots && nextSlotStart(slotAt(at));
    if (at === undefined || !isBefore(at, end) || probedBytes >= probeBytesMax) continue;
    // There may be far more slots than keys.
    const later: KeyRange = { keyspace, start: at, end };
    const [row, value] = withReadAhead(() => rows.scan(later, { limit: 1 }), readAhead).rows;
    probedBytes += value?.length ?? 0;
    at = row && slotBoundary(slotAt(rows.keyOf(row)));
  }
  return isCut ? shard.end : undefined;
}
