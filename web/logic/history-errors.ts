import { HistoryError } from "../api/history-error.ts";
import { capital, errorText, exactTime } from "./format.ts";

const transientCodes: readonly string[] = ["unavailable", "timeout", "too_busy", "rate_limited"];

export interface Explanation {
  readonly text: string;
  /** What the user can run about it. */
  readonly command?: string;
  /** Whether the same request may succeed later. */
  readonly canRepeat: boolean;
}

/** Why key history could not be listed or undone, and what to do. */
export function explain(error: unknown, keyspace: string): Explanation {
  const { code, problem } = error instanceof HistoryError ? error.failure : {};
  const final = (text: string): Explanation => ({ text, canRepeat: false });
  if (code === "compacted" && problem?.earliest !== undefined)
    return final(
      `That time is outside the window of key history, which starts at ${exactTime(problem.earliest)}. Choose a later time, or restore older data from a backup.`,
    );
  // The server has found the keyspace, and no valid name needs quotes.
  if (keepsNoHistory(error))
    return {
      ...final(
        `Keyspace ${keyspace} keeps no key history. An administrator can switch it on for later changes:`,
      ),
      command: `kvorum keyspaces set ${keyspace} --history 24h`,
    };
  if (code === "standby")
    return final("This cluster is a standby, and accepts no writes. Undo the changes on its primary.");
  if (code === "request_too_large")
    return final(
      "These keys have too many versions to find the newest in time. Choose a longer prefix, or run kvorum history --summary.",
    );
  if (code === "unavailable" && problem === undefined)
    return { text: `The connection to the server failed (${errorText(error)}).`, canRepeat: true };
  const text = `${capital(errorText(error))}.`;
  return code === "bad_parameter" || code === "not_found" ? final(text) : { text, canRepeat: true };
}

/** Only a keyspace with key history reports the start of its window. */
export function keepsNoHistory(error: unknown): boolean {
  const { code, problem } = error instanceof HistoryError ? error.failure : {};
  return code === "compacted" && problem?.earliest === undefined;
}

/** Whether the request may succeed within moments, as after a failover, without any action of the user. */
export function isTransient(error: unknown): boolean {
  return error instanceof HistoryError && transientCodes.includes(error.failure.code);
}

/** Whether a failed page of an undo may have reverted keys (R24). */
export function mayHaveWritten(error: unknown): boolean {
  return !(error instanceof HistoryError) || error.failure.outcome !== "not_applied";
}
