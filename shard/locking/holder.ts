import type { LockHolder } from "#proto";
import type { Clock } from "#runtime";
import type { Part } from "../transactions/transaction-state.ts";

/** A leader resolves a part within about 1.25 s, so an older one has a home that does not respond. */
export const stalledMs = 2_000;

/**
 * Describes the part whose lock a request could not get. If it is stalled, the router lets the request wait
 * for its home instead (R111).
 */
export function holderOf({ prepare, wallMicros }: Part, clock: Clock): LockHolder {
  return { home: prepare.home, isStalled: clock.wallMicros() - wallMicros > stalledMs * 1_000 };
}
