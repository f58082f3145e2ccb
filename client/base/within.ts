import { onAbort } from "./abort.ts";
import type { Seams } from "./seams.ts";

/** Thrown by `within` on a timeout. */
export const timedOut: unique symbol = Symbol("timed out");

/** The time limit of an attempt. It costs less than an `AbortController`. */
export interface Limit {
  readonly ms: number;
  /** Makes the attempt time out now. The attempt sets this. */
  expire?: (() => void) | undefined;
}

/** Node creates a signal when it is first read, which costs more than all the rest of `within`. */
type Work<T> = (control: Pick<AbortController, "signal">) => Promise<T>;

/**
 * Aborts `work` after `time`, in ms, or when `outer` aborts. Rejects then even if `work` ignores its signal.
 * @throws `timedOut`, or the reason of `outer`
 */
export function within<T>(
  { after }: Pick<Seams, "after">,
  time: number | Limit,
  outer: AbortSignal | undefined,
  work: Work<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    if (outer?.aborted) return reject(outer.reason);
    const limit: Limit = typeof time === "number" ? { ms: time } : time;
    const control = new AbortController();
    const end = (reason: unknown): void => {
      finish();
      reject(reason);
      control.abort(reason);
    };
    limit.expire = () => end(timedOut);
    const cancel = after(limit.ms, limit.expire);
    const forget = onAbort(outer, () => end(outer?.reason));
    const finish = (): void => {
      cancel();
      forget();
    };
    void work(control).then(resolve, reject).then(finish);
  });
}

/**
 * Like `within`, but a timeout is not an error.
 * @returns the result of `work`, or `timedOut`
 * @throws what `work` throws, or the reason of `outer`
 */
export async function atMost<T>(
  seams: Pick<Seams, "after">,
  ms: number,
  outer: AbortSignal | undefined,
  work: Work<T>,
): Promise<T | typeof timedOut> {
  try {
    return await within(seams, ms, outer, work);
  } catch (reason) {
    if (reason !== timedOut) throw reason;
    return timedOut;
  }
}

/**
 * Sleeps in the background: a simulation does not advance its clock for it.
 * @throws the signal's reason
 */
export function sleep(
  seams: Pick<Seams, "after">,
  ms: number,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  return atMost(seams, ms, signal, () => new Promise<never>(() => {}));
}

/**
 * Sleeps while a call awaits nothing else: a simulation advances its clock.
 * @throws the signal's reason
 */
export function pause(
  { after }: Pick<Seams, "after">,
  ms: number,
  signal: AbortSignal | undefined,
): Promise<unknown> {
  return sleep({ after: (delayMs, run) => after(delayMs, run, true) }, ms, signal);
}
