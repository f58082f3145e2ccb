import { type Batch, type Caches, changesOf, keyText } from "#storage";
import { type FirstKeys, type Interval, KnownKeys, unbounded } from "./known-keys.ts";

const memoryBytesMin = 16 * 1024 * 1024;
const memoryBytesMax = 256 * 1024 * 1024;
/**
 * After this many writes without a scan, a shard's keys are forgotten, so that writes stop updating them. A
 * large shard gets one more for each `bytesPerUnscannedWrite`, because reading it again costs more.
 */
const writesUnscannedMax = 10_000;
const bytesPerUnscannedWrite = 64;
/** A single listing, such as an operator's, reads nothing ahead. */
const missesBeforeReadAhead = 2;
/** The intervals that are read ahead after a miss. */
const stepsPerMiss = 16;
/** An interval with fewer keys has large values, which cost more to read than the seeks would. */
const stepKeysMin = 128;
/** Reading ahead stops at this share of the memory. It thus evicts nothing, and leaves room for misses. */
const readAheadShare = 0.75;
/** An eviction shows that the scanned keys do not fit. Its room is not filled again for this many misses. */
const missesAfterEviction = 10_000;
/** The length of the keyspace id and the slot, which precede the user key in a row key. */
const prefixBytes = 6;

/** The slots [first, end) of a hash keyspace, which normally are those of one shard. */
export interface Slots {
  readonly keyspace: number;
  readonly first: number;
  readonly end: number;
}

interface Entry extends Slots {
  readonly known: KnownKeys;
  writesUnscanned: number;
  misses: number;
  hasLargeValues: boolean;
}

/** The memory for the order of keys. It grows with the node's budget, as the engine's caches do (ADR 34). */
export function keyOrderBytes(caches: Caches): number {
  const { row, block } = caches.usage();
  const cacheBytes = row.capacityBytes + (block?.capacityBytes ?? 0);
  return Math.min(Math.max(memoryBytesMin, cacheBytes / 8), memoryBytesMax);
}

/**
 * Caches the order of the keys of hash shards. Rows are stored by slot, so without it even the shortest page
 * costs one seek per slot. The node reports every write to it, including snapshots and range deletions, so a
 * known interval always lists exactly the keys that are stored. Shards are evicted in least recently scanned
 * order.
 *
 * It learns the keys of each short page. After repeated misses it also reads ahead, so that ranges that were
 * never listed need no seek either.
 */
export class KeyOrder {
  readonly #bytesMax: number;
  /** Least recently scanned first. */
  readonly #entries = new Set<Entry>();
  readonly #bySlot = new Map<number, Entry>();
  #bytes = 0;
  /** The misses that must pass before any shard reads ahead. */
  #missesToWait = 0;
  /** The shards that read ahead, in turn. */
  readonly #readAheads = new Map<Entry, { readonly from: string; readonly stepsLeft: number }>();

  constructor(bytesMax: number = memoryBytesMin) {
    this.#bytesMax = bytesMax;
  }

  /** An estimate of the memory in use. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Whether `readAhead` has work. */
  get isReadingAhead(): boolean {
    return this.#readAheads.size > 0;
  }

  /** @returns the first keys of [from, to) in scan order, or undefined if they are not known */
  first(slots: Slots, from: string, to: string, limit: number, reverse: boolean): FirstKeys | undefined {
    const entry = this.#find(slots);
    const first = entry?.known.first(from, to, limit, reverse);
    if (entry === undefined) return undefined;
    entry.writesUnscanned = 0;
    this.#entries.delete(entry);
    this.#entries.add(entry);
    return first;
  }

  /** @param interval - read from the engine, with no write since */
  learn(slots: Slots, interval: Interval): void {
    const { known } = this.#find(slots) ?? this.#create(slots);
    this.#bytes -= known.bytes;
    known.learn(interval);
    this.#bytes += known.bytes;
    this.#evict();
  }

