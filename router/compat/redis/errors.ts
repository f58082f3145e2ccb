import type { Code } from "#proto";
import { Problem } from "#router/http";
import { type Failure, type StepOutcome, stepFailureTexts } from "#router/routing";
import { ReplyError } from "./reply.ts";

/** Error replies for failures caused by the request or the value. All other failures are caused by the cluster. */
const texts: Partial<Readonly<Record<Code, string>>> = {
  not_a_number: "ERR value is not an integer or out of range",
  out_of_range: "ERR increment or decrement would overflow",
  cross_shard: "CROSSSLOT Keys in request don't hash to the same slot",
  value_too_large: "ERR string exceeds maximum allowed size (max_value_bytes)",
  request_too_large: "ERR the values read by one transaction exceed 4 MiB in total",
};

/**
 * Maps a failure to an error reply (R24). After `TRYAGAIN` the write may have been applied; after `CLUSTERDOWN` it was
 * not.
 */
export function errorOf({ code, detail, outcome }: Failure): ReplyError {
  if (outcome === "unknown") return new ReplyError(`TRYAGAIN outcome unknown: ${detail}`);
  if (code === "request_too_large" && detail !== stepFailureTexts[code])
    return new ReplyError(`ERR ${detail}`);
  return new ReplyError(texts[code] ?? `CLUSTERDOWN ${detail}`);
}

/**
 * Returns the error for a command with several steps, if any failed. A partial success is reported as an unknown
 * outcome, never as not applied. `not_found`, from touching an absent key, is not a failure.
 */
export function failureIn(outcomes: readonly StepOutcome[]): ReplyError | undefined {
  let worst: Failure | undefined;
  let written = 0;
  for (const outcome of outcomes) {
    if (isWritten(outcome)) written += 1;
    if (outcome.kind !== "failed" || outcome.code === "not_found") continue;
    if (worst === undefined || outcome.outcome === "unknown") worst = outcome;
  }
  if (worst === undefined || written === 0) return worst && errorOf(worst);
  return new ReplyError(
    `TRYAGAIN outcome unknown: done for ${written} of ${outcomes.length} keys: ${worst.detail}`,
  );
}

function isWritten({ kind }: StepOutcome): boolean {
  return kind === "put" || kind === "deleted" || kind === "counted" || kind === "touched";
}

/** Converts a validation or authorisation error to a reply. Any other error is a bug and is rethrown. */
export function rejectionOf(error: unknown): ReplyError {
  if (error instanceof ReplyError) return error;
  if (!(error instanceof Problem)) throw error;
  return new ReplyError(`${error.code === "forbidden" ? "NOPERM" : "ERR"} ${error.message}`);
}
