/** Adapts V8's compilers to a process that runs for long, and serves few requests (ADR 61). @module */
import { setFlagsFromString } from "node:v8";

/**
 * V8 waits for 400 calls of a function, and for 500 more after each change of its inline caches. At a few
 * requests a second, most code would then stay unoptimised for many minutes.
 */
const callsBeforeMaglev = 30;

/**
 * Lets Maglev, V8's quick optimising compiler, compile the code of rare requests too. It also keeps that
 * code: V8 would discard every function that has not run for 30 s, with all that it has learned about it.
 */
export function keepCodeOptimised(): void {
  setFlagsFromString(`--invocation-count-for-maglev=${callsBeforeMaglev}`);
  setFlagsFromString(`--minimum-invocations-after-ic-update=${callsBeforeMaglev}`);
  setFlagsFromString("--no-flush-bytecode");
}
