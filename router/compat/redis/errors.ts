import type { Code } from "#proto";
import { Problem } from "#router/http";
import type { Failure, StepOutcome } from "#router/routing";
import { ReplyError } from "./reply.ts";

/** What lies in the request or the value, as Redis says it. All else lies in the cluster. */
const texts: Partial<Readonly<Record<Code, string>>> = {
  not_a_number: "ERR value is not an integer or out of range",
  out_of_range: "ERR increment or decrement would overflow",
  cross_shard: "CROSSSLOT Keys in request don't hash to the same slot",
  value_too_large: "ERR string exceeds maximum allowed size (max_value_bytes)",
  request_too_large: "ERR the values read by one transaction exceed 4 MiB in total",
};

/** Honest about what became of it (R24): `TRYAGAIN` may have been done, `CLUSTERDOWN` surely was not. */
export function errorOf({ code, detail, outcome }: Failure): ReplyError {
  if (outcome === "unknown") return new ReplyError(`TRYAGAIN outcome unknown: ${detail}`);
  return new ReplyError(texts[code] ?? `CLUSTERDOWN ${detail}`);
}

/**
 * Of a command's steps on several keys: where some were done and others not, nobody may take it for undone. That a key to
 * touch is absent is no failure here.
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

/** What a check of the HTTP front refuses. Anything else is a fault, and thrown on. */
export function refusalOf(error: unknown): ReplyError {
  if (error instanceof ReplyError) return error;
  if (!(error instanceof Problem)) throw error;
  return new ReplyError(`${error.code === "forbidden" ? "NOPERM" : "ERR"} ${error.message}`);
}
