import { onAbort } from "../base/abort.ts";
import { KvorumError, unavailableShardOf } from "../base/errors.ts";
import { handlesOf } from "../base/handles.ts";
import type { Seams } from "../base/seams.ts";
import type {
  BehindRange,
  Change,
  Entry,
  Key,
  KeyChange,
  LiveStatus,
  Ordered,
  OrderedChange,
  Watch,
  WatchOptions,
} from "../base/types.ts";
import { pause } from "../base/within.ts";
import { errorOfProblem, type Problem } from "../requests/failure.ts";
import type { ScannedItem } from "../requests/scan.ts";
import type { Space } from "../requests/space.ts";
import type { HttpResponse } from "../requests/transport/http.ts";
import { outsideTransaction } from "../transactions/outside-writes.ts";
import { fromJson, type JsonBytes, textOf, toBytes } from "../values/bytes.ts";
import { bareEntry } from "../values/entry.ts";

/** Servers send an event at least every 5 s. A connection that is idle for this long is presumed dead. */
const idleTimeoutMs = 12_000;
/** Delay before reconnecting. */
const pauseMs = 100;
/** The reason with which an iterator's `return`, or the client's `close`, aborts a watch. */
const returned = Symbol("returned");

/** An event from the server, or a `reset` that the client generates. */
interface Line extends ScannedItem, Omit<Problem, "type" | "revision"> {
  readonly type: KeyChange<unknown>["type"] | "transaction" | "reset" | "progress" | "problem";
  readonly token: string;
  readonly ready?: boolean;
  readonly behind?: readonly {
    readonly shard: number;
    readonly start?: JsonBytes;
    readonly end?: JsonBytes;
  }[];
  /** The fields of a transaction. A `progress` in commit order has `time` too. */
  readonly time?: number;
  readonly id?: string;
  readonly changes?: readonly Line[];
}

/** An event of either kind of watch. */
export type AnyChange<T> = Change<T> | OrderedChange<T>;

/** Decodes the keys and values of a watch. */
export interface Reading<T> {
  /** Filters the changes, if the server watches more keys than the caller asked for. */
  readonly includes?: ((key: JsonBytes) => boolean) | undefined;
  readonly key: (key: JsonBytes) => Key;
  /** @returns null for an item that is skipped */
  readonly entry: (item: ScannedItem) => Promise<Entry<T> | null>;
}

/** A watch that reconnects as needed, and resumes after the last event that it received. */
export class KeyWatch<T> implements Watch<T, AnyChange<T>> {
  declare token: string | undefined;
  /** For a live map: called for each event of a connection, and after the connection is lost. */
  declare onStatus?: (status: LiveStatus) => void;
  /** For a live map: returns the entry that stands for a value which the codec rejects. */
  declare onRejected?: (entry: Entry<undefined>, error: unknown) => Entry<T>;
  readonly #space: Space;
  readonly #selector: string;
  readonly #options: WatchOptions & Partial<Ordered>;
  readonly #reading: Reading<T>;
  /** The last report of the ranges that are behind; empty if none is. */
  #behind = "";

  constructor(space: Space, selector: string, options: WatchOptions & Partial<Ordered>, reading: Reading<T>) {
    this.#space = space;
    this.#selector = selector;
    this.#options = options;
    this.#reading = reading;
    this.token = options.from;
  }

  [Symbol.asyncIterator](): AsyncGenerator<AnyChange<T>> {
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
  async *#changes(ended: AbortController): AsyncGenerator<AnyChange<T>> {
    const { signal } = this.#options;
    signal?.throwIfAborted();
    const remove = handlesOf(this.#space.caller).others.add(() => ended.abort(returned));
    // The consumer may never ask for another change.
    onAbort(ended.signal, remove);
    const forget = onAbort(signal, () => ended.abort(signal?.reason));
    try {
      yield* this.#decoded(ended.signal);
    } catch (error) {
      if (error !== returned) throw error;
    } finally {
      forget();
      remove();
    }
  }

  async *#decoded(signal: AbortSignal): AsyncGenerator<AnyChange<T>> {
    let isNew = this.token === undefined && this.#options.initial !== true;
    let isReady = false;
    for await (const line of this.#lines(signal)) {
      const { type, token, time = 0, id = "" } = line;
      if (type === "transaction") {
        const changes: KeyChange<T>[] = [];
        for (const item of line.changes ?? []) {
          const change = await this.#changeOf(item);
          if (change) changes.push(change);
        }
        yield { type, token, time, id, changes };
      } else if (type === "reset") {
        isReady = false;
        yield { type, token };
      } else if (type === "put" || type === "delete" || type === "expire") {
        const change = await this.#changeOf(line);
        if (change && change.type !== "touch") yield { ...change, token };
      } else if (isNew || (line.ready && !isReady)) {
        // In commit order, the server reports `ready` again after each reconnect.
        isNew = false;
        isReady = true;
        yield { type: "ready", token };
      }
    }
  }

