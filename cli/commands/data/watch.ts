import { formatTime } from "#proto/times";
import { openApi, parseResponse } from "../../api/api.ts";
import { asDocument, type Document } from "../../api/documents.ts";
import { pathOf } from "../../api/keys.ts";
import type { Query } from "../../api/request.ts";
import { initial, json, order, prefix } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { plainText } from "../../output/values.ts";
import { WatchProgram } from "./watch-program.ts";

/** The delay before each reconnect. */
const pauseMs = 500;

/** `kvorum watch [KEY] [--prefix PREFIX] [-- CMD…]`, until it is interrupted. */
export const watch: Run = (context) => {
  const { io, passed } = context;
  const handler = passed.length === 0 ? undefined : new WatchProgram(context);
  const stop = new AbortController();
  const stopped = new Promise<number>((resolve) => {
    io.onStop(() => {
      stop.abort();
      const ended = handler?.stop() ?? Promise.resolve();
      ended.then(() => resolve(exitCodes.ok));
    });
  });
  return Promise.race([stopped, follow(context, handler, stop.signal)]);
};

async function follow(
  context: Context,
  handler: WatchProgram | undefined,
  signal: AbortSignal,
): Promise<number> {
  const { io } = context;
  const asJson = context.values.get(json, false);
  for await (const event of eventsOf(context, signal)) {
    if (handler !== undefined) await handler.run(event);
    else {
      io.out(`${asJson ? JSON.stringify(event) : eventText(event)}\n`);
      await io.flushed();
    }
  }
  return exitCodes.ok;
}

/**
 * Yields changes, and resumes after the last one when a response breaks off. It does not reconnect after
 * `signal`.
 */
async function* eventsOf(context: Context, signal: AbortSignal): AsyncIterable<Document> {
  const { io } = context;
  const path = pathOf(context, "watch");
  const range = { ...rangeOf(context), order: context.values.get(order) };
  const isInitial = context.values.get(initial, false);
  let query: Query = { ...range, initial: isInitial ? "true" : undefined };
  /** In commit order, the keys are a state that existed only from `ready` on, so it is reported. */
  let isReadyDue = isInitial && range.order !== undefined;
  let isLost = false;
  let behind = "";
  while (!signal.aborted) {
    try {
      for await (const lines of await openApi(context).lines({ method: "GET", path, query }, true)) {
        isLost = false;
        for (const event of lines.map((line) => asDocument(parseResponse(line)))) {
          const { type, token } = event;
          if (type === "problem") throw errorOf(event);
          if (type !== "progress") yield event;
          else if (isReadyDue && event["ready"] === true) {
            isReadyDue = false;
            yield { type: "ready", token, time: event["time"] };
          }
          if (type === "progress" && behindText(event) !== behind) {
            behind = behindText(event);
            io.err(`kvorum: ${behind || "all shards are available again"}\n`);
          }
          if (typeof token === "string") query = { ...range, from: token };
        }
      }
    } catch (error) {
      const isTransient = error instanceof CommandError && error.exitCode === exitCodes.unavailable;
      if (query["from"] === undefined || !isTransient) throw error;
      if (!isLost) io.err(`kvorum: ${error.message}; reconnecting\n`);
      isLost = true;
    }
    await io.sleep(pauseMs);
  }
}

/** Describes the unavailable shards that a progress event reports; empty if there are none. */
function behindText({ behind }: Document): string {
  if (!Array.isArray(behind) || behind.length === 0) return "";
  const shards = behind.map((range) => asDocument(range)["shard"]).join(", ");
  return `changes are delayed in unavailable shards: ${shards}`;
}

function rangeOf({ values, args }: Context): Query {
  const [key] = args;
  const keyPrefix = values.get(prefix);
  if (key !== undefined && keyPrefix !== undefined)
    throw new UsageError("watch: give a key or --prefix, not both");
  return key === undefined ? { prefix: keyPrefix ?? "" } : { key };
}

/** The error that ended a stream. A watch cannot resume once its position is compacted. */
function errorOf({ code, detail }: Document): CommandError {
  const exitCode = code === "compacted" ? exitCodes.failed : exitCodes.unavailable;
  return new CommandError(exitCode, `${code}: ${detail}`);
}

/** A transaction has a line for each change, and a last one that commits them. */
function eventText({ type, key, value, time, id, changes }: Document): string {
  if (type === "ready") return `ready\t${formatTime(Number(time))}`;
  if (Array.isArray(changes))
    return [
      ...changes.map(asDocument).map(eventText),
      `commit\t${formatTime(Number(time))}\t${plainText(id)}`,
    ].join("\n");
  return [type, key, ...(value === undefined ? [] : [value])].map(plainText).join("\t");
}
