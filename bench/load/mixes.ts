import type { Random } from "#runtime";
import type { RequestKind } from "./requests.ts";

/** The core workloads of YCSB (Cooper et al., SoCC 2010). */
export const ycsbWorkloads = ["ycsb-a", "ycsb-b", "ycsb-c", "ycsb-d", "ycsb-e", "ycsb-f"] as const;
export type YcsbWorkload = (typeof ycsbWorkloads)[number];
export type Workload = "put" | "get" | YcsbWorkload;

/** A sequence of requests for one key, timed as a whole. */
export interface Operation {
  readonly requests: readonly RequestKind[];
  /** Whether the key is new. */
  readonly inserts?: true;
}

export interface Mix {
  /** `latest` is Zipfian by recency: the key inserted last is the most popular. */
  readonly keys: "uniform" | "zipfian" | "latest";
  readonly common: Operation;
  readonly other?: Operation;
  /** The share of `other` among all operations. */
  readonly otherPercent?: number;
}

const read: Operation = { requests: ["get"] };
const update: Operation = { requests: ["put"] };
const insert: Operation = { requests: ["put"], inserts: true };

export const mixes: Readonly<Record<Workload | "long-scan", Mix>> = {
  put: { keys: "uniform", common: update },
  get: { keys: "uniform", common: read },
  "long-scan": { keys: "uniform", common: { requests: ["long-scan"] } },
  "ycsb-a": { keys: "zipfian", common: read, other: update, otherPercent: 50 },
  "ycsb-b": { keys: "zipfian", common: read, other: update, otherPercent: 5 },
  "ycsb-c": { keys: "zipfian", common: read },
  "ycsb-d": { keys: "latest", common: read, other: insert, otherPercent: 5 },
  "ycsb-e": { keys: "zipfian", common: { requests: ["scan"] }, other: insert, otherPercent: 5 },
  "ycsb-f": { keys: "zipfian", common: read, other: { requests: ["get", "put"] }, otherPercent: 50 },
};

export function drawOperation({ common, other, otherPercent = 0 }: Mix, random: Random): Operation {
  return other !== undefined && random.below(100) < otherPercent ? other : common;
}

/** YCSB's exponent: the most popular of 100,000 keys gets one request in twelve. */
const exponent = 0.99;
/** Scatters the popular keys, so that they do not share a shard. */
const stride = 611_953;

/**
 * Draws the keys of a mix. Zipfian ranks follow Gray et al., "Quickly generating billion-record synthetic
 * databases" (SIGMOD 1994): one sum over all keys, then a few operations per draw.
 */
export class KeyChooser {
  readonly #keys: Mix["keys"];
  readonly #count: number;
  readonly #sum: number;
  readonly #bend: number;

  /** @param count - the number of keys at the start */
  constructor({ keys }: Mix, count: number) {
    this.#keys = keys;
    this.#count = count;
    let sum = 0;
    if (keys !== "uniform") for (let rank = 1; rank <= count; rank++) sum += rank ** -exponent;
    this.#sum = sum;
    this.#bend = (1 - (2 / count) ** (1 - exponent)) / (1 - (1 + 0.5 ** exponent) / sum);
  }

  /** @param inserted - the number of keys inserted since the start */
  draw(random: Random, inserted: number): number {
    if (this.#keys === "uniform") return random.below(this.#count);
    const rank = this.#rank(random);
    return this.#keys === "latest" ? this.#count + inserted - 1 - rank : (rank * stride) % this.#count;
  }

  /** Rank 0 is the most popular. */
  #rank(random: Random): number {
    const part = random.below(2 ** 32) / 2 ** 32;
    if (part * this.#sum < 1) return 0;
    if (part * this.#sum < 1 + 0.5 ** exponent) return Math.min(1, this.#count - 1);
    const rank = Math.floor(this.#count * (this.#bend * part - this.#bend + 1) ** (1 / (1 - exponent)));
    return Math.min(rank, this.#count - 1);
  }
}
