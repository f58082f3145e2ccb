import { setTimeout as pause } from "node:timers/promises";
import type { Random } from "#runtime";

export interface Arrival {
  /** From the start of the round. */
  readonly dueMs: number;
  readonly call: "get" | "put";
  readonly client: number;
  readonly key: number;
}

export interface Traffic {
  readonly perSecond: number;
  readonly durationMs: number;
  readonly clients: number;
  readonly keys: number;
}

const putShare = 0.2;

/** A Poisson process: exponential gaps, with each call's kind, client and key drawn independently. */
export function* streamArrivals(traffic: Traffic, random: Random): Generator<Arrival> {
  const { perSecond, durationMs, clients, keys } = traffic;
  const gapMs = (): number => (-Math.log((1 + random.below(2 ** 30)) / 2 ** 30) * 1000) / perSecond;
  for (let dueMs = gapMs(); dueMs < durationMs; dueMs += gapMs()) {
    const call = random.chance(putShare) ? "put" : "get";
    yield { dueMs, call, client: random.below(clients), key: random.below(keys) };
  }
}

export function drawArrivals(traffic: Traffic, random: Random): readonly Arrival[] {
  return [...streamArrivals(traffic, random)];
}

export interface Failures {
  readonly failures: number;
  readonly lastFailure: string;
}

/** Starts each call when it is due, whether or not earlier ones have ended, and then waits for all. */
export async function sendWhenDue<Due extends Pick<Arrival, "dueMs">>(
  arrivals: Iterable<Due>,
  send: (arrival: Due, at: number) => Promise<void>,
  isEnded: () => boolean = () => false,
): Promise<Failures> {
  let failures = 0;
  let lastFailure = "";
  const onFailure = (error: unknown): void => {
    failures++;
    lastFailure = String(error);
  };
  const beginMs = performance.now();
  const calls: Promise<void>[] = [];
  for (const arrival of arrivals) {
    if (isEnded()) break;
    const waitMs = beginMs + arrival.dueMs - performance.now();
    if (waitMs > 0) await pause(waitMs);
    calls.push(send(arrival, calls.length).catch(onFailure));
  }
  await Promise.all(calls);
  return { failures, lastFailure };
}
