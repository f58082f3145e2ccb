import { KvorumError } from "../base/errors.ts";
import type { Call } from "../base/types.ts";
import type { Caller, Request } from "./caller.ts";
import { callJson } from "./space.ts";

/** How many of the client's timeouts a page may take. With the default of 10 s, that is a minute. */
const pageCallsMax = 6;

/**
 * Requests a page of a long operation, and repeats it while the cluster cannot serve it, so that one slow
 * page or a failover does not discard the pages before it (R138). The call's own `timeout` is a firm limit.
 * @param hasBegun - false if a failure loses no work, as for the first page of a read, which is not repeated
 * @param call - makes one call with `options`. It must be harmless to repeat, and learns whether an earlier
 * call may have been applied.
 * @throws the last error, or an earlier one whose outcome is `unknown` (R24)
 */
export async function retryPage<T>(
  caller: Caller,
  options: Call,
  hasBegun: boolean,
  call: (mayBeApplied: boolean) => Promise<T>,
): Promise<T> {
  let inDoubt: unknown;
  for (let calls = 1; ; calls++) {
    try {
      return await call(inDoubt !== undefined);
    } catch (error) {
      if (!KvorumError.is(error)) throw error;
      if (error.outcome === "unknown") inDoubt = error;
      const mayRepeat = (hasBegun || inDoubt) && caller.retries && options.timeout === undefined;
      // A call fails early rather than wait for a token's rate.
      const isTransient = error.retryable && error.code !== "rate_limited";
      if (!mayRepeat || !isTransient || calls === pageCallsMax) throw inDoubt ?? error;
    }
  }
}

/**
 * Requests a page of JSON by `retryPage`. The operation has begun if the request has a cursor.
 * @param call - returns the options of each call, if they share a deadline
 */
export function callPage<T>(
  caller: Caller,
  request: Request,
  options: Call,
  call = (): Call => options,
): Promise<T> {
  const hasBegun = request.query?.["cursor"] !== undefined;
  return retryPage(caller, options, hasBegun, () => callJson<T>(caller, request, call()));
}
