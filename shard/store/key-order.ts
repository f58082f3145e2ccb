import { type Batch, changesOf, keyText } from "#storage";
import { type FirstKeys, type Interval, KnownKeys } from "./known-keys.ts";

const defaultBytesMax = 16 * 1024 * 1024;
/** After this many writes without a scan, a shard's keys are forgotten, so that writes stop updating them. */
const writesUnscannedMax = 10_000;
/** One miss in this many reads ahead. Were all to do so, a burst of scans on a cold cache would time out. */
const missesPerReadAhead = 4;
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
}

/**
 * Caches the order of the keys of hash shards. Rows are stored by slot, so without it even the shortest page
 * costs one seek per slot. The node reports every write to it, including snapshots and range deletions, so a
 * known interval always lists exactly the keys that are stored. Shards are evicted in least recently scanned
 * order.
 */
export class KeyOrder {
  readonly #bytesMax: number;
  /** Least recently scanned first. */
  readonly #entries = new Set<Entry>();
  readonly #bySlot = new Map<number, Entry>();
  #bytes = 0;
  /** Pages served minus pages missed since the last eviction; undefined before the first. */
  #credit: number | undefined;

  constructor(bytesMax: number = defaultBytesMax) {
    this.#bytesMax = bytesMax;
  }

  /** An estimate of the memory in use. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Whether the page that was just missed should read ahead. Never while the scanned keys do not fit in the
   * cache, because keys read ahead would be evicted unused.
   */
  readsAhead(slots: Slots): boolean {
    if (this.#credit !== undefined && this.#credit <= 0) return false;
    const misses = this.#find(slots)?.misses ?? 0;
    return misses % missesPerReadAhead === missesPerReadAhead - 1;
  }

  /** @returns the first keys of [from, to) in scan order, or undefined if they are not known */
  first(slots: Slots, from: string, to: string, limit: number, reverse: boolean): FirstKeys | undefined {
    const entry = this.#find(slots);
    const first = entry?.known.first(from, to, limit, reverse);
    if (this.#credit !== undefined) this.#credit += first === undefined ? -1 : 1;
    if (entry === undefined) return undefined;
    if (first === undefined) entry.misses += 1;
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
    if (entry.writesUnscanned > writesUnscannedMax) return this.#forget(entry);
    const { known } = entry;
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
    const entry = { keyspace, first, end, known: new KnownKeys(), writesUnscanned: 0, misses: 0 };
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
      this.#credit = 0;
    }
  }

  #forget(entry: Entry): void {
    for (let slot = entry.first; slot < entry.end; slot++) this.#bySlot.delete(slotId(entry.keyspace, slot));
    this.#entries.delete(entry);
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
