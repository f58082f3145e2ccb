import type { Plan } from "../plan.ts";

/** What clients write to. */
export interface Keys {
  /** Those of pairs, too. */
  readonly texts: readonly string[];
  readonly counters: readonly string[];
  /** Keys that always share a shard: what transactions join. */
  readonly pairs: readonly (readonly string[])[];
}

export function keysOf({ keys, counters, pairs, partition }: Plan): Keys {
  // Only a hash keyspace knows tags.
  const tags = Array.from({ length: partition === "hash" ? pairs : 0 }, (_, i) => `{t${i}}`);
  const joined = tags.map((tag) => [`${tag}a`, `b${tag}`]);
  return { texts: [...spread("k", keys), ...joined.flat()], counters: spread("n", counters), pairs: joined };
}

export function allOf({ texts, counters }: Keys): readonly string[] {
  return [...texts, ...counters];
}

/** Over the byte range, so that range shards get their share too. */
function spread(name: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => {
    const first = 32 + Math.floor((i * 95) / count);
    return `${String.fromCharCode(first)}${name}${i}`;
  });
}
