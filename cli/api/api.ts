import { type HttpResponse, type Reply, replyOf } from "#client/requests";
import { type Api as CommonApi, linesOf } from "#proto/responses";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { CommandCaller } from "./caller.ts";
import { errorCode, type Request } from "./request.ts";

/** An idle watch sends a heartbeat every 5 s, and a scan that omits keys at least every 10 s. */
const silenceMsMax = 15_000;

/**
 * The responses of a `CommandCaller` as the server sends them, for commands that print or store them. Every
 * method throws a CommandError with the exit code of the failure.
 */
export type Api = CommonApi<Request, Reply>;

/** @param urls - overrides `--url` */
export function openApi(context: Pick<Context, "values" | "io">, urls?: readonly string[]): Api {
  const caller = new CommandCaller(context, urls);
  const call = (request: Request): Promise<Reply> => caller.send(request, replyOf);
  return {
    call,
    json: async (request) => parseResponse(new TextDecoder().decode((await call(request)).body)),
    lines: (request, endless = false) => {
      const headers = { ...request.headers, accept: "application/x-ndjson", "kvorum-heartbeat": "1" };
      const untilMs = endless ? Number.POSITIVE_INFINITY : caller.endMs;
      return caller.send({ ...request, headers }, async (response) =>
        linesBefore(context.io, untilMs, response),
      );
    },
  };
}

async function* linesBefore(
  io: Context["io"],
  untilMs: number,
  response: HttpResponse,
): AsyncIterable<readonly string[]> {
  try {
    yield* linesOf(
      chunksOf(response, Math.min(silenceMsMax, untilMs - io.nowMs()), () => io.nowMs() >= untilMs),
    );
  } catch (error) {
    throw new CommandError(exitCodes.unavailable, `the response was cut short: ${errorCode(error)}`);
  }
}

/** @throws Error once `isLate`, or if the server is silent for `silenceMs` while the consumer waits */
async function* chunksOf(
  { body }: HttpResponse,
  silenceMs: number,
  isLate: () => boolean,
): AsyncIterable<Uint8Array> {
  const reader = body?.getReader();
  const onSilence = (): void => void reader?.cancel(new Error(`no data for ${Math.round(silenceMs)} ms`));
  try {
    for (;;) {
      const timer = setTimeout(onSilence, silenceMs);
      const chunk = await reader?.read().finally(() => clearTimeout(timer));
      if (chunk?.value === undefined) return;
      yield chunk.value;
      if (isLate()) throw new Error("--timeout expired");
    }
  } finally {
    await reader?.cancel();
  }
}

/** @throws CommandError if the text is not JSON, as when the server is not Kvorum */
export function parseResponse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new CommandError(exitCodes.failed, "the response is not JSON: is this a Kvorum node?");
  }
}
