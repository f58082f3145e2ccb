/** Snapshot traffic between nodes, read from their metrics. @module */
import { setTimeout as delay } from "node:timers/promises";
import type { HostPort } from "../../load/requests.ts";
import { urlOf } from "../../servers/served.ts";

/** Total bytes sent up to a point in time. */
export interface Reading {
  readonly ms: number;
  readonly bytes: number;
}

const everyMs = 100;
/** The minimum window over which a rate is computed. */
export const windowMs = 1000;

/** Polls the counters of all nodes. */
export class Traffic {
  readonly #hosts: () => readonly HostPort[];
  readonly #readings: Map<string, Reading[]> = new Map();
  #stopped = false;
  #running: Promise<unknown> = Promise.resolve();

  constructor(hosts: () => readonly HostPort[]) {
    this.#hosts = hosts;
  }

  async start(): Promise<void> {
    await this.#look();
    this.#running = this.#watch();
  }

  async stop(): Promise<void> {
    this.#stopped = true;
    await this.#running;
    await this.#look();
  }

  /** The sum over all nodes since `start`. */
  get sentBytes(): number {
    return [...this.#readings.values()].reduce((sum, readings) => {
      return sum + (readings.at(-1)?.bytes ?? 0) - (readings[0]?.bytes ?? 0);
    }, 0);
  }

  /** The highest rate of any node over one second. */
  get peakBytesPerS(): number {
    return Math.max(0, ...[...this.#readings.values()].map(peakOf));
  }

  async #watch(): Promise<void> {
    while (!this.#stopped) {
      await delay(everyMs);
      await this.#look();
    }
  }

  async #look(): Promise<void> {
    await Promise.all(
      this.#hosts().map(async (host) => {
        const url = urlOf(host);
        const page = await pageOf(url);
        if (page === undefined) return;
        const readings = this.#readings.get(url) ?? [];
        if (readings.length === 0) this.#readings.set(url, readings);
        readings.push({ ms: performance.now(), bytes: sentIn(page) });
      }),
    );
  }
}

/**
 * Returns undefined if the node is unreachable. The counter is cumulative, so a missed reading loses nothing.
 */
async function pageOf(url: string): Promise<string | undefined> {
  try {
    const response = await fetch(`${url}/metrics`);
    return response.ok ? await response.text() : undefined;
  } catch {
    return undefined;
  }
}

/** @throws Error if the page lacks the counter */
export function sentIn(page: string): number {
  const value = /^kvorum_raft_snapshot_bytes_sent_total (\S+)$/m.exec(page)?.[1];
  if (value === undefined) throw new Error("the metrics have no kvorum_raft_snapshot_bytes_sent_total");
  return Number(value);
}

/** The highest rate between two readings that are at least one window apart, in bytes per second. */
export function peakOf(readings: readonly Reading[]): number {
  let peak = 0;
  let from = 0;
  for (const { ms, bytes } of readings) {
    // Find the latest reading that is at least one window old.
    while ((readings[from + 1]?.ms ?? Number.POSITIVE_INFINITY) <= ms - windowMs) from++;
    const begin = readings[from];
    if (begin === undefined || ms - begin.ms < windowMs) continue;
    peak = Math.max(peak, ((bytes - begin.bytes) / (ms - begin.ms)) * 1000);
  }
  return peak;
}
