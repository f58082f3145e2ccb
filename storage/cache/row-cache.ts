import { hashOfKey } from "../rows/key-hash.ts";

/** Numbers per slot: the row's position, its key length and its value length. */
const slotNumbers = 3;
const slotBytes = slotNumbers * Float64Array.BYTES_PER_ELEMENT;
const slotsAtStart = 4096;
const segmentBytesMax = 2 * 2 ** 20;
/** A row larger than this fraction of a segment is not cached, which limits the unused end of a segment. */
const rowShareMax = 1 / 4;

interface Segment {
  readonly bytes: Buffer;
  /** The rows that were put into it. */
  rows: number;
}

/**
 * Cache of recently read rows: a queue of segments with FIFO eviction, indexed by a two-way set-associative
 * table. It keeps no object per row, so GC cost does not depend on the number of rows. Segments and table are
 * allocated as the cache fills, and both count against its capacity.
 */
export class RowCache {
  readonly #segmentBytes: number;
  readonly #slotsMax: number;
  #capacityBytes: number;
  /** The cache's segments, oldest first. */
  readonly #segments: Segment[] = [];
  #slots: Float64Array;
  /** The sum of the segments' rows. */
  #rows = 0;
  /** Position of the oldest segment. Positions never wrap, and 0 always counts as evicted. */
  #start = 1;
  /** Position of the next row. */
  #end = 1;

  /** @param rows - the maximum number of rows; a power of two */
  constructor(bytes: number, rows: number) {
    this.#capacityBytes = bytes;
    this.#segmentBytes = Math.min(Math.floor(bytes / 16), segmentBytesMax);
    this.#slotsMax = rows;
    this.#slots = new Float64Array(Math.min(rows, slotsAtStart) * slotNumbers);
  }

  get capacityBytes(): number {
    return this.#capacityBytes;
  }

  get usedBytes(): number {
    return this.#segments.length * this.#segmentBytes + this.#slots.byteLength;
  }

  /** Evicts the oldest rows if the new capacity is smaller. */
  resize(bytes: number): void {
    this.#capacityBytes = bytes;
    this.#evict(0);
  }

  /** Returns a copy of the cached value. */
  get(key: Uint8Array): Uint8Array | undefined {
    const slot = this.#find(key);
    if (slot < 0) return undefined;
    const position = this.#slots[slot] as number;
    const from = this.#offsetOf(position) + key.length;
    const length = this.#slots[slot + 2] as number;
    const value = Buffer.allocUnsafe(length);
    this.#segmentAt(position).bytes.copy(value, 0, from, from + length);
    return value;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    // Even an empty row occupies a byte, so that its position is inside a segment.
    const length = Math.max(1, key.length + value.length);
    if (length > this.#segmentBytes * rowShareMax) return this.update(key, undefined);
    if (this.#end + length > this.#start + this.#segments.length * this.#segmentBytes) this.#addSegment();
    const segment = this.#segmentAt(this.#end);
    const at = this.#offsetOf(this.#end);
    const slot = this.#slotFor(key);
    segment.bytes.set(key, at);
    segment.bytes.set(value, at + key.length);
    this.#slots[slot] = this.#end;
    this.#slots[slot + 1] = key.length;
    this.#slots[slot + 2] = value.length;
    this.#end += length;
    segment.rows += 1;
    this.#rows += 1;
    if (2 * this.#rows * slotNumbers > this.#slots.length) this.#growTable();
  }

  /** Applies a write to a cached row: updates it in place if the new value fits, and evicts it otherwise. */
  update(key: Uint8Array, value: Uint8Array | undefined): void {
    const slot = this.#find(key);
    if (slot < 0) return;
    if (value === undefined || value.length > (this.#slots[slot + 2] as number)) {
      this.#slots[slot] = 0;
      return;
    }
    const position = this.#slots[slot] as number;
    this.#segmentAt(position).bytes.set(value, this.#offsetOf(position) + key.length);
    this.#slots[slot + 2] = value.length;
  }

  #addSegment(): void {
    const bytes = this.#evict(this.#segmentBytes) ?? Buffer.allocUnsafeSlow(this.#segmentBytes);
    this.#end = this.#start + this.#segments.length * this.#segmentBytes;
    this.#segments.push({ bytes, rows: 0 });
  }

  /** Drops the oldest segments until `freeBytes` of the capacity are unused. Returns one for reuse. */
  #evict(freeBytes: number): Buffer | undefined {
    let dropped: Segment | undefined;
    while (this.#segments.length > 0 && this.usedBytes + freeBytes > this.#capacityBytes) {
      dropped = this.#segments.shift() as Segment;
      this.#rows -= dropped.rows;
      this.#start += this.#segmentBytes;
    }
    this.#end = Math.max(this.#end, this.#start);
    return dropped?.bytes;
  }

  /**
   * Doubles the table by repeating it, so no key is hashed again. Each row is then found in one half. Its
   * copy in the other half is in a set that its key never selects, and is replaced in time.
   */
  #growTable(): void {
    const old = this.#slots;
    if (old.byteLength >= this.#slotsMax * slotBytes) return;
    this.#slots = new Float64Array(2 * old.length);
    this.#slots.set(old);
    this.#slots.set(old, old.length);
    this.#evict(0);
  }

  #segmentAt(position: number): Segment {
    return this.#segments[Math.floor((position - this.#start) / this.#segmentBytes)] as Segment;
  }

  #offsetOf(position: number): number {
    return (position - this.#start) % this.#segmentBytes;
  }

  /** Returns the key's current slot, or else the older of its two candidate slots. */
  #slotFor(key: Uint8Array): number {
    const own = this.#find(key);
    if (own >= 0) return own;
    const first = this.#firstSlotOf(key);
    const second = first + slotNumbers;
    return (this.#slots[first] as number) <= (this.#slots[second] as number) ? first : second;
  }

  /** Returns the key's slot, or -1 on a miss. */
  #find(key: Uint8Array): number {
    const first = this.#firstSlotOf(key);
    if (this.#holds(first, key)) return first;
    return this.#holds(first + slotNumbers, key) ? first + slotNumbers : -1;
  }

  #holds(slot: number, key: Uint8Array): boolean {
    const position = this.#slots[slot] as number;
    if (position < this.#start || this.#slots[slot + 1] !== key.length) return false;
    const { bytes } = this.#segmentAt(position);
    const at = this.#offsetOf(position);
    for (let i = 0; i < key.length; i++) if (bytes[at + i] !== key[i]) return false;
    return true;
  }

  #firstSlotOf(key: Uint8Array): number {
    const sets = this.#slots.length / (2 * slotNumbers);
    return (hashOfKey(key, 0, key.length) & (sets - 1)) * 2 * slotNumbers;
  }
}
