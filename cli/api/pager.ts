import { type Backoff, backoffMs } from "#client/shared";
import { timeout } from "../args/flags.ts";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { ConnectionError, RequestError } from "./request.ts";

/** How long a command goes on without a new page. */
const stallMsMax = 60_000;
/** The time limits of a page's requests. They grow, so that a page also completes on a slow cluster. */
const limits: Backoff = { minMs: 5_000, maxMs: 20_000 };
const pauses: Backoff = { minMs: 100, maxMs: 1_000 };
/** Waiting does not remove these errors, or the request has already waited. */
const lastingCodes: readonly (string | undefined)[] = ["rate_limited", "storage_full"];

/**
 * Requests the pages of one long operation. It repeats a page that the cluster cannot serve, so that a slow
 * page or a failover does not end the command (R138). `--timeout` bounds all pages together.
 */
export class Pager {
  readonly #io: Context["io"];
  readonly #endMs: number;
  readonly #beforeRepeat: () => void;
  #hasBegun: boolean;

  /**
   * @param beforeRepeat - may throw to end the operation, as after Ctrl-C
   * @param hasBegun - whether an earlier phase of the operation has reached the cluster
   */
  constructor(
    { values, io }: Pick<Context, "values" | "io">,
    beforeRepeat: () => void = () => {},
    hasBegun = false,
  ) {
    this.#io = io;
    this.#endMs = io.nowMs() + values.get(timeout, Number.POSITIVE_INFINITY);
    this.#beforeRepeat = beforeRepeat;
    this.#hasBegun = hasBegun;
  }

  /**
   * @param send - sends the request with this `defaultTimeoutMs`. It must be harmless to repeat.
   * @throws CommandError of the last request, with the exit code `unknown` if any may have been applied (R24)
   */
  async page<T>(send: (defaultTimeoutMs: number) => Promise<T>): Promise<T> {
    const io = this.#io;
    const untilMs = Math.min(this.#endMs, io.nowMs() + stallMsMax);
    let isInDoubt = false;
    for (let repeats = 0; ; repeats++) {
      try {
        if (repeats > 0) this.#beforeRepeat();
        const page = await send(backoffMs(limits, repeats));
        this.#hasBegun = true;
        return page;
      } catch (error) {
        if (!(error instanceof CommandError)) throw error;
        isInDoubt ||= error.exitCode === exitCodes.unknown;
        const pauseMs = backoffMs(pauses, repeats);
        if (!isTransient(error, this.#hasBegun || isInDoubt) || io.nowMs() + pauseMs >= untilMs)
          throw isInDoubt ? inDoubt(error) : error;
        await io.sleep(pauseMs);
      }
    }
  }
}

/** Before any work is at stake, a wrong address or a shard without a quorum is reported at once. */
function isTransient(error: CommandError, hasBegun: boolean): boolean {
  if (error.exitCode !== exitCodes.unavailable && error.exitCode !== exitCodes.unknown) return false;
  const { code, retryable } = error instanceof RequestError ? error.problem : { code: "", retryable: true };
  if (retryable === false || lastingCodes.includes(code)) return false;
  return hasBegun || !(error instanceof ConnectionError || code === "unavailable");
}

function inDoubt(error: CommandError): CommandError {
  return new RequestError(
    exitCodes.unknown,
    error.message,
    error instanceof RequestError ? error.problem : {},
  );
}
