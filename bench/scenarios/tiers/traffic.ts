/**
 * The requests of the tiers benchmark: events with time-ordered keys, which are mostly read while they are
 * new.
 * @module
 */
import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { type Random, seededRandom } from "#runtime";
import type { HttpClient } from "#test/support";
import { Histogram } from "../../report/histogram.ts";

export const keyspace = "events";
export const valueBytes = 4096;
/** The share of reads for the newest events. The others choose among all events. */
export const recentShare = 0.98;
/** A stream that has this many requests in flight falls behind its rate. */
const inFlightMax = 32;

export function keyOf(event: number): string {
  return `event-${String(event).padStart(10, "0")}`;
}

/** Sends each request once, through the nodes in turn, and counts every failure. */
export class Traffic {
  readonly reads: Histogram = new Histogram();
  readonly writes: Histogram = new Histogram();
  readonly failures: string[] = [];
  requests = 0;
  readonly #clients: readonly HttpClient[];
  readonly #random: Random;
  readonly #recentEvents: number;
  /** The events whose writes were acknowledged. */
  readonly #stored: number[] = [];
  #nextEvent = 0;

  constructor(clients: readonly HttpClient[], seed: number, recentEvents: number) {
    this.#clients = clients;
    this.#random = seededRandom(`tiers/${seed}`);
    this.#recentEvents = recentEvents;
  }

  get events(): number {
    return this.#stored.length;
  }

  async write(): Promise<void> {
    const event = this.#nextEvent++;
    const path = `/v1/ks/${keyspace}/kv/${keyOf(event)}`;
    if (await this.#send("PUT", path, this.writes, randomBytes(valueBytes))) this.#stored.push(event);
  }

  async read(): Promise<void> {
    const { events } = this;
    if (events === 0) return;
    const among = this.#random.chance(recentShare) ? Math.min(events, this.#recentEvents) : events;
    const event = this.#stored[events - 1 - this.#random.below(among)] ?? 0;
    await this.#send("GET", `/v1/ks/${keyspace}/kv/${keyOf(event)}`, this.reads);
  }

  /** Reads ten consecutive events among the first `count`, as a report over an old period would. */
  async scanOld(count: number): Promise<void> {
    const start = keyOf(this.#random.below(count));
    await this.#send("GET", `/v1/ks/${keyspace}/scan?start=${start}&limit=10`, undefined);
  }

  async #send(method: string, path: string, latency: Histogram | undefined, body?: Buffer): Promise<boolean> {
    const client = this.#clients[this.requests++ % this.#clients.length];
    const startedMs = performance.now();
    const failure = await client?.call(method, path, body === undefined ? {} : { body }).then(
      (reply) => (reply.status < 300 ? undefined : `${reply.status} ${reply.body}`),
      (error: unknown) => String(error),
    );
    latency?.record(1000 * (performance.now() - startedMs));
    if (failure !== undefined) this.failures.push(`${method} ${path}: ${failure}`);
    return failure === undefined;
  }
}

/** Starts `send` at a steady rate until `isOver` holds, and then waits for the requests in flight. */
export async function stream(
  perSecond: number,
  send: () => Promise<void>,
  isOver: () => boolean,
): Promise<void> {
  let dueMs = performance.now();
  const worker = async (): Promise<void> => {
    while (!isOver()) {
      dueMs = Math.max(dueMs + 1000 / perSecond, performance.now() - 1000);
      await delay(Math.max(0, dueMs - performance.now()));
      await send();
    }
  };
  await Promise.all(Array.from({ length: Math.min(inFlightMax, Math.ceil(perSecond / 4)) }, worker));
}
