import * as a from "../arguments/arguments.ts";
import { checker, ignore, kindOf, optional } from "../arguments/check.ts";
import { onAbort } from "../base/abort.ts";
import type { Call } from "../base/types.ts";
import { callOptions } from "../jobs/arguments.ts";
import { failedPrefix, formatName, idOf, parseName } from "../jobs/layout.ts";
import type { Tx } from "../transactions/types.ts";
import { bytes } from "../values/codec.ts";
import type { Worker } from "./context.ts";
import { type Holder, jobLost } from "./holder.ts";
import type { Move, StoredJob } from "./partition.ts";
import type { Job } from "./types.ts";

const backoffMsMax = 3_600_000;
const errorCharsMax = 1_000;
const checkComplete = checker("complete", { callback: optional(a.callback), options: callOptions });

/**
 * The move that ends a failed attempt: to `delayed/`, or to `failed/` after the last one.
 * @param isFinal - another attempt cannot succeed
 */
export function failure<T>(
  { store, backoffMs }: Worker<T>,
  job: StoredJob,
  error: unknown,
  isFinal = false,
): Move {
  const name = parseName(job.key);
  const used = name.used + 1;
  const isRetried = used < name.attempts && !isFinal;
  const delayMs = store.space.caller.jittered(
    Math.min(backoffMs * 2 ** name.used, Math.max(backoffMs, backoffMsMax)),
  );
  const next = formatName({ ...name, used, time: store.time(isRetried ? delayMs : 0) });
  const to = (isRetried ? "delayed/" : failedPrefix(idOf(name))) + next;
  return { ...job, to, error: errorText(error) };
}

/** A handler can throw anything, and a text that cannot be stored would fail the moves of other jobs too. */
function errorText(error: unknown): string {
  try {
    return String(error)
      .slice(0, errorCharsMax)
      .replace(/\p{Surrogate}/gu, "\ufffd");
  } catch {
    return kindOf(error);
  }
}

/**
 * Runs the handler for a job under `active/`.
 * @param onReturn - called when the handler has ended, before the job is moved
 * @throws if the job's new state could not be stored
 */
export async function runAttempt<T>(
  worker: Worker<T>,
  holder: Holder,
  stored: StoredJob,
  onReturn: () => void,
): Promise<unknown> {
  const { key } = stored;
  const name = parseName(key);
  const control = new AbortController();
  const forget = onAbort(holder.lock.lost, () => control.abort(jobLost()));
  /** The calls of `complete`. The handler need not await them. */
  const completions: Promise<unknown>[] = [];
  let hasReturned = false;
  let job: Job<T> | undefined;

  async function complete<R>(...args: [((tx: Tx) => R | Promise<R>)?, Call?]): Promise<R> {
    checkComplete(args, ignore);
    const [callback, options] = args;
    if (hasReturned) throw jobLost();
    return await worker.client.transaction(async (tx) => {
      const keys = tx.at(holder.partition.prefix, bytes);
      // The read makes the commit conditional on the key, which a job leaves when it is completed or taken
      // from this worker (R92).
      if (holder.lock.lost.aborted || !(await keys.get(key))) throw jobLost();
      keys.delete(key);
      return callback?.(tx) as R;
    }, options);
  }

  const errors: unknown[] = [];
  const completionErrors: unknown[] = [];
  try {
    job = {
      id: idOf(name),
      value: await worker.store.codec.decode(stored.value.slice(), stored.contentType),
      attempt: name.used + 1,
      attempts: name.attempts,
      get signal() {
        // Reading `lost` checks the clock, because timers are late after a pause.
        if (holder.lock.lost.aborted) control.abort(jobLost());
        return control.signal;
      },
      complete(...args) {
        const completion = complete(...args);
        completions.push(completion.catch((error: unknown) => completionErrors.push(error)));
        return completion;
      },
    };
    await worker.handler(job);
  } catch (error) {
    errors.push(error);
  }
  hasReturned = true;
  await Promise.all(completions);
  forget();
  onReturn();
  // At most one call can succeed, and the others then do not matter.
  if (completionErrors.length === completions.length) errors.unshift(...completionErrors);
  if (errors.length === 0) return completions.length > 0 || holder.enqueue(stored);
  const move = failure(worker, stored, errors[0], !job);
  worker.report(errors[0], job, `job ${JSON.stringify(idOf(name))} threw ${JSON.stringify(move.error)}`);
  // A completion may have removed the job, or still may. This move then fails, and must fail no other.
  return completions.length > 0 ? holder.move([move]) : holder.enqueue(move);
}
