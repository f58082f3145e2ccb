/**
 * The pace of the sweeps of idempotency records and of used keys. It decides what replicas store, so a change
 * needs a new cluster version (R38).
 * @module
 */

/** Rows swept for each new record. More than one, so that expired rows do not accumulate. */
export const rowsPerRecord = 4;
/** Rows swept for each minute of the shard's clock, even without new records. */
export const rowsPerMinute = 4_096;
/** Limits of a sweep for one entry (R13). */
export const sliceRowsMin = 256;
export const sliceRowsMax = 1_024;
export const sliceBytes: number = 2 ** 20;
