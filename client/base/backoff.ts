/**
 * The backoff of all modules. It is here because the client ships alone. This file imports nothing, so that
 * the others can load it without the client.
 * @module
 */

/** Exponential backoff: the first delay is `minMs`, and each further one is longer, up to `maxMs`. */
export interface Backoff {
  readonly minMs: number;
  readonly maxMs: number;
  /** The ratio of a delay to the one before it. Default: 2. */
  readonly growth?: number;
}

/** @param earlierDelays - how many delays have come before this one */
export function backoffMs({ minMs, maxMs, growth = 2 }: Backoff, earlierDelays: number): number {
  return Math.min(maxMs, minMs * growth ** earlierDelays);
}
