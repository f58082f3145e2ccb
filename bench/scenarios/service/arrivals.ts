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
export function drawArrivals(traffic: Traffic, random: Random): readonly Arrival[] {
  const { perSecond, durationMs, clients, keys } = traffic;
  const gapMs = (): number => (-Math.log((1 + random.below(2 ** 30)) / 2 ** 30) * 1000) / perSecond;
  const arrivals: Arrival[] = [];
  for (let dueMs = gapMs(); dueMs < durationMs; dueMs += gapMs()) {
    const call = random.chance(putShare) ? "put" : "get";
    arrivals.push({ dueMs, call, client: random.below(clients), key: random.below(keys) });
  }
  return arrivals;
}
