import type { Duration } from "#client";
import { parseDuration } from "#client/shared";

/**
 * Converts a duration to ms. It may be negative, to set a clock back.
 * @throws RangeError if the duration is malformed
 */
export function msOf(duration: Duration): number {
  const ms = parseDuration(`${duration}`);
  // A string without a unit often counts seconds.
  if (Number.isFinite(ms) && !(typeof duration === "string" && /\d$/.test(duration))) return ms;
  throw new RangeError(
    `invalid duration "${duration}": expected milliseconds (500) or a string such as "30s"`,
  );
}
