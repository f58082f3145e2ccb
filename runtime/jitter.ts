import type { Random } from "./random.ts";

/** Varies a delay by ±50 %, so that callers that have failed together do not retry together. */
export function jittered(delayMs: number, random: Random): number {
  return delayMs / 2 + random.below(delayMs);
}
