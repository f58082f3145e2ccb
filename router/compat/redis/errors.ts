import type { Code, TxnOpRejection } from "#proto";
import { Problem, tooMuchUnreadText } from "#router/http";
import { type Failure, opFailureTexts } from "#router/routing";
import type { KeyWork, OpResult } from "./command.ts";
import { type Reply, ReplyError } from "./reply.ts";

export const noAuthText = "NOAUTH Authentication required.";

/** The outcome of a read that has waited in vain for memory. */
export const memoryExhausted: Failure = {
  kind: "failed",
  code: "too_busy",
  rejectedBy: "unread_responses",
  detail: tooMuchUnreadText,
  attempts: 1,
};

/** The outcome of a write that waited behind a failed one (R133). */
export const earlierWriteFailed: Failure = {
  kind: "failed",
  code: "unavailable",
  detail: "an earlier write of this connection has failed, so this one was not sent",
  outcome: "not_applied",
  attempts: 0,
};

/** Error replies for failures caused by the request or the value. The cluster causes all others. */
const texts: Partial<Readonly<Record<Code, string>>> = {
  not_a_number: "ERR value is not an integer or out of range",
  out_of_range: "ERR increment or decrement would overflow",
  unauthenticated: noAuthText,
  standby: "READONLY You can't write against a read only replica.",
  cross_shard: "CROSSSLOT Keys in request don't hash to the same slot",
  value_too_large: "ERR string exceeds maximum allowed size (max_value_bytes)",
  request_too_large: "ERR the values read by one transaction exceed 4 MiB in total",
};

/**
 * Maps a failure to an error reply (R24). After `TRYAGAIN` the write may have been applied; after
 * `CLUSTERDOWN` it was not.
 */
export function errorOf(cause: Failure | TxnOpRejection): ReplyError {
  if (cause.kind === "rejected") return new ReplyError(texts[cause.reason] ?? `ERR ${detailOf(cause)}`);
  const { code, detail, outcome } = cause;
  if (outcome === "unknown") return new ReplyError(`TRYAGAIN outcome unknown: ${detail}`);
  if (code === "rate_limited") return new ReplyError(`THROTTLED ${detail}`);
  if (code === "keyspace_full") return new ReplyError(`OOM ${detail}`);
  if (code === "request_too_large") return new ReplyError(`ERR ${detail}`);
  return new ReplyError(texts[code] ?? `CLUSTERDOWN ${detail}`);
}

/** Whether the cluster has failed the command, rather than the command itself. */
export function isClusterFailure(reply: Reply | undefined): boolean {
  return reply instanceof ReplyError && /^(?:CLUSTERDOWN|TRYAGAIN) /.test(reply.message);
}

function detailOf(cause: Failure | TxnOpRejection): string {
  return cause.kind === "failed" ? cause.detail : opFailureTexts[cause.reason];
}

/**
 * Returns the error for a command with several operations, if any failed. A partial success is reported as an
 * unknown outcome, never as not applied. An unmet condition, or a touch of an absent key, is not a failure.
 */
function failureIn(outcomes: readonly OpResult[]): ReplyError | undefined {
  let worst: Failure | TxnOpRejection | undefined;
  let written = 0;
  for (const outcome of outcomes) {
    if (isWritten(outcome)) written += 1;
    if (outcome.kind === "failed" && outcome.outcome === "unknown") worst = outcome;
    else if (outcome.kind === "failed" && worst === earlierWriteFailed) worst = outcome;
    else if (outcome.kind === "failed") worst ??= outcome;
    else if (outcome.kind === "rejected" && !["precondition_failed", "not_found"].includes(outcome.reason))
      worst ??= outcome;
  }
  if (worst === undefined || written === 0) return worst && errorOf(worst);
  const part = `${written} of ${outcomes.length} keys`;
  const isDelete = outcomes.some(({ kind }) => kind === "deleted");
  const done = isDelete ? `some keys were deleted (at least ${part} are gone)` : `done for ${part}`;
  return new ReplyError(`TRYAGAIN outcome unknown: ${done}: ${detailOf(worst)}`);
}

function isWritten({ kind }: OpResult): boolean {
  return kind === "put" || kind === "deleted" || kind === "counted" || kind === "touched";
}

/** Converts a validation or authorisation error to a reply. Any other error is a bug and is rethrown. */
export function rejectionOf(error: unknown): ReplyError {
  if (error instanceof ReplyError) return error;
  if (!(error instanceof Problem)) throw error;
  if (error.code === "unavailable") return new ReplyError(`CLUSTERDOWN ${error.message}`);
  return new ReplyError(`${error.code === "forbidden" ? "NOPERM" : "ERR"} ${error.message}`);
}

export function replyOf(work: KeyWork, outcomes: readonly OpResult[]): Reply {
  const failure = failureIn(outcomes);
  if (failure !== undefined) return failure;
  try {
    return work.reply(outcomes);
  } catch (error) {
    return rejectionOf(error);
  }
}
