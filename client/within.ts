import type { Seams } from "./seams.ts";

/** `within` was over. */
export const timedOut: unique symbol = Symbol("timed out");

/**
 * Ends `work` after `ms` or with `outer`, whichever is first, also where it does not listen to its signal.
 * @throws `timedOut`, or the reason of `outer`
 */
export function within<T>(
  { after }: Pick<Seams, "after">,
  ms: number,
  outer: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const control = new AbortController();
    const end = (reason: unknown): void => {
      finish();
      reject(reason);
      control.abort(reason);
    };
    const stop = (): void => end(outer?.reason);
    const cancel = after(ms, () => end(timedOut));
    const finish = (): void => {
      cancel();
      outer?.removeEventListener("abort", stop);
    };
    if (outer?.aborted) return stop();
    outer?.addEventListener("abort", stop);
    work(control.signal).then(resolve, reject).finally(finish);
  });
}

/** The same where it is no failure that the time is over. @throws what `work` throws, or the reason of `outer` */
export async function atMost(
  seams: Pick<Seams, "after">,
  ms: number,
  outer: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  try {
    await within(seams, ms, outer, work);
  } catch (reason) {
    if (reason !== timedOut) throw reason;
  }
}

/** Beside what the program does meanwhile. @throws the signal's reason */
export function rest(
  seams: Pick<Seams, "after">,
  ms: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  return atMost(seams, ms, signal, () => new Promise<never>(() => {}));
}

/** While a call waits for nothing else. @throws the signal's reason */
export function pause(
  { after }: Pick<Seams, "after">,
  ms: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  return rest({ after: (delayMs, run) => after(delayMs, run, true) }, ms, signal);
}
