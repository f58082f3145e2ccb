import type { Change, Code } from "#proto";
import type { BehindRange, WatchEvent, WatchedChange, WatchListener } from "#router/routing";
import type { Cancel, Clock } from "#runtime";
import { Problem, problemFields } from "../../api/problem.ts";
import { jsonOfBytes } from "../../request/byte-values.ts";
import type { Exchange } from "../../server/exchange.ts";
import { clientEndedText } from "../../server/server-exchange.ts";
import { shardsHead } from "../failures.ts";
import { headFields } from "../results.ts";
import type { WatchOutput } from "./watch-output.ts";

/** Above this many unread bytes the watch pauses until the client catches up. */
const unreadBytesMax = 256 * 1024;
/** The interval between heartbeats while the watch waits for a byte rate. Clients expect data every 5 s. */
const heartbeatMs = 4_000;

export const watchTypes = { events: "text/event-stream", lines: "application/x-ndjson" } as const;

export interface StreamOptions {
  /** One of `watchTypes`. */
  readonly type: string;
  /** The parameter or header that supplied the token, for error messages. */
  readonly source: string;
  readonly values: boolean;
  readonly ownName: string;
  readonly clock: Clock;
  /** Called when backpressure starts or ends. */
  readonly onFull: (isFull: boolean) => void;
  readonly onEnd: () => void;
}

/** Writes one watch to its output. */
export class WatchStream implements WatchListener {
  readonly #exchange: Exchange;
  readonly #output: WatchOutput;
  readonly #options: StreamOptions;
  #watch: Parameters<WatchListener["started"]>[0] | undefined;
  #isOpen = false;
  #isEnded = false;
  #isFull = false;
  #token = "";
  #cancelHeartbeat: Cancel | undefined;
  /**
   * The last event was a transaction, and one more passes before the watch waits for a byte rate. Only that
   * event completes the transaction's time, so a client that resumes by time would otherwise read it again.
   */
  #owesEvent = false;

