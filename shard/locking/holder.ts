import type { LockHolder } from "#proto";
import type { Clock } from "#runtime";
import type { Part } from "../transactions/transaction-state.ts";

/** A leader resolves a part within about 1.25 s, so an older one has a home that does not respond. */
const stalledMicros = 2_000_000;

/** Describes the part whose lock a request could not get, so that the router can name the cause. */
export function holderOf({ prepare, wallMicros }: Part, clock: Clock): LockHolder {
  return { home: prepare.home, isStalled: clock.wallMicros() - wallMicros > stalledMicros };
}
