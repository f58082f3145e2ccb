import { setFlagsFromString } from "node:v8";
import type { Clock } from "#runtime";

/** The code of start-up and of the first elections is not worth compiling. */
const delayMs = 3_000;

/**
 * Makes V8 optimise a function after a few hundred calls. By default it waits for thousands, so a server
 * with a hundred requests a second would run unoptimised code for many minutes (ADR 61). V8 reads the flags
 * each time it resets the call counter of a function.
 */
export function optimiseEarly(
  clock: Pick<Clock, "after">,
  setFlag: (flag: string) => void = setFlagsFromString,
): void {
  const flags = process.versions.node.startsWith("20.")
    ? ["--interrupt-budget=2000"]
    : ["--invocation-count-for-turbofan=100", "--minimum-invocations-after-ic-update=50"];
  clock.after(delayMs, () => {
    for (const flag of flags) setFlag(flag);
  });
}
