import { onAbort } from "../base/abort.ts";
import { KvorumError } from "../base/errors.ts";
import type { Seams } from "../base/seams.ts";
import type { Change, Entry, Key, Watch, WatchOptions } from "../base/types.ts";
import { pause, within } from "../base/within.ts";
import { errorOfProblem, type Problem } from "../calls/failure.ts";
import type { Space } from "../calls/space.ts";
import type { HttpResponse } from "../transport/http.ts";
import { type JsonBytes, textOf, toBytes } from "../values/bytes.ts";
import type { ScannedItem } from "./scan.ts";

/** Servers send an event at least every 5 s. A connection that is idle for this long is presumed dead. */
const idleTimeoutMs = 12_000;
/** Delay before reconnecting. */
const pauseMs = 100;
/** The reason with which an iterator's `return` aborts its watch. */
const returned = Symbol("returned");

/** An event from the server, or a `reset` that the client generates. */
interface Line extends ScannedItem, Omit<Problem, "type" | "revision"> {
  readonly type: Exclude<Change<unknown>["type"], "ready"> | "progress" | "problem";
  readonly token: string;
  readonly ready?: boolean;
}

/** Decodes the keys and values of a watch. */
export interface Reading<T> {
  /** Filters the changes, if the server watches more keys than the caller asked for. */
  readonly includes?: ((key: JsonBytes) => boolean) | undefined;
  readonly key: (key: JsonBytes) => Key;
  /** @returns null for an item that is skipped */
  readonly entry: (item: ScannedItem) => Promise<Entry<T> | null>;
}

/** A watch that reconnects as needed, and resumes after the last event that it received. */
export class KeyWatch<T> implements Watch<T> {
  declare token: string | undefined;
  readonly #space: Space;
  readonly #selector: string;
  readonly #options: WatchOptions;
  readonly #reading: Reading<T>;

  constructor(space: Space, selector: string, options: WatchOptions, reading: Reading<T>) {
    this.#space = space;
    this.#selector = selector;
    this.#options = options;
    this.#reading = reading;
    this.token = options.from;
  }

  [Symbol.asyncIterator](): AsyncGenerator<Change<T>> {
    const ended = new AbortController();
    const changes = this.#changes(ended);
    const finish = changes.return.bind(changes);
    // A generator queues `return` behind a pending `next`, which on an idle watch never settles.
    changes.return = (value) => {
      ended.abort(returned);
      return finish(value);
    };
    return changes;
  }

  /** @param ended - aborted here when the caller's signal aborts */
  async *#changes(ended: AbortController): AsyncGenerator<Change<T>> {
    const { signal } = this.#options;
    signal?.throwIfAborted();
    const forget = onAbort(signal, () => ended.abort(signal?.reason));
    try {
      yield* this.#decoded(ended.signal);
    } catch (error) {
      if (error !== returned) throw error;
    } finally {
      forget();
    }
  }

  async *#decoded(signal: AbortSignal): AsyncGenerator<Change<T>> {
    let isNew = this.token === undefined && this.#options.initial !== true;
    for await (const line of this.#lines(signal)) {
      const { type, token, revision } = line;
      const isChange = type === "put" || type === "delete" || type === "expire";
      if (isChange && this.#reading.includes?.(line.key) === false) continue;
      if (type === "put") {
        const entry = await this.#reading.entry(line);
        if (entry !== null) yield { type, token, entry };
      } else if (type === "delete" || type === "expire") {
        const key = this.#reading.key(line.key);
        yield { type, token, key: textOf(key), keyBytes: toBytes(key), revision };
      } else if (type === "reset") yield { type, token };
      else if (isNew || line.ready === true) {
        isNew = false;
        yield { type: "ready", token };
      }
    }
  }

  async *#lines(signal: AbortSignal): AsyncGenerator<Line> {
    const { caller, path } = this.#space;
    const { onCompacted } = this.#options;
    const headers = { accept: "application/x-ndjson" };
    let { initial } = this.#options;
    for (let hasConnected = false; ; ) {
      const query = { from: this.token, initial };
      const request = { method: "GET", path: `${path}/watch?${this.#selector}`, query, headers } as const;
      try {
        const stream = await caller.open(request, { ...this.#options, signal }, (response) =>
          Promise.resolve(response),
        );
        hasConnected = true;
        for await (const line of linesOf(stream, caller.seams, signal)) {
          if (line.type === "problem") throw errorOfProblem(line);
          this.token = line.token;
          yield line;
        }
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        if (error.code === "compacted" && onCompacted !== "throw") {
          yield { type: "reset", token: this.token ?? "", key: "", revision: 0 };
          this.token = undefined;
          initial = true;
        } else if (!hasConnected || !error.retryable) throw error;
      }
      await pause(caller.seams, caller.jittered(pauseMs), signal);
    }
  }
}

/** Parses NDJSON until the connection ends or goes idle. @throws the signal's reason */
async function* linesOf(
  { body }: HttpResponse,
  seams: Pick<Seams, "after">,
  signal: AbortSignal,
): AsyncGenerator<Line> {
  const reader = body?.getReader();
  if (reader === undefined) return;
  const decoder = new TextDecoder();
  let rest = "";
  const close = (): void => void reader.cancel().catch(() => {});
  // The consumer may never ask for another line.
  const forget = onAbort(signal, close);
  try {
    for (;;) {
      const part = await within(seams, idleTimeoutMs, signal, () => reader.read()).catch(() => undefined);
      signal.throwIfAborted();
      if (part?.value === undefined) return;
      const text = decoder.decode(part.value, { stream: true });
      const end = text.lastIndexOf("\n");
      const whole = end < 0 ? [] : (rest + text.slice(0, end)).split("\n");
      rest = end < 0 ? rest + text : text.slice(end + 1);
      for (const line of whole) {
        signal.throwIfAborted();
        yield JSON.parse(line);
      }
    }
  } finally {
    forget();
    close();
  }
}
