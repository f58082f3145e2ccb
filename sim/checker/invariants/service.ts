import { type History, isCertain } from "../history.ts";
import { Violation } from "../violation.ts";

/**
 * Faults that a minority of nodes has for itself are no reason for calls to fail: from some time on every one is done as
 * asked, whichever node it came through (R36, R39).
 */
export function checkService(history: History, fromMs: number, toMs: number): void {
  for (const { answer, call, called, client, key } of history.operations) {
    if (called.ms < fromMs || called.ms >= toMs || (answer !== undefined && isCertain(answer))) continue;
    const observed = answer?.kind ?? "nothing";
    throw new Violation(
      "service",
      `${client} was told ${observed} of its ${call.kind} of ${key} at ${Math.round(called.ms)} ms`,
    );
  }
}
