import { hashOfKey } from "../rows/key-hash.ts";

/** Rows longer than this share of the whole cache are not kept. */
const rowShareMax = 1 / 64;
/** For each slot: where its row stands, bytes of its key and of its value. */
const slotNumbers = 3;

/**
 * Rows lately read, in bytes of a fixed size: the oldest go where new ones need their place. It has no objects, so that
 * collecting garbage costs the same however many rows there are.
 *
 * A key can be in one of two slots. Who comes last has the place of whoever was there longest.
 */
export class RowCache {
  readonly #bytes: Buffer;
  readonly #slots: Float64Array;
  readonly #pairs: number;
  /** Where the next row goes, counted on and on; slots that say 0 are behind all that is kept from the beginning. */
  #end: number;

  /** @param rows - at most; a power of two */
  constructor(bytes: number, rows: number) {
    this.#bytes = Buffer.allocUnsafeSlow(bytes);
    this.#slots = new Float64Array(rows * slotNumbers);
    this.#pairs = rows / 2;
    this.#end = 2 * bytes;
  }

  /** @returns a copy */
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
    if (length > bytes.length * rowShareMax) return this.change(key, undefined);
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

  /** From now on the row has another value, or none: it is only kept if it was here, and has room where it stands. */
  change(key: Uint8Array, value: Uint8Array | undefined): void {
    const slot = this.#find(key);
    if (slot < 0) return;
    if (value === undefined || value.length > (this.#slots[slot + 2] as number)) {
      this.#slots[slot] = 0;
      return;
    }
    this.#bytes.set(value, ((this.#slots[slot] as number) % this.#bytes.length) + key.length);
    this.#slots[slot + 2] = value.length;
  }

  /** Its own, else the one that was filled first. */
  #slotFor(key: Uint8Array): number {
    const own = this.#find(key);
    if (own >= 0) return own;
    const first = this.#firstOf(key);
    const second = first + slotNumbers;
    return (this.#slots[first] as number) <= (this.#slots[second] as number) ? first : second;
  }

  /** @returns -1: it is not here */
  #find(key: Uint8Array): number {
    const first = this.#firstOf(key);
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

  #firstOf(key: Uint8Array): number {
    return (hashOfKey(key, 0, key.length) & (this.#pairs - 1)) * 2 * slotNumbers;
  }
}