  constructor(exchange: Exchange, output: WatchOutput, options: StreamOptions) {
    this.#exchange = exchange;
    this.#output = output;
    this.#options = options;
    output.listen({
      closed: () => this.#release(),
      drained: () => {
        if (!this.#isFull) return;
        this.#setFull(false);
        if (!this.#pauseForRate()) this.#watch?.resume();
      },
      clientEnded: () => this.end("bad_request", clientEndedText),
      tokenEnded: (problem) => {
        if (!this.#isEnded) this.#fail(problem);
      },
    });
  }

  /** The memory that the unread events take. */
  get bufferedBytes(): number {
    return this.#output.bufferedBytes;
  }

  started(watch: Parameters<WatchListener["started"]>[0]): void {
    this.#watch = watch;
    if (this.#isEnded) watch.close();
  }

  event(event: WatchEvent, token: string): boolean {
    this.#token = token;
    const format = this.#options.type === watchTypes.lines ? line : message;
    const [type, fields] = this.#describe(event);
    const text = format(type, token, fields);
    if (this.#isOpen) this.#output.write(text);
    else if (!this.#open(text)) return false;
    this.#owesEvent = event.kind === "transaction" && !this.#owesEvent;
    if (this.#output.unreadBytes <= unreadBytesMax) return !this.#pauseForRate();
    this.#setFull(true);
    return false;
  }

  /** @returns whether the token's byte rate is used up. The watch then resumes later, and loses nothing. */
  #pauseForRate(): boolean {
    const { account } = this.#exchange;
    if (this.#owesEvent || account?.limiter?.isOverByteRate !== true) return false;
    this.#output.setPaused?.(true);
    this.#scheduleHeartbeat();
    account.limiter.pause(() => {
      this.#cancelHeartbeat?.();
      if (this.#isEnded) return;
      this.#output.setPaused?.(false);
      this.#watch?.resume();
    });
    return true;
  }

  /**
   * Keeps a client from reconnecting, and paying for the same events again (R85). A heartbeat is not a
   * `progress` event, because one whose time stands still reports an unavailable shard. In NDJSON it is a
   * space before the next object, because clients parse every line, even an empty one.
   */
  #scheduleHeartbeat(): void {
    this.#cancelHeartbeat?.();
    if (this.#isEnded) return;
    this.#cancelHeartbeat = this.#options.clock.after(heartbeatMs, () => {
      this.#output.heartbeat(this.#options.type === watchTypes.lines ? " " : ":\n\n");
      this.#scheduleHeartbeat();
    });
  }

  /** An error before the first event is an ordinary error response. A later one becomes the last event. */
  ended(code: Code, detail: string, unavailableShard?: number): void {
    const retryAfterMs = code === "unavailable" ? 1_000 : undefined;
    const named = code === "bad_parameter" ? `${this.#options.source}: ${detail}` : detail;
    this.#fail(new Problem(code, named, { retryAfterMs, fields: { unavailable_shard: unavailableShard } }));
  }

  #fail(problem: Problem): void {
    if (!this.#isOpen) {
      this.#exchange.fail(problem);
      this.#release();
      return;
    }
    const fields = problemFields(problem, this.#exchange.requestId, undefined);
    const { type: _, ...others } = fields;
    this.#output.end(
      this.#options.type === watchTypes.lines
        ? line("problem", this.#token, JSON.stringify(others))
        : message("problem", this.#token, JSON.stringify(fields)),
    );
    this.#release();
  }

  /** Ends the watch from the server's side. */
  end(code: Code, detail: string): void {
    if (this.#isEnded) return;
    this.#watch?.close();
    this.ended(code, detail);
  }

  /** @returns false if no more events can follow */
  #open(firstEvent: string): boolean {
    const { type, ownName } = this.#options;
    const head = [
      `Content-Type: ${type}`,
      `Kvorum-Served-By: ${ownName}`,
      "Cache-Control: no-store",
      // Without this header some proxies buffer the events.
      "X-Accel-Buffering: no",
      "",
    ];
    // Opening checks the token after the head is sent, so its error must already become an event.
    this.#isOpen = true;
    if (this.#output.open(head.join("\r\n") + shardsHead(this.#watch?.shards ?? []), firstEvent)) return true;
    this.#release();
    return false;
  }

  #release(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#cancelHeartbeat?.();
    this.#watch?.close();
    this.#options.onEnd();
  }

  #setFull(isFull: boolean): void {
    this.#isFull = isFull;
    this.#options.onFull(isFull);
  }

  /** @returns the event's type, and its other fields as JSON */
  #describe(event: WatchEvent): readonly [string, string] {
    const { values } = this.#options;
    if (event.kind === "progress") {
      const { timeMicros: time, ready, behind } = event;
      return [
        "progress",
        JSON.stringify({ time, ready: ready || undefined, behind: behind?.map(behindFields) }),
      ];
    }
    if (event.kind === "transaction") {
      const changes = event.changes.map((watched) => {
        const { kind, keptRevision } = watched.change;
        return { type: keptRevision === undefined ? kind : "touch", ...changeFields(watched, values) };
      });
      return ["transaction", JSON.stringify({ time: event.timeMicros, id: event.id, changes })];
    }
    const { change } = event;
    if (change.value === undefined || !values)
      return [change.kind, JSON.stringify(changeFields(event, false))];
    let text = textsOfPuts.get(change);
    if (text === undefined) {
      text = JSON.stringify(changeFields(event, true));
      textsOfPuts.set(change, text);
    }
    return [change.kind, text];
  }
}

/** An empty bound is none. */
function behindFields({ shard, keys }: BehindRange): Readonly<Record<string, unknown>> {
  const boundOf = (key: Uint8Array | undefined): unknown => (key?.length ? jsonOfBytes(key) : undefined);
  return { shard, start: boundOf(keys?.start), end: boundOf(keys?.end) };
}

function changeFields({ change, key }: WatchedChange, values: boolean): Readonly<Record<string, unknown>> {
  const { value, keptRevision: revision = change.revision } = change;
  if (value === undefined || !values) return { key: jsonOfBytes(key), revision };
  return { key: jsonOfBytes(key), value: jsonOfBytes(value), ...headFields(change), revision };
}

/** @param fields - a JSON object without newlines */
function message(type: string, token: string, fields: string): string {
  return `event: ${type}\nid: ${token}\ndata: ${fields}\n\n`;
}

function line(type: string, token: string, fields: string): string {
  const rest = fields === "{}" ? "" : `,${fields.slice(1, -1)}`;
  return `{"type":"${type}","token":"${token}"${rest}}\n`;
}

/** Many clients may watch the same key, so each change is serialised only once. */
const textsOfPuts = new WeakMap<Change, string>();
