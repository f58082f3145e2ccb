import {
  compareBytes,
  type KeyspaceDescriptor,
  type NodeId,
  noBytes,
  type Route,
  type ShardDescriptor,
} from "#proto";

/** The cached state of one shard. The object keeps its identity for as long as the shard exists. */
export interface RouteEntry {
  shard: ShardDescriptor;
  /** The presumed leader's node. */
  leader: NodeId | undefined;
  /** Placement's last route. Only a change of its leader overrides what replicas have said since. */
  published: Route | undefined;
  /** The highest shard clock seen in a response; 0 before the first (R23). */
  clockMicros: number;
}

/** An insertion shifts at most this many entries. */
const chunkEntriesMax = 256;

/** One keyspace and its shards in key order. The shards never overlap, but may leave gaps. */
export class KeyspaceRoutes {
  descriptor: KeyspaceDescriptor;
  /** The shards in key order, divided into chunks. No chunk is empty. */
  readonly #chunks: RouteEntry[][] = [];
  #sorted: readonly RouteEntry[] | undefined;
  #isWhole: boolean | undefined;

  constructor(descriptor: KeyspaceDescriptor) {
    this.descriptor = descriptor;
  }

  /** All shards. The array is never modified, and keeps its identity until the range of a shard changes. */
  get sorted(): readonly RouteEntry[] {
    this.#sorted ??= ([] as RouteEntry[]).concat(...this.#chunks);
    return this.#sorted;
  }

  /** Whether the shards cover the keyspace without a gap. */
  get isWhole(): boolean {
    this.#isWhole ??= areGapless(this.sorted);
    return this.#isWhole;
  }

  /** The shard whose range holds the encoded key. */
  find(key: Uint8Array): RouteEntry | undefined {
    const chunk = this.#chunks[this.#chunkIndex(key)];
    const entry = chunk?.[entryIndex(chunk, key)];
    return entry !== undefined && compareBytes(entry.shard.start, key) <= 0 ? entry : undefined;
  }

  /** The shards that overlap [`start`, `end`), in key order. An empty `end` means unbounded. */
  *overlapping(start: Uint8Array, end: Uint8Array): Generator<RouteEntry> {
    for (let index = this.#chunkIndex(start); index < this.#chunks.length; index++) {
      const chunk = this.#chunks[index] ?? [];
      for (let at = entryIndex(chunk, start); at < chunk.length; at++) {
        const entry = chunk[at] as RouteEntry;
        if (end.length > 0 && compareBytes(entry.shard.start, end) >= 0) return;
        yield entry;
      }
    }
  }

  /** The entry must overlap no other. */
  insert(entry: RouteEntry): void {
    const { start } = entry.shard;
    const index = this.#chunkIndex(start);
    const chunk = this.#chunks[index] ?? [];
    this.#chunks[index] = chunk;
    chunk.splice(entryIndex(chunk, start), 0, entry);
    if (chunk.length > chunkEntriesMax) this.#chunks.splice(index + 1, 0, chunk.splice(chunkEntriesMax / 2));
    this.#changed();
  }

  /** Does nothing if the entry is not in the list. */
  remove(entry: RouteEntry): void {
    const index = this.#chunkIndex(entry.shard.start);
    const chunk = this.#chunks[index] ?? [];
    const at = chunk.indexOf(entry);
    if (at < 0) return;
    chunk.splice(at, 1);
    if (chunk.length === 0) this.#chunks.splice(index, 1);
    this.#changed();
  }

  #changed(): void {
    this.#sorted = undefined;
    this.#isWhole = undefined;
  }

  /** The first chunk that ends after `key`, or else the last one. */
  #chunkIndex(key: Uint8Array): number {
    let low = 0;
    let high = this.#chunks.length - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (endsAfter(this.#chunks[middle]?.at(-1), key)) high = middle;
      else low = middle + 1;
    }
    return low;
  }
}

/** The index of the first entry that ends after `key`, or else the chunk's length. */
function entryIndex(chunk: readonly RouteEntry[], key: Uint8Array): number {
  let low = 0;
  let high = chunk.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (endsAfter(chunk[middle], key)) high = middle;
    else low = middle + 1;
  }
  return low;
}

function endsAfter(entry: RouteEntry | undefined, key: Uint8Array): boolean {
  const end = entry?.shard.end ?? noBytes;
  return end.length === 0 || compareBytes(end, key) > 0;
}

function areGapless(sorted: readonly RouteEntry[]): boolean {
  let expected = noBytes;
  for (const { shard } of sorted) {
    if (compareBytes(shard.start, expected) !== 0) return false;
    expected = shard.end;
  }
  return sorted.length > 0 && expected.length === 0;
}
