import type { ApiType } from "#proto";

export interface RoutedShard {
  leader: string | null;
  readonly voters: readonly string[];
}

/** The leaders of one keyspace's shards. Keys are binary strings here: one character for each byte. */
export class RouteTable {
  /** The most operations in a group of a batch. */
  readonly groupOpsMax: number;
  readonly #slots: number | undefined;
  /** The shards, in key order. */
  readonly #shards: (RoutedShard & { readonly start: string })[];

  constructor({ partition, slots, shards, max_group_ops }: ApiType<"Routes">) {
    this.groupOpsMax = max_group_ops;
    this.#slots = partition === "hash" ? slots : undefined;
    this.#shards = shards.map(({ start, leader, voters }) => ({ start: atob(start), leader, voters }));
  }

  get size(): number {
    return this.#shards.length;
  }

  get isHashed(): boolean {
    return this.#slots !== undefined;
  }

  shardOf(key: string): RoutedShard | undefined {
    let encoded = key;
    if (this.#slots !== undefined) {
      const slot = slotOf(key, this.#slots);
      encoded = String.fromCharCode(slot >> 8, slot & 0xff);
    }
    let low = 0;
    for (let high = this.#shards.length; low < high;) {
      const middle = (low + high) >>> 1;
      if ((this.#shards[middle]?.start ?? "") <= encoded) low = middle + 1;
      else high = middle;
    }
    return this.#shards[low - 1];
  }
}

/** The slot of a key, as on the servers: FNV-1a of the key or its hash tag, then MurmurHash3's finaliser. */
export function slotOf(key: string, slots: number): number {
  const open = key.indexOf("{");
  const close = open < 0 ? 0 : key.indexOf("}", open);
  const tag = open >= 0 && close > open + 1 ? key.slice(open + 1, close) : key;
  let hash = fnv1a(tag);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) & (slots - 1);
}

/** The 32-bit FNV-1a hash of a string that has one character for each byte. */
export function fnv1a(text: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
  return hash >>> 0;
}
