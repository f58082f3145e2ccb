import { setTimeout as delay } from "node:timers/promises";

export interface UntilOptions {
  /** A generous limit, which only ends a wait that would never finish. */
  readonly limitMs?: number;
  readonly everyMs?: number;
}

/**
 * Polls until the result is neither undefined nor false. An exception counts as "not yet".
 * @param what - describes the condition in the error message
 */
export async function until<T>(
  what: string,
  poll: () => T | Promise<T>,
  { limitMs = 60_000, everyMs = 50 }: UntilOptions = {},
): Promise<Exclude<T, undefined | false>> {
  const endMs = performance.now() + limitMs;
  let last: unknown = "it does not hold";
  for (;;) {
    try {
      const result = await poll();
      if (result !== undefined && result !== false) return result as Exclude<T, undefined | false>;
    } catch (error) {
      last = error instanceof Error ? error.message : error;
    }
    if (performance.now() > endMs) throw new Error(`gave up waiting until ${what}: ${String(last)}`);
    await delay(everyMs);
  }
}
