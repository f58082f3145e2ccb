import {
  commandAttribution,
  commandKeyspace,
  commandTxn,
  type DeleteSlice,
  decodeDeleteSlice,
  encodeCommitResponse,
  latin1Of,
} from "#proto";
import { keyBytes, type OverlayBatch } from "#storage";
import type { Effect } from "../dedup/sessions/effect.ts";
import { sliceKeys } from "../store/slice-keys.ts";
import type { StoredRow } from "../store/user-rows.ts";
import { covers, rangeFootprint } from "../transactions/footprint.ts";
import { isLocked } from "./expiry.ts";
import { txnEffect } from "./once.ts";
import type { ShardState } from "./shard-state.ts";
import { TxnEvaluator } from "./txn.ts";

/**
 * Deletes the next keys of a range. It never waits for a lock: it reports the locked keys, and the router
 * deletes those by name (R44). They include the keys that a part is about to create, because its transaction
 * may have been acknowledged already (R45).
 */
export function evaluateDeleteSlice(
  shard: ShardState,
  command: Uint8Array,
  tx: OverlayBatch,
  wallMicros: number,
): Effect {
  const wanted = decodeDeleteSlice(commandTxn(command));
  const written = writtenByParts(shard, wanted);
  // The slice ends early if the response would list too many of them.
  const cut = written[wanted.limit];
  const end = cut === undefined ? undefined : keyBytes(cut);
  const slice = end === undefined ? wanted : { ...wanted, span: { ...wanted.span, end } };
  const { keys, rows, rest = end } = sliceKeys(tx, shard.currentDescriptor, slice, shard.watermarkMs);
  const before = rest && latin1Of(rest);
  const locked = new Set(written.filter((name) => before === undefined || name < before));
  const free: StoredRow[] = [];
  for (const [i, key] of keys.entries()) {
    shard.budget.charge((rows[i] as Uint8Array).length);
    if (isLocked(shard, key)) locked.add(latin1Of(key));
    else free.push({ key, row: rows[i] as Uint8Array });
  }
  const commitMicros = shard.clockMicros;
  const attribution = commandAttribution(command);
  new TxnEvaluator(shard, commandKeyspace(command), tx, wallMicros, attribution).deleteStored(free);
  const response = { deleted: free.length, commitMicros, locked: [...locked].map(keyBytes), rest };
  return txnEffect(shard, encodeCommitResponse({ kind: "sliced", ...response }), false);
}

/** The selected keys that prepared parts may write, ascending. */
function writtenByParts({ transactions }: ShardState, { span, inSlots }: DeleteSlice): readonly string[] {
  const { ranges } = rangeFootprint(inSlots === undefined ? span : { ...span, keys: inSlots });
  const names: string[] = [];
  for (const { footprint } of transactions.locks.holders)
    for (const [name, isWritten] of footprint.keys)
      if (isWritten && ranges.some((range) => covers(range, name))) names.push(name);
  return names.sort();
}
