import type { Router } from "#router/routing";
import type { Cancel, Clock } from "#runtime";
import { Problem, problemJson } from "../api/problem.ts";
import { clientEndedText, type ServerExchange } from "../server/server-exchange.ts";

/** How often placement is asked for news while somebody listens, ms. */
const pollMs = 500;
/** A comment so often tells both ends that the stream lives, ms. */
const pulseMs = 5_000;
const askMs = 5_000;
/** A client that leaves this much unread gets no more. */
const unreadBytesMax = 4 * 1024 * 1024;
/** Whoever has something unread at so many pulses in a row does not read, or too slowly: a minute. */
const behindPulsesMax = 12;

interface Event {
  readonly id: number;
  readonly shard?: number;
}

interface Stream {
  readonly exchange: ServerExchange;
  readonly shard: number | undefined;
  /** Pulses in a row that found something unread. */
  behindPulses: number;
  /** Id of the last event that was seen, sent or not. */
  since: number;
}

/**
 * Placement's events as text/event-streams. However many listen, placement's leader is asked by one poll; a
 * stream outlives any leader, since ids grow from one to the next.
 */
export class EventStreams {
  readonly #router: Pick<Router, "admin">;
  readonly #clock: Clock;
  readonly #streams = new Set<Stream>();
  #cancelPoll: Cancel | undefined;
  #asking = false;
  #nextPulseMs = 0;

  constructor(router: Pick<Router, "admin">, clock: Clock) {
    this.#router = router;
    this.#clock = clock;
  }

  get count(): number {
    return this.#streams.size;
  }

  /** @param first - what placement gave for `since`, to be sent at once */
  add(exchange: ServerExchange, since: number, shard: number | undefined, first: unknown): void {
    const { response } = exchange;
    const stream: Stream = { exchange, shard, behindPulses: 0, since };
    this.#streams.add(stream);
    response.once("close", () => this.#remove(stream));
    response.on("error", () => this.#remove(stream));
    exchange.whenClientEnds(() => this.#end(stream, new Problem("bad_request", clientEndedText)));
    response.write("retry: 1000\n\n");
    this.#send(stream, eventsOf(first));
    this.#later();
  }

  /** Ends all streams; their clients find another node. */
  close(): void {
    const problem = new Problem("unavailable", "this node is shutting down");
    for (const stream of [...this.#streams]) this.#end(stream, problem);
  }

  #later(): void {
    if (this.#asking || this.#cancelPoll !== undefined || this.#streams.size === 0) return;
    this.#cancelPoll = this.#clock.after(pollMs, () => {
      this.#cancelPoll = undefined;
      this.#ask();
    });
  }

  #ask(): void {
    const since = Math.min(...[...this.#streams].map((stream) => stream.since));
    this.#asking = true;
    this.#router.admin({ operation: "events.list", parameters: { since } }, askMs, (outcome) => {
      this.#asking = false;
      const found = outcome.kind === "ok" ? eventsOf(outcome.body) : [];
      for (const stream of [...this.#streams]) this.#send(stream, found);
      this.#pulse();
      this.#later();
    });
  }

  #send(stream: Stream, events: readonly Event[]): void {
    const text: string[] = [];
    for (const event of events) {
      if (event.id <= stream.since) continue;
      stream.since = event.id;
      if (stream.shard !== undefined && event.shard !== stream.shard) continue;
      text.push(`id: ${event.id}\ndata: ${JSON.stringify(event)}\n\n`);
    }
    if (text.length === 0) return;
    if (stream.exchange.response.writableLength > unreadBytesMax) this.#cut(stream);
    else stream.exchange.write(text.join(""), () => {});
  }

  #pulse(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#nextPulseMs) return;
    this.#nextPulseMs = nowMs + pulseMs;
    for (const stream of [...this.#streams]) {
      const { response } = stream.exchange;
      stream.behindPulses = response.writableLength > 0 ? stream.behindPulses + 1 : 0;
      if (stream.behindPulses > behindPulsesMax) this.#cut(stream);
      else response.write(":\n\n");
    }
  }

  /** Its client does not read: a word would only join what waits for it. */
  #cut(stream: Stream): void {
    this.#remove(stream);
    stream.exchange.cut();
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

/** What the answer to `events.list` holds; a newer placement may say more of each. */
function eventsOf(body: unknown): Event[] {
  const items: unknown =
    typeof body === "object" && body !== null && "items" in body ? body.items : undefined;
  return Array.isArray(items) ? items.filter(isEvent) : [];
}

function isEvent(value: unknown): value is Event {
  return typeof value === "object" && value !== null && "id" in value && Number.isSafeInteger(value.id);
}
