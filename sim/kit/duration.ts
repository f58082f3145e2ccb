import type { Duration } from "#client";
import { parseDuration } from "#client/duration";

/** Negative ones, too: clocks go back. @throws RangeError */
export function msOf(duration: Duration): number {
  const ms = parseDuration(`${duration}`);
  if (Number.isFinite(ms)) return ms;
  throw new RangeError(`${duration} is no duration: say 500 (ms) or "30s"`);
}
