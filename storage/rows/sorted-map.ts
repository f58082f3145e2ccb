/** A block splits beyond this many entries. */
const blockEntriesMax = 128;

interface Block<V> {
  readonly keys: string[];
  readonly values: V[];
  weight: number;
}

/** Visits one entry. Returning false stops the walk. */
type Visit<V> = (key: string, value: V) => boolean;

/**
 * A sorted map with string keys, stored in blocks of at most 128 entries. It is designed for tens of
 * thousands of entries; with a million, operations on the block list become slower.
 */
export class SortedMap<V> {
  readonly #blocks: Block<V>[] = [];
  #size = 0;
  #weight = 0;
  readonly #weigh: (key: string, value: V) => number;

  /** @param weigh - returns an entry's contribution to `weight`; it must be deterministic */
  constructor(weigh: (key: string, value: V) => number) {
    this.#weigh = weigh;
  }

  get size(): number {
    return this.#size;
  }

  get weight(): number {
    return this.#weight;
  }

  get(key: string): V | undefined {
    const block = this.#blocks[floorBlock(this.#blocks, key)];
    if (block === undefined) return undefined;
    const at = lowerBound(block.keys, key);
    return block.keys[at] === key ? block.values[at] : undefined;
  }

  /** Sets a value and returns the previous one. */
  set(key: string, value: V): V | undefined {
    const blockAt = Math.max(0, floorBlock(this.#blocks, key));
    if (this.#blocks.length === 0) this.#blocks.push({ keys: [], values: [], weight: 0 });
    const block = this.#blocks[blockAt] as Block<V>;
    const at = lowerBound(block.keys, key);
    const added = this.#weigh(key, value);
    if (block.keys[at] === key) {
      const old = block.values[at] as V;
      block.values[at] = value;
      this.#addWeight(block, added - this.#weigh(key, old));
      return old;
    }
    if (at === block.keys.length) {
      block.keys.push(key);
      block.values.push(value);
    } else {
      block.keys.splice(at, 0, key);
      block.values.splice(at, 0, value);
    }
    this.#addWeight(block, added);
    this.#size += 1;
    if (block.keys.length > blockEntriesMax) this.#split(blockAt, block);
    return undefined;
  }

  /** Removes a key and returns its value. */
  delete(key: string): V | undefined {
    const blockAt = floorBlock(this.#blocks, key);
    const block = this.#blocks[blockAt];
    if (block === undefined) return undefined;
    const at = lowerBound(block.keys, key);
    if (block.keys[at] !== key) return undefined;
    const old = block.values[at] as V;
    block.keys.splice(at, 1);
    block.values.splice(at, 1);
    this.#addWeight(block, -this.#weigh(key, old));
    this.#size -= 1;
    if (block.keys.length === 0) this.#blocks.splice(blockAt, 1);
    return old;
  }

  /** Visits the entries of [start, end) in order, or in the reverse order. */
  walk(start: string, end: string | undefined, reverse: boolean, visit: Visit<V>): void {
    (reverse ? walkBack : walkForth)(this.#blocks, start, end, visit);
  }

  /** Count and weight of [start, end). Blocks that lie entirely inside are not traversed. */
  measure(start: string, end: string | undefined): { readonly count: number; readonly weight: number } {
    let count = 0;
    let weight = 0;
    for (let i = Math.max(0, floorBlock(this.#blocks, start)); i < this.#blocks.length; i++) {
      const block = this.#blocks[i] as Block<V>;
      const first = block.keys[0] as string;
      const last = block.keys[block.keys.length - 1] as string;
      if (end !== undefined && first >= end) break;
      if (first >= start && (end === undefined || last < end)) {
        count += block.keys.length;
        weight += block.weight;
        continue;
      }
      const to = end === undefined ? block.keys.length : lowerBound(block.keys, end);
      for (let at = lowerBound(block.keys, start); at < to; at++) {
        count += 1;
        weight += this.#weigh(block.keys[at] as string, block.values[at] as V);
      }
    }
    return { count, weight };
  }

  #addWeight(block: Block<V>, weight: number): void {
    block.weight += weight;
    this.#weight += weight;
  }

  /** Halves a block. The last block gives up only its last entry, so sequential keys fill blocks. */
  #split(index: number, block: Block<V>): void {
    const atEnd = index === this.#blocks.length - 1;
    const from = atEnd ? block.keys.length - 1 : block.keys.length >> 1;
    const keys = block.keys.splice(from);
    const values = block.values.splice(from);
    let weight = 0;
    for (const [at, key] of keys.entries()) weight += this.#weigh(key, values[at] as V);
    block.weight -= weight;
    this.#blocks.splice(index + 1, 0, { keys, values, weight });
  }
}

/** Index of the last block that starts at or before `key`, or -1 if there is none. */
function floorBlock<V>(blocks: readonly Block<V>[], key: string): number {
  let low = 0;
  let high = blocks.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((blocks[middle]?.keys[0] as string) <= key) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** Index of the first key not below `key`. */
function lowerBound(keys: readonly string[], key: string): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((keys[middle] as string) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

function walkForth<V>(
  blocks: readonly Block<V>[],
  start: string,
  end: string | undefined,
  visit: Visit<V>,
): void {
  const from = Math.max(0, floorBlock(blocks, start));
  for (let i = from; i < blocks.length; i++) {
    const { keys, values } = blocks[i] as Block<V>;
    for (let at = i === from ? lowerBound(keys, start) : 0; at < keys.length; at++) {
      const key = keys[at] as string;
      if (end !== undefined && key >= end) return;
      if (!visit(key, values[at] as V)) return;
    }
  }
}

function walkBack<V>(
  blocks: readonly Block<V>[],
  start: string,
  end: string | undefined,
  visit: Visit<V>,
): void {
  const from = end === undefined ? blocks.length - 1 : floorBlock(blocks, end);
  for (let i = from; i >= 0; i--) {
    const { keys, values } = blocks[i] as Block<V>;
    const after = i === from && end !== undefined ? lowerBound(keys, end) : keys.length;
    for (let at = after - 1; at >= 0; at--) {
      const key = keys[at] as string;
      if (key < start) return;
      if (!visit(key, values[at] as V)) return;
    }
  }
}
