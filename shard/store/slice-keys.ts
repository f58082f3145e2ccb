import { type DeleteSlice, encodedKeyOf, expiryOfRow, keyAfter } from "#proto";
import { Budget } from "./budget.ts";
import { dataRange, type KeyRange } from "./owned-rows.ts";
import type { RowSource } from "./ranges.ts";
import { type Selection, walkSelection } from "./slot-spans.ts";

/** A slice ends with the row that reaches this size. Part of the log's meaning (R11). */
const sliceBytes = 1_048_576;

/**
 * Finds the stored keys of a slice and their rows, in the order of encoded keys (R13).
 * @param watermarkMs - rows whose TTL ends at or before it are left to expiry (R26)
 * @returns `rest`: the encoded key at which the span continues; undefined at its end
 */
export function sliceKeys(
  batch: RowSource,
  shard: KeyRange,
  slice: DeleteSlice,
  watermarkMs: number,
): {
  readonly keys: readonly Uint8Array[];
  readonly rows: readonly Uint8Array[];
  readonly rest: Uint8Array | undefined;
} {
  const budget = new Budget(slice.limit, sliceBytes);
  const keys: Uint8Array[] = [];
  const rows: Uint8Array[] = [];
  const rest = walkLiveRows(batch, shard, slice, budget, watermarkMs, (key, row) => {
    keys.push(key);
    rows.push(row);
  });
  return { keys, rows, rest };
}

/**
 * Passes each selected row that has not expired to `take`, with its encoded key.
 * @returns as `walkSelection`
 */
export function walkLiveRows(
  batch: RowSource,
  shard: KeyRange,
  selection: Selection,
  budget: Budget,
  watermarkMs: number,
  take: (key: Uint8Array, row: Uint8Array) => void,
): Uint8Array | undefined {
  return walkSelection(shard, selection, budget, {
    visit: (range) => {
      const last = budget.walk(batch, dataRange(range), (row, value) => {
        if (expiryOfRow(value) > watermarkMs) take(encodedKeyOf(row), value);
      });
      return last && keyAfter(encodedKeyOf(last));
    },
    scan: (range, options) => batch.scan(dataRange(range), options),
    keyOf: encodedKeyOf,
  });
}
