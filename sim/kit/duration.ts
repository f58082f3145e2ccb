import type { Duration } from "#client";
import { parseDuration } from "#client/duration";

/**
 * Converts a duration to ms. It may be negative, to set a clock back.
 * @throws RangeError if the duration is malformed
 */
export function msOf(duration: Duration): number {
  const ms = parseDuration(`${duration}`);
  if (Number.isFinite(ms)) return ms;
  throw new RangeError(`${duration} is no duration: say 500 (ms) or "30s"`);
}
