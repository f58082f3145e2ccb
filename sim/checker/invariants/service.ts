import { type History, isCertain } from "../history.ts";
import { Violation } from "../violation.ts";

/**
 * Faults that affect only a minority of nodes must not make calls fail (R36, R39). Checks that every call
 * that started between `fromMs` and `toMs` succeeded, whichever node received it.
 */
export function checkService(history: History, fromMs: number, toMs: number): void {
  for (const { response, call, called, client, key } of history.operations) {
    if (called.ms < fromMs || called.ms >= toMs || (response !== undefined && isCertain(response))) continue;
    const observed = response?.kind ?? "none";
    throw new Violation(
      "availability",
      `${client} got the response ${observed} to its ${call.kind} of ${key} at ${Math.round(called.ms)} ms`,
    );
  }
}
