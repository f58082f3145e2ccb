import type { NodeResponse } from "#client/requests";
import { type Reply, replyOf } from "#client/requests";
import { type Api as CommonApi, linesOf } from "#proto/responses";
import type { Context } from "../command.ts";
import { CommandError, exitCodes } from "../exit-codes.ts";
import { CommandCaller } from "./caller.ts";
import { errorCode, type Request } from "./request.ts";

/** An idle stream sends a heartbeat every 5 s. */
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
      const headers = { ...request.headers, accept: "application/x-ndjson" };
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
  { stream }: NodeResponse,
): AsyncIterable<readonly string[]> {
  try {
    for await (const lines of linesOf(chunksOf(stream, Math.min(silenceMsMax, untilMs - io.nowMs())))) {
      yield lines;
      if (io.nowMs() >= untilMs) throw new Error("--timeout expired");
    }
  } catch (error) {
    throw new CommandError(exitCodes.unavailable, `the response was cut short: ${errorCode(error)}`);
  }
}

/** @throws Error if the server sends nothing for `silenceMs`; the consumer's time does not count */
async function* chunksOf(stream: NodeResponse["stream"], silenceMs: number): AsyncIterable<Uint8Array> {
  const arm = (): NodeJS.Timeout =>
    setTimeout(() => stream.destroy(new Error(`no data for ${Math.round(silenceMs)} ms`)), silenceMs);
  let timer = arm();
  try {
    for await (const chunk of stream) {
      clearTimeout(timer);
      yield chunk;
      timer = arm();
    }
  } finally {
    clearTimeout(timer);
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
