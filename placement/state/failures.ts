/** The backoff of a node that keeps failing, before it gets leaders again (R140). @module */
import type { NodeRow } from "./records.ts";

/** The wait after a first failure. It equals that of any node that has just started. */
const firstWaitMs = 3_000;
const waitFactor = 3;
/** The longest wait is 243 s. */
export const failureCountMax = 5;
/** One failure is forgotten after each such time without another. */
const forgetMicros = 15 * 60_000_000;

/** The node's recent failures at this time of the log. */
export function failureCountAt({ failures }: NodeRow, nowMicros: number): number {
  if (failures === undefined) return 0;
  const forgotten = Math.floor(Math.max(0, nowMicros - failures.atMicros) / forgetMicros);
  return Math.max(0, failures.count - forgotten);
}

/** How long after its return a node with this many recent failures gets no leader. */
export function leaderWaitMs(count: number): number {
  return firstWaitMs * waitFactor ** (count - 1);
}
