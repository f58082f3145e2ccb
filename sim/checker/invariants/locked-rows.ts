import { equalBytes, hexOf, inRange, type Prepare, type ShardDescriptor, slotBytes, txnKeys } from "#proto";
import { Violation } from "../violation.ts";

/**
 * Checks that an entry has changed no key that a part reads, writes or counts (R44). It does not use the lock
 * table.
 * @param changed - encoded keys
 * @param prepare - of a part that the shard held both before and after the entry
 */
export function checkLockedRows(changed: readonly Uint8Array[], { txnId, part }: Prepare): void {
  const isLocked = (key: Uint8Array): boolean =>
    txnKeys(part.txn).some((own) => equalBytes(own, key)) ||
    part.ranges.some(
      ({ start, end, keys }) =>
        inRange(key, start, end) &&
        (keys === undefined || inRange(key.subarray(slotBytes), keys.start, keys.end)),
    );
  const key = changed.find(isLocked);
  if (key !== undefined)
    throw new Violation(
      "locked keys do not change",
      `${hexOf(key)} changed under a lock of transaction ${txnId}`,
    );
}

/** Checks that no split or merge takes a part's keys away from its locks (R53). */
export function checkKeysStay(
  { id, start, end }: ShardDescriptor,
  isFrozen: boolean,
  { txnId, part }: Prepare,
): void {
  if (isFrozen || !txnKeys(part.txn).every((key) => inRange(key, start, end)))
    throw new Violation("locked keys do not move", `shard ${id} gave away a key of transaction ${txnId}`);
}
