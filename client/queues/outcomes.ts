/**
 * The moves that end an attempt without completing its job. Each computes a time, so its caller must take a
 * reading of the servers' clock first (R97).
 * @module
 */
import { backoffMs } from "../base/backoff.ts";
import type { Worker } from "./context.ts";
import { formatError, type JobError } from "./jobs/errors.ts";
import {
  delayedKey,
  failedPrefix,
  formatName,
  hintPrefix,
  idOf,
  type JobName,
  parseName,
  unhintedDelayMsMax,
} from "./jobs/layout.ts";
import type { Move, StoredJob } from "./partition.ts";

const backoffMsMax = 3_600_000;
/** A job whose first attempt is lost becomes no suspect if it has at least this many attempts left. */
const spareAttempts = 3;

/** Delays a job without using an attempt. */
export function postponement<T>(worker: Worker<T>, job: StoredJob, delayMs: number): Move {
  return delaying(worker, job, { ...parseName(job.key), isSuspect: false }, delayMs);
}

/**
 * Ends an attempt that has failed.
 * @param isFinal - the job gets no further attempt
 */
export function failure<T>(worker: Worker<T>, job: StoredJob, error: JobError, isFinal: boolean): Move {
  const name = parseName(job.key);
  return failing(worker, job, { ...name, used: name.used + 1, isSuspect: false }, error, isFinal);
}

/**
 * Ends an attempt whose worker is gone. It counts as failed, so that a job which kills its worker is set
 * aside in the end. The job becomes a suspect, so that it takes no others with it. Most workers die of other
 * causes, and suspects are slow to run, so a job with attempts to spare gets one more beside others.
 */
export function loss<T>(worker: Worker<T>, job: StoredJob): Move {
  const name = parseName(job.key);
  const used = name.used + 1;
  const isSuspect = name.isSuspect || used > 1 || name.attempts - used < spareAttempts;
  const error = { error: "its worker died, or lost the cluster", stack: "" };
  return failing(worker, job, { ...name, used, isSuspect }, error, false);
}

/** @param name - counts the attempt that has failed */
function failing<T>(
  worker: Worker<T>,
  job: StoredJob,
  name: JobName,
  error: JobError,
  isFinal: boolean,
): Move {
  const { store, backoffMs: minMs } = worker;
  if (isFinal || name.used >= name.attempts) {
    const to = failedPrefix(idOf(name)) + formatName({ ...name, time: store.clock.time() });
    return { ...job, to, error: formatError(error) };
  }
  const longestMs = backoffMs({ minMs, maxMs: Math.max(minMs, backoffMsMax) }, name.used - 1);
  return delaying(worker, job, name, store.space.caller.jittered(longestMs));
}

function delaying<T>({ store }: Worker<T>, job: StoredJob, name: JobName, delayMs: number): Move {
  const time = store.clock.time(delayMs);
  const move = { ...job, to: delayedKey({ ...name, time }) };
  if (delayMs <= unhintedDelayMsMax) return move;
  return { ...move, hint: { key: hintPrefix(idOf(name)) + time, ttl: Math.ceil(delayMs) } };
}
