import type { ApiType } from "#proto";
import type { Router } from "#router/routing";
import type { Cancel, Clock } from "#runtime";
import { Problem, problemJson } from "../../api/problem.ts";
import { clientEndedText, type ServerExchange } from "../../server/server-exchange.ts";

/** The interval at which placement is polled while any stream is open. */
const pollMs = 500;
/** The interval between keep-alive comments, which show both ends that the connection works. */
const keepAliveMs = 5_000;
const pollTimeoutMs = 5_000;
/** A client with more unread bytes than this is disconnected. */
const unreadBytesMax = 4 * 1024 * 1024;
/** A client that has unread bytes at this many consecutive keep-alives (one minute) is disconnected. */
const laggingTicksMax = 12;

type Event = ApiType<"Event">;

interface Stream {
  readonly exchange: ServerExchange;
  readonly shard: number | undefined;
  readonly withRoutine: boolean;
  /** Consecutive keep-alives at which the client had unread bytes. */
  laggingTicks: number;
  /** The id of the last event processed, including events that the filters dropped. */
  since: number;
}

/**
 * Streams cluster events as server-sent events. All streams share one poll of the placement leader. A stream
 * survives leader changes, because event ids keep increasing across them.
 */
export class EventStreams {
  readonly #router: Pick<Router, "admin">;
  readonly #clock: Clock;
  readonly #streams = new Set<Stream>();
  #cancelPoll: Cancel | undefined;
  #isPolling = false;
  #nextKeepAliveMs = 0;

  constructor(router: Pick<Router, "admin">, clock: Clock) {
    this.#router = router;
    this.#clock = clock;
  }

  get count(): number {
    return this.#streams.size;
  }

  /** @param first - placement's response for `since`, which is sent at once */
  add(
    exchange: ServerExchange,
    selection: Pick<Stream, "since" | "shard" | "withRoutine">,
    first: unknown,
  ): void {
    const { response } = exchange;
    const stream: Stream = { ...selection, exchange, laggingTicks: 0 };
    this.#streams.add(stream);
    response.once("close", () => this.#remove(stream));
    response.on("error", () => this.#remove(stream));
    exchange.whenClientEnds(() => this.#end(stream, new Problem("bad_request", clientEndedText)));
    response.write("retry: 1000\n\n");
    this.#send(stream, eventsOf(first));
    this.#schedulePoll();
  }

  /** Ends all streams, so that their clients reconnect to another node. */
  close(): void {
    const problem = new Problem("unavailable", "this node is shutting down");
    for (const stream of [...this.#streams]) this.#end(stream, problem);
  }

  #schedulePoll(): void {
    if (this.#isPolling || this.#cancelPoll !== undefined || this.#streams.size === 0) return;
    this.#cancelPoll = this.#clock.after(pollMs, () => {
      this.#cancelPoll = undefined;
      this.#poll();
    });
  }

  #poll(): void {
    const since = Math.min(...[...this.#streams].map((stream) => stream.since));
    this.#isPolling = true;
    this.#router.admin({ operation: "events.list", parameters: { since } }, pollTimeoutMs, (outcome) => {
      this.#isPolling = false;
      const found = outcome.kind === "ok" ? eventsOf(outcome.body) : [];
      for (const stream of [...this.#streams]) this.#send(stream, found);
      this.#sendKeepAlives();
      this.#schedulePoll();
    });
  }

  #send(stream: Stream, events: readonly Event[]): void {
    const text: string[] = [];
    for (const event of events) {
      if (event.id <= stream.since) continue;
      stream.since = event.id;
      if (stream.shard !== undefined && event.shard !== stream.shard) continue;
      if (!stream.withRoutine && event.routine === true) continue;
      text.push(`id: ${event.id}\ndata: ${JSON.stringify(event)}\n\n`);
    }
    if (text.length === 0) return;
    if (stream.exchange.response.writableLength > unreadBytesMax) this.#disconnect(stream);
    else stream.exchange.write(text.join(""), () => {});
  }

  #sendKeepAlives(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#nextKeepAliveMs) return;
    this.#nextKeepAliveMs = nowMs + keepAliveMs;
    for (const stream of [...this.#streams]) {
      const { response } = stream.exchange;
      stream.laggingTicks = response.writableLength > 0 ? stream.laggingTicks + 1 : 0;
      if (stream.laggingTicks > laggingTicksMax) this.#disconnect(stream);
      else response.write(":\n\n");
    }
  }

  /** Sends no error event: the client is not reading, so it would only add to the backlog. */
  #disconnect(stream: Stream): void {
    this.#remove(stream);
    stream.exchange.disconnect();
  }

  #end(stream: Stream, problem: Problem): void {
    if (!this.#streams.has(stream)) return;
    const { requestId, response } = stream.exchange;
    response.end(`event: problem\ndata: ${problemJson(problem, requestId, undefined)}\n\n`);
    this.#remove(stream);
  }

  #remove(stream: Stream): void {
    this.#streams.delete(stream);
    if (this.#streams.size > 0) return;
    this.#cancelPoll?.();
    this.#cancelPoll = undefined;
  }
}

/** Extracts the events from a response to `events.list`. Fields added by a newer build are passed through. */
function eventsOf(body: unknown): readonly Event[] {
  return (body as { readonly items: readonly Event[] }).items;
}