  /**
   * Reports that a short page has needed a seek in each slot.
   * @param from - its first user key
   */
  noteMiss(slots: Slots, from: string): void {
    const entry = this.#find(slots) ?? this.#create(slots);
    entry.misses += 1;
    if (this.#missesToWait > 0) this.#missesToWait -= 1;
    if (entry.misses >= missesBeforeReadAhead && !entry.hasLargeValues && this.#hasRoom)
      this.#readAheads.set(entry, { from, stepsLeft: stepsPerMiss });
    this.#evict();
  }

  /**
   * Learns the next unknown interval of one shard: after its last miss, or else from its first key on.
   * @param read - reads the keys from `from` on, as far as one step allows
   */
  readAhead(read: (slots: Slots, from: string) => Interval): void {
    if (!this.#hasRoom) this.#readAheads.clear();
    const [next] = this.#readAheads;
    if (next === undefined) return;
    const [entry, { from, stepsLeft }] = next;
    const gap = entry.known.gapFrom(from) ?? entry.known.gapFrom("");
    // The read can miss, and the step is then repeated.
    const interval = gap === undefined ? undefined : read(entry, gap);
    this.#readAheads.delete(entry);
    if (gap === undefined || interval === undefined) return;
    entry.hasLargeValues = interval.to !== unbounded && interval.keys.length < stepKeysMin;
    if (stepsLeft > 1 && !entry.hasLargeValues)
      this.#readAheads.set(entry, { from: gap, stepsLeft: stepsLeft - 1 });
    this.learn(entry, interval);
  }

  get #hasRoom(): boolean {
    return this.#missesToWait === 0 && this.#bytes < readAheadShare * this.#bytesMax;
  }

  /** Must be called for every batch that is written. */
  noteWrite(batch: Batch): void {
    if (this.#entries.size === 0) return;
    const { families, keys, values } = changesOf(batch);
    for (let i = 0; i < keys.length; i++)
      if (families[i] === "data") this.#change(keys[i] as Uint8Array, values[i] !== undefined);
    this.#evict();
  }

  #change(row: Uint8Array, exists: boolean): void {
    if (row.length < prefixBytes) return;
    let id = 0;
    for (let i = 0; i < prefixBytes; i++) id = id * 256 + (row[i] as number);
    const entry = this.#bySlot.get(id);
    if (entry === undefined) return;
    entry.writesUnscanned += 1;
    const { known } = entry;
    if (entry.writesUnscanned > writesUnscannedMax + known.bytes / bytesPerUnscannedWrite)
      return this.#forget(entry);
    this.#bytes -= known.bytes;
    known.change(keyText(row.subarray(prefixBytes)), exists);
    this.#bytes += known.bytes;
  }

  #find({ keyspace, first, end }: Slots): Entry | undefined {
    const entry = this.#bySlot.get(slotId(keyspace, first));
    return entry?.first === first && entry.end === end ? entry : undefined;
  }

  /** Replaces the entries that share a slot with the new one, as they do after a split or merge. */
  #create({ keyspace, first, end }: Slots): Entry {
    const known = new KnownKeys();
    const entry = { keyspace, first, end, known, writesUnscanned: 0, misses: 0, hasLargeValues: false };
    for (let slot = first; slot < end; slot++) {
      const old = this.#bySlot.get(slotId(keyspace, slot));
      if (old !== undefined) this.#forget(old);
      this.#bySlot.set(slotId(keyspace, slot), entry);
    }
    this.#entries.add(entry);
    this.#bytes += overheadOf(entry);
    return entry;
  }

  #evict(): void {
    for (const entry of this.#entries) {
      if (this.#bytes <= this.#bytesMax) return;
      this.#forget(entry);
      this.#missesToWait = missesAfterEviction;
    }
  }

  #forget(entry: Entry): void {
    for (let slot = entry.first; slot < entry.end; slot++) this.#bySlot.delete(slotId(entry.keyspace, slot));
    this.#entries.delete(entry);
    this.#readAheads.delete(entry);
    this.#bytes -= entry.known.bytes + overheadOf(entry);
  }
}

/** The first bytes of the slot's row keys, as a number. */
function slotId(keyspace: number, slot: number): number {
  return keyspace * 0x10000 + slot;
}

function overheadOf({ first, end }: Slots): number {
  return 64 * (end - first);
}
