/**
 * The clock and the timers of real connections in Node. A test runner's fake timers do not stop the servers,
 * so they must neither stop a call's retries nor end it early.
 * @module
 */
import type { Seams } from "../../base/seams.ts";
import { timerMsOf } from "./defaults.ts";

const { performance } = process.getBuiltinModule("perf_hooks");
/** Vitest and Jest leave this alone, whereas Vitest replaces even the exports of `node:timers`. */
const { scheduler } = process.getBuiltinModule("timers/promises");

export const realTime: Pick<Seams, "nowMs" | "after"> = {
  nowMs: () => performance.now(),
  after(delayMs, run, _isAwaited, isWeak) {
    // Both runners mark their function with its clock. Otherwise `scheduler` is avoided, because it needs an
    // `AbortController`, which is expensive for a timer of every call.
    if ("clock" in setTimeout) return schedule(timerMsOf(delayMs), run, isWeak);
    const timer = setTimeout(run, timerMsOf(delayMs));
    if (isWeak) timer.unref?.();
    // The global may be fake by the time of the cancellation.
    const clear = clearTimeout;
    return () => clear(timer);
  },
};

function schedule(delayMs: number, run: () => void, isWeak = false): () => void {
  const control = new AbortController();
  const options = { signal: control.signal, ref: !isWeak };
  scheduler.wait(delayMs, options).then(run, () => {});
  return () => control.abort();
}
