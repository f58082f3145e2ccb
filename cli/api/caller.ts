import {
  Caller,
  type CallOptions,
  type CallPolicy,
  defaultSeams,
  type HttpFetch,
  nodeTransport,
  type Reader,
} from "#client/requests";
import { timeout, token, url } from "../args/flags.ts";
import { UsageError } from "../args/setting.ts";
import type { Context, Io } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { mayStartAgain, type Request, RequestError, RetryPolicy, targetOf } from "./request.ts";
import { type ClientTls, tlsReader } from "./tls.ts";

export const defaultUrls: readonly string[] = ["http://127.0.0.1:7401"];
const defaultTimeoutMs = 5000;
/**
 * The longest deadline that a server accepts, plus time for its response. A server that is silent for longer
 * is stuck.
 */
const attemptMsMax = 60_500;
/** Without `--timeout`, how long one request waits for its token's rate. */
const rateWaitMsMax = 600_000;
/** The client's limit for a call of several requests. It is long, because each request has its own. */
const seriesMsMax = 86_400_000;

/** The options of a `Caller` that the flags decide, except its timeout. */
interface Connection {
  readonly urls: readonly string[];
  readonly token: () => string | undefined;
  readonly retry: true;
  readonly seams: typeof defaultSeams;
  readonly fetch: HttpFetch;
  /** Reads the TLS files once. It rejects with a UsageError if they are unusable. */
  readonly open: () => Promise<HttpFetch>;
}

/** @param given - overrides `--url` */
export function connectionOf(
  { values, io }: Pick<Context, "values" | "io">,
  given: readonly string[] = values.get(url, defaultUrls),
): Connection {
  const urls = given.map((base) => base.replace(/\/+$/, ""));
  const readTls = tlsReader(values, io);
  let transport: HttpFetch | undefined;
  const open = async (): Promise<HttpFetch> => {
    const tls = await readTls();
    transport ??= transportOf(tls, io);
    return transport;
  };
  const fetch: HttpFetch = async (target, init) => (await open())(target, init);
  fetch.onSilence = (address, silentMs) => transport?.onSilence?.(address, silentMs);
  return { urls, token: () => values.get(token), retry: true, seams: defaultSeams, fetch, open };
}

function transportOf(tls: ClientTls, { nowMs }: Io): HttpFetch {
  try {
    return nodeTransport({ tls, batching: false, nowMs });
  } catch (error) {
    throw new UsageError(
      `--tls-cert and --tls-key are no certificate with its key: ${(error as Error).message}`,
    );
  }
}

/** The time limit of each request of a command that has no limit as a whole. */
export function requestTimeoutMs(values: Context["values"]): number {
  return values.get(timeout, defaultTimeoutMs);
}

/**
 * The client's `Caller` for the cluster at `--url`, with the command's TLS files and `RetryPolicy`.
 * `--timeout` bounds all its requests together; without it, each request has its `defaultTimeoutMs`.
 */
export class CommandCaller extends Caller {
  /** When `--timeout` expires. Without the flag it is infinite. */
  readonly endMs: number;
  readonly #io: Io;
  readonly #urls: readonly string[];
  readonly #open: () => Promise<HttpFetch>;
  #hasReportedRate = false;
  #hasResponded = false;

  /** @param given - overrides `--url` */
  constructor({ values, io }: Pick<Context, "values" | "io">, given?: readonly string[]) {
    const { open, ...options } = connectionOf({ values, io }, given);
    super({ ...options, timeoutMs: seriesMsMax });
    this.endMs = io.nowMs() + values.get(timeout, Number.POSITIVE_INFINITY);
    this.#io = io;
    this.#urls = options.urls;
    this.#open = open;
  }

  /**
   * A large batch can use up a rate for longer than the default timeout, so that wait is not part of it.
   * @throws CommandError with the exit code of the failure, or UsageError if a TLS file cannot be read
   */
  async send<T>(request: Request, read: Reader<T>, options: CallOptions = {}): Promise<T> {
    const io = this.#io;
    const untilMs = Number.isFinite(this.endMs) ? this.endMs : io.nowMs() + rateWaitMsMax;
    let attempts = 0;
    const attempt = (): Request => (attempts++ === 0 ? request : { ...request, ...request.rebuild?.() });
    for (;;) {
      try {
        const result = await this.#sendWithinTimeout(request, attempt, read, options);
        this.#hasResponded = true;
        return result;
      } catch (error) {
        if (!(error instanceof RequestError) || !mayStartAgain(request, error)) throw error;
        const waitMs = error.problem.retry_after_ms ?? 1_000;
        if (io.nowMs() + waitMs >= untilMs) throw error;
        if (!this.#hasReportedRate && waitMs >= 1_000) io.err(`waiting: ${error.problem.detail}\n`);
        this.#hasReportedRate ||= waitMs >= 1_000;
        await io.sleep(waitMs);
      }
    }
  }

  /** @param attempt - returns the request as the next attempt sends it */
  async #sendWithinTimeout<T>(
    request: Request,
    attempt: () => Request,
    read: Reader<T>,
    options: CallOptions,
  ): Promise<T> {
    // Within an attempt, an unreadable file would look like a failed connection.
    const transport = await this.#open();
    const retries = new RetryPolicy(request, this.#urls, this.#hasResponded);
    const ownTimeoutMs = request.defaultTimeoutMs ?? defaultTimeoutMs;
    const timeoutMs = Number.isFinite(this.endMs) ? this.endMs - this.#io.nowMs() : ownTimeoutMs;
    if (timeoutMs < 1) throw retries.error;
    const path = targetOf(request);
    const policy: CallPolicy = {
      first: 0,
      hedging: retries.isRepeatable,
      goesOn: (failure, base) => retries.goesOn(failure, base),
      seams: attemptSeams(this.#io),
      fetch: (target, init) => {
        const next = attempt();
        const address = target.replace(path, () => targetOf(next));
        return transport(address, { ...init, body: next.body ?? null, onConnect: retries.onConnect });
      },
    };
    const { idempotencyKey, query: _, ...rest } = request;
    const call = { ...options, idempotencyKey, timeout: timeoutMs };
    return super.open({ ...rest, path }, call, read, policy).catch((error: Error) => {
      // A header that cannot be sent.
      if (error instanceof TypeError) throw new CommandError(exitCodes.failed, error.message);
      throw error.name === "KvorumError" ? retries.error : error;
    });
  }
}

/** A call's timers are either the time limit of an attempt or, if awaited, the back-off before the next. */
function attemptSeams(io: Io): CallPolicy["seams"] {
  return {
    ...defaultSeams,
    nowMs: io.nowMs,
    after(delayMs, run, isAwaited) {
      if (isAwaited !== true) return defaultSeams.after(Math.min(delayMs, attemptMsMax), run);
      void io.sleep(delayMs).then(run);
      return () => {};
    },
  };
}
