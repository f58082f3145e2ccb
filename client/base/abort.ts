import { getOrCreate } from "./maps.ts";

/** The callbacks that wait for one signal, as its only listener. */
class Callbacks extends Set<() => void> {
  readonly runAll = (): void => {
    for (const run of this) run();
  };
}

const waiting = new WeakMap<AbortSignal, Callbacks>();

/**
 * Calls `run` when `signal` aborts. All callbacks of a signal share one listener, which is removed with the
 * last of them. A listener for each would make Node warn of a leak at the eleventh, and take quadratic time
 * to add.
 * @returns a function that removes the callback
 */
export function onAbort(signal: AbortSignal | undefined, run: () => void): () => void {
  if (!signal) return ignore;
  const callbacks = getOrCreate(waiting, signal, () => new Callbacks());
  if (callbacks.size === 0) signal.addEventListener("abort", callbacks.runAll);
  callbacks.add(run);
  return () => {
    if (callbacks.delete(run) && callbacks.size === 0) signal.removeEventListener("abort", callbacks.runAll);
  };
}

function ignore(): void {}
