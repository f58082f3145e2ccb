import { hashOfKey } from "../rows/key-hash.ts";

/** A row larger than this fraction of the cache is not cached. */
const rowShareMax = 1 / 64;
/** Numbers per slot: the row's position, its key length and its value length. */
const slotNumbers = 3;

/**
 * Fixed-size cache of recently read rows: a ring buffer with FIFO eviction, indexed by a two-way set-associative table.
 * It keeps no object per row, so GC cost does not depend on the number of rows.
 */
export class RowCache {
  readonly #bytes: Buffer;
  readonly #slots: Float64Array;
  readonly #sets: number;
  /**
   * Position of the next row; it never wraps. It starts beyond the buffer's size, so position 0 always counts as
   * evicted.
   */
  #end: number;

  /** @param rows - the maximum number of rows; a power of two */
  constructor(bytes: number, rows: number) {
    this.#bytes = Buffer.allocUnsafeSlow(bytes);
    this.#slots = new Float64Array(rows * slotNumbers);
    this.#sets = rows / 2;
    this.#end = 2 * bytes;
  }

  /** Returns a copy of the cached value. */
  get(key: Uint8Array): Uint8Array | undefined {
    const slot = this.#find(key);
    if (slot < 0) return undefined;
    const bytes = this.#bytes;
    const from = ((this.#slots[slot] as number) % bytes.length) + key.length;
    const length = this.#slots[slot + 2] as number;
    const value = Buffer.allocUnsafe(length);
    bytes.copy(value, 0, from, from + length);
    return value;
  }

  put(key: Uint8Array, value: Uint8Array): void {
    const bytes = this.#bytes;
    const length = key.length + value.length;
    if (length > bytes.length * rowShareMax) return this.update(key, undefined);
    let at = this.#end % bytes.length;
    if (at + length > bytes.length) {
      this.#end += bytes.length - at;
      at = 0;
    }
    const slot = this.#slotFor(key);
    bytes.set(key, at);
    bytes.set(value, at + key.length);
    this.#slots[slot] = this.#end;
    this.#slots[slot + 1] = key.length;
    this.#slots[slot + 2] = value.length;
    this.#end += length;
  }

  /** Applies a write to a cached row: updates it in place if the new value fits, and evicts it otherwise. */
  update(key: Uint8Array, value: Uint8Array | undefined): void {
    const slot = this.#find(key);
    if (slot < 0) return;
    if (value === undefined || value.length > (this.#slots[slot + 2] as number)) {
      this.#slots[slot] = 0;
      return;
    }
    this.#bytes.set(value, ((this.#slots[slot] as number) % this.#bytes.length) + key.length);
    this.#slots[slot + 2] = value.length;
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
    const bytes = this.#bytes;
    const start = this.#slots[slot] as number;
    if (start < this.#end - bytes.length || this.#slots[slot + 1] !== key.length) return false;
    const at = start % bytes.length;
    for (let i = 0; i < key.length; i++) if (bytes[at + i] !== key[i]) return false;
    return true;
  }

  #firstSlotOf(key: Uint8Array): number {
    return (hashOfKey(key, 0, key.length) & (this.#sets - 1)) * 2 * slotNumbers;
  }
}
