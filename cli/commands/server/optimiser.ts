import { setFlagsFromString } from "node:v8";
import { type Clock, IdleSampler } from "#runtime";

const periodMs = 250;
/** A period is busy if the event loop was idle for less than this share of it. */
const idleShareMin = 0.5;
/** Early optimisation needs this many periods in a row that are not busy. */
const quietPeriodsMin = 4;

/** V8's thresholds for optimising a function: after a few hundred calls, and its defaults. */
export const thresholds: Readonly<Record<"early" | "usual", readonly string[]>> =
  process.versions.node.startsWith("20.")
    ? { early: ["--interrupt-budget=2000"], usual: ["--interrupt-budget=67584"] }
    : {
        early: ["--invocation-count-for-turbofan=100", "--minimum-invocations-after-ic-update=50"],
        usual: ["--invocation-count-for-turbofan=3000", "--minimum-invocations-after-ic-update=500"],
      };

/**
 * Makes V8 optimise a function after a few hundred calls, while the process has time to spare. By default V8
 * waits for thousands, so a server with a hundred requests a second would run unoptimised code for many
 * minutes (ADR 61). A busy process keeps the default: it would compile all its functions at once, and the
 * compiler's threads would take the cores from the requests. V8 reads the flags each time it resets the call
 * counter of a function.
 */
export function optimiseEarly(
  clock: Pick<Clock, "after" | "nowMs" | "idleMs">,
  setFlag: (flag: string) => void = setFlagsFromString,
): void {
  let quietPeriods = 0;
  let current = thresholds.usual;
  const idle = new IdleSampler(clock);
  const watchPeriod = (): void => {
    clock.after(periodMs, () => {
      const idleShare = idle.take(clock.nowMs());
      quietPeriods = idleShare < idleShareMin ? 0 : quietPeriods + 1;
      const wanted = quietPeriods < quietPeriodsMin ? thresholds.usual : thresholds.early;
      if (wanted !== current) for (const flag of wanted) setFlag(flag);
      current = wanted;
      watchPeriod();
    });
  };
  watchPeriod();
}