  /** @returns null for a change that is filtered out or skipped */
  async #changeOf(line: Line): Promise<KeyChange<T> | null> {
    const { type, revision } = line;
    if (this.#reading.includes?.(line.key) === false) return null;
    if (type === "delete" || type === "expire") {
      const key = this.#reading.key(line.key);
      return { type, key: textOf(key), keyBytes: toBytes(key), revision };
    }
    let entry: Entry<T> | null;
    try {
      // This may call `onInvalid`.
      entry = await outsideTransaction(() => this.#reading.entry(line));
    } catch (error) {
      if (this.onRejected === undefined) throw error;
      entry = this.onRejected(bareEntry(this.#reading.key(line.key), line), error);
    }
    return entry && { type: type === "touch" ? type : "put", entry };
  }

  #report(behind: NonNullable<Line["behind"]>): void {
    const text = behind.length === 0 ? "" : JSON.stringify(behind);
    if (text === this.#behind) return;
    this.#behind = text;
    const shards = behind.map(({ shard }) => shard).join(", ");
    const { onBehind } = this.#options;
    const ranges = behind.map(
      ({ shard, start, end }): BehindRange => ({
        shard,
        ...(start !== undefined && { start: textOf(fromJson(start)) }),
        ...(end !== undefined && { end: textOf(fromJson(end)) }),
      }),
    );
    if (onBehind) outsideTransaction(() => onBehind(ranges));
    else if (shards)
      this.#space.caller.seams.warn?.(`watch: changes are delayed in unavailable shards: ${shards}`, true);
  }

  async *#lines(signal: AbortSignal): AsyncGenerator<Line> {
    const { caller, path } = this.#space;
    const { onCompacted, order } = this.#options;
    let { initial } = this.#options;
    for (let hasConnected = false; ;) {
      const request = {
        method: "GET",
        path: `${path}/watch?${this.#selector}`,
        query: { from: this.token, initial, order },
        headers: { accept: "application/x-ndjson" },
        hedging: true,
      } as const;
      try {
        const open = () => caller.open(request, { ...this.#options, signal }, async (response) => response);
        // A watch may reconnect days after the trace that opened it has ended.
        const stream = await (hasConnected ? caller.tracer.untraced(open) : open());
        hasConnected = true;
        for await (const line of linesOf(stream, caller.seams, signal)) {
          if (line.type === "problem") throw errorOfProblem(line);
          this.token = line.token;
          if (line.type === "progress") this.#report(line.behind ?? []);
          this.onStatus?.(this.#behind ? "reconnecting" : "connected");
          yield line;
        }
      } catch (error) {
        if (!KvorumError.is(error)) throw error;
        if (error.code === "compacted" && onCompacted !== "throw") {
          yield { type: "reset", token: this.token ?? "", key: "", revision: 0 };
          this.token = undefined;
          initial = true;
        } else if (!hasConnected || !error.retryable) throw error;
        // The watch cannot resume without the shard, so all its keys are behind.
        const shard = unavailableShardOf(error);
        if (shard !== undefined) this.#report([{ shard }]);
      }
      this.onStatus?.("reconnecting");
      await pause(caller.seams, caller.jittered(pauseMs), signal);
    }
  }
}

/**
 * Parses NDJSON until the connection ends or goes idle.
 * @throws the signal's reason
 */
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
      signal.throwIfAborted();
      // Closing the reader ends its pending read.
      const cancel = seams.after(idleTimeoutMs, close);
      const part = await reader.read().catch(() => undefined);
      cancel();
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
