import { timeout, tlsCa, tlsCert, tlsKey, token, url } from "../args/flags.ts";
import { pair, UsageError } from "../args/setting.ts";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { attempt, attemptMsMax, Failure, type Request } from "./attempt.ts";
import { type ClientTls, type HttpAnswer, HttpFailure, type HttpReply, wholeReply } from "./http-request.ts";
import { linesOf } from "./lines.ts";

export const defaultUrls: readonly string[] = ["http://127.0.0.1:7401"];
const defaultTimeoutMs = 5000;
const firstPauseMs = 100;
/** A stream that has nothing to tell says so every 5 s. */
const silenceMsMax = 15_000;

/**
 * The cluster behind `--url`: each address is tried in turn, as long as that cannot do anything twice, and all
 * of them again while that may help. A write whose outcome nobody knows is sent again under its id only.
 * `--timeout` bounds all that is asked of one `Api` together; without it each request has 5 s.
 */
export interface Api {
  /** @throws CommandError with the exit code that the failure stands for */
  call(request: Request): Promise<HttpReply>;
  /** The same, with the body as JSON. */
  json(request: Request): Promise<unknown>;
  /**
   * A JSON text a line, as they come: what arrives together comes together.
   * @param endless - `--timeout` bounds the wait for the answer to begin, not the answer
   * @throws CommandError at once or on the way
   */
  lines(request: Request, endless?: boolean): Promise<AsyncIterable<readonly string[]>>;
}

/** @param urls - in place of `--url` */
export function openApi(
  { values, io }: Pick<Context, "values" | "io">,
  urls: readonly string[] = values.get(url, defaultUrls),
): Api {
  const bearer = values.get(token);
  const readTls = tlsReader(values, io);
  const endMs = io.nowMs() + values.get(timeout, Number.POSITIVE_INFINITY);

  async function ask<T>(request: Request, read: (answer: HttpAnswer) => Promise<T>): Promise<T> {
    const repeatable = request.method === "GET" || request.id !== undefined || request.harmless === true;
    const untilMs = Number.isFinite(endMs) ? endMs : io.nowMs() + defaultTimeoutMs;
    const tls = await readTls();
    let last = new Failure(exitCodes.unavailable, "no time was left to ask");
    let doubt: Failure | undefined;
    for (let pauseMs = firstPauseMs; ; pauseMs *= 2) {
      let waitMs = 0;
      for (const [at, base] of urls.entries()) {
        // Those behind it get their turn, too.
        const timeoutMs = Math.min(attemptMsMax, (untilMs - io.nowMs()) / (urls.length - at));
        if (timeoutMs < 1) throw doubt ?? last;
        const tried = await attempt(base, { request, bearer, tls, timeoutMs, read });
        if (!(tried instanceof Failure)) return tried;
        if (tried.exitCode === exitCodes.unknown) request.onUnknown?.();
        if (doubt === undefined && tried.refusesId && request.id?.follow(tried.serverMs) === true) {
          waitMs = Math.max(waitMs, pauseMs);
          continue;
        }
        const again = repeatable && tried.problem.retryable !== false;
        if (tried.exitCode === exitCodes.unknown && again) doubt ??= tried;
        else if (tried.exitCode !== exitCodes.unavailable) throw tried.settles ? tried : (doubt ?? tried);
        if (tried.problem.retryable === true) {
          waitMs = Math.max(waitMs, pauseMs, tried.problem.retry_after_ms ?? 0);
        }
        last = tried;
      }
      if (doubt !== undefined) waitMs = Math.max(waitMs, pauseMs);
      if (waitMs === 0 || io.nowMs() + waitMs >= untilMs) throw doubt ?? last;
      await io.sleep(waitMs);
    }
  }

  async function* linesBefore(untilMs: number, answer: HttpAnswer): AsyncIterable<readonly string[]> {
    try {
      const silenceMs = Math.min(silenceMsMax, untilMs - io.nowMs());
      for await (const lines of linesOf(answer.chunks(silenceMs))) {
        yield lines;
        if (io.nowMs() >= untilMs) throw new HttpFailure("--timeout is over", true);
      }
    } catch (error) {
      if (!(error instanceof HttpFailure)) throw error;
      throw new CommandError(exitCodes.unavailable, `the answer broke off: ${error.message}`);
    }
  }

  const call = (request: Request): Promise<HttpReply> => ask(request, wholeReply);
  return {
    call,
    lines: (request, endless = false) => {
      const headers = { ...request.headers, accept: "application/x-ndjson" };
      return ask({ ...request, headers }, (answer) =>
        Promise.resolve(linesBefore(endless ? Number.POSITIVE_INFINITY : endMs, answer)),
      );
    },
    async json(request) {
      const { body } = await call(request);
      return parseAnswer(new TextDecoder().decode(body));
    },
  };
}

/** Reads what is needed for TLS, once. @returns throws UsageError for a file that cannot be read */
export function tlsReader(values: Context["values"], io: Context["io"]): () => Promise<ClientTls> {
  const certificate = pair(values, tlsCert, tlsKey);
  const files = { ca: values.get(tlsCa), cert: certificate?.[0], key: certificate?.[1] };
  let reading: Promise<ClientTls> | undefined;
  const read = async (): Promise<ClientTls> => {
    const found: Record<string, Buffer> = {};
    for (const [name, path] of Object.entries(files)) {
      if (path === undefined) continue;
      const { decodePem, TextError } = await import("#runtime");
      try {
        found[name] = Buffer.from(decodePem(path, await io.readFile(path)));
      } catch (error) {
        const why = error instanceof Error ? error.message : error;
        throw new UsageError(
          `--tls-${name}: ${error instanceof TextError ? "" : `${path} cannot be read: `}${why}`,
        );
      }
    }
    return found;
  };
  return () => {
    reading ??= read();
    return reading;
  };
}

/** @throws CommandError where something else than a cluster has answered */
export function parseAnswer(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new CommandError(exitCodes.failed, "the answer is not JSON: is this a Kvorum node?");
  }
}
