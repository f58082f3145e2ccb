/** The lowest limit. A smaller number was probably meant in another unit. */
export const sizeLimitBytesMin = 1_024;

/** A keyspace's size limit, and placement's latest decision about it (R85). */
export interface SizeLimit {
  readonly maxBytes: number;
  /** The keyspace's size, without key history. Present only while it is at or above the limit. */
  readonly fullBytes?: number;
}
