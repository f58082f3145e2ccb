const mebibyte = 2 ** 20;

/** Limits of the reads in the background. */
export interface FetchLimits {
  /** The rows of one fetch. While all fetches together hold more, only the oldest one proceeds. */
  readonly heldBytesMax: number;
  /** The waits of one fetch. The limit ends a read whose rows keep changing. */
  readonly waitsMax: number;
  /** A fetch's second wait reads this far beyond its scans, and each later wait twice as far. */
  readonly aheadBytesMin: number;
  readonly aheadBytesMax: number;
}

export const fetchLimits: FetchLimits = {
  heldBytesMax: 24 * mebibyte,
  waitsMax: 256,
  aheadBytesMin: 4096,
  aheadBytesMax: mebibyte / 8,
};
