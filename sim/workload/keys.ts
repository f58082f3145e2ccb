import type { Plan } from "../plan.ts";

/** The keys of the workload. */
export interface Keys {
  /** The keys that hold text values, including those of `pairs`. */
  readonly texts: readonly string[];
  readonly counters: readonly string[];
  /** Pairs of keys that always share a shard, for transactions. */
  readonly pairs: readonly (readonly string[])[];
}

export function keysOf({ keys, counters, pairs, partition }: Plan): Keys {
  // Only hash keyspaces support tags.
  const tags = Array.from({ length: partition === "hash" ? pairs : 0 }, (_, i) => `{t${i}}`);
  const joined = tags.map((tag) => [`${tag}a`, `b${tag}`]);
  return { texts: [...spread("k", keys), ...joined.flat()], counters: spread("n", counters), pairs: joined };
}

export function allOf({ texts, counters }: Keys): readonly string[] {
  return [...texts, ...counters];
}

/** Spreads keys over the printable ASCII range, so that range shards also share the load. */
function spread(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => {
    const first = 32 + Math.floor((i * 95) / count);
    return `${String.fromCharCode(first)}${name}${i}`;
  });
}
