import { type Backoff, backoffMs } from "#client/shared";
import type { Random } from "#runtime";

/**
 * A backoff of which half is random, so that requests that have failed together do not return together.
 * @param earlierDelays - how many delays have come before this one
 */
export function jitteredBackoffMs(backoff: Backoff, earlierDelays: number, random: Random): number {
  const halfMs = backoffMs(backoff, earlierDelays) / 2;
  return halfMs + random.below(halfMs);
}
