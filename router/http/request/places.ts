import type { Places } from "#runtime";
import { Problem, type ProblemMore } from "../api/problem.ts";

/**
 * Checks that a principal may take a place.
 * @param more - replaces fields of the rejection
 * @throws Problem too_busy
 */
export function requirePlace(places: Places, principal: string, more: ProblemMore = {}): void {
  const detail = places.rejectionOf(principal);
  if (detail === undefined) return;
  throw new Problem("too_busy", detail, { rejectedBy: "open_streams", retryAfterMs: 1_000, ...more });
}
