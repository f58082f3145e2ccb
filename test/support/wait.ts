import { setTimeout as delay } from "node:timers/promises";

export interface UntilOptions {
  /** A generous limit, which only ends a wait that would never finish. */
  readonly limitMs?: number;
  /** A fixed pause between polls, for a measurement or for a state that lasts only a moment. */
  readonly everyMs?: number;
}

/**
 * The default pause is a multiple of the poll's duration, within these bounds. A page of metrics or a command
 * costs so much CPU time that frequent polls would slow what they wait for.
 */
const pause = { perPoll: 10, msMin: 50, msMax: 500 };

/**
 * Polls until the result is neither undefined nor false. An exception counts as "not yet".
 * @param what - describes the condition in the error message
 */
export async function until<T>(
  what: string,
  poll: () => T | Promise<T>,
  { limitMs = 60_000, everyMs }: UntilOptions = {},
): Promise<Exclude<T, undefined | false>> {
  const endMs = performance.now() + limitMs;
  let last: unknown = "it does not hold";
  for (;;) {
    const startMs = performance.now();
    try {
      const result = await poll();
      if (result !== undefined && result !== false) return result as Exclude<T, undefined | false>;
    } catch (error) {
      last = error instanceof Error ? error.message : error;
    }
    if (performance.now() > endMs) throw new Error(`gave up waiting until ${what}: ${String(last)}`);
    const pauseMs = pause.perPoll * (performance.now() - startMs);
    await delay(everyMs ?? Math.min(Math.max(pauseMs, pause.msMin), pause.msMax));
  }
}
