import type { LockHolder } from "#proto";
import type { Clock } from "#runtime";
import type { Part } from "../transactions/transaction-state.ts";

/** A leader resolves a part within about 1.25 s, so an older one has a home that does not respond. */
export const stalledMs = 2_000;
/** The same time on slow links: the settler's grace period, and then its resolve and its finish (R144). */
const stalledRoundTrips = 10;

/** The node's clock, and its measured round trip to the other nodes. */
export interface LockTiming {
  readonly clock: Clock;
  readonly roundTripMs: () => number;
}

/**
 * Describes the part whose lock a request could not get. If it is stalled, the router lets the request wait
 * for its home instead (R111).
 */
export function holderOf({ prepare, wallMicros }: Part, { clock, roundTripMs }: LockTiming): LockHolder {
  const ageMs = (clock.wallMicros() - wallMicros) / 1_000;
  return { home: prepare.home, isStalled: ageMs > stalledMs && ageMs > stalledRoundTrips * roundTripMs() };
}
