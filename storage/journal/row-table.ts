import type { Range } from "../contract/engine.ts";
import { hashOfKey } from "../rows/key-hash.ts";
import type { Page } from "./records.ts";
import { familyCode, keyBytesAt, kindAt, rowHeaderBytes } from "./rows.ts";
import type { Tail } from "./tail.ts";

const slotsMin = 1 << 10;
/** A sparser table shrinks, because a search by range visits every slot. */
const slotsPerRowMax = 16;

/**
 * Maps each key to the position of its newest change in the tail. It is an open-addressing hash table with
 * two numbers per slot, because a string and an object per row would cost more than the rest of a write.
 */
export class RowTable {
  readonly #tail: Tail;
  /** A random hash seed, so that clients cannot choose keys that collide. */
  readonly #basis: number;
  /** Alternating hash and position. Position 0 marks a free slot. */
  #slots: Float64Array = new Float64Array(2 * slotsMin);
  #mask = slotsMin - 1;
  #size = 0;
  /** The number of rows that were ever set. */
  writes = 0;
  /** The number of those that replaced a row of the table. */
  overwrites = 0;
  #written: number[] | undefined;
  #writtenMax = 0;

  constructor(tail: Tail, basis: number) {
    this.#tail = tail;
    this.#basis = basis;
  }

  get size(): number {
    return this.#size;
  }

  /** The number of slots, all of which `positions` visits. */
  get capacity(): number {
    return this.#mask + 1;
  }

  /** Starts to note the positions of the rows that are set, and gives up after `max` of them. */
  noteWritten(max: number): void {
    this.#written = [];
    this.#writtenMax = max;
  }

  /**
   * Stops noting positions.
   * @returns them in order, or undefined if they are incomplete
   */
  takeWritten(): readonly number[] | undefined {
    const written = this.#written;
    this.#written = undefined;
    return written;
  }

  /** Whether the row at `position` is in the table, and so is the newest of its key. */
  holds(position: number): boolean {
    const chunk = this.#tail.find(position);
    if (chunk === undefined) return false;
    const at = position - chunk.start;
    const hash = this.hashOfRow(chunk, at);
    return this.find(hash, chunk.bytes, at + rowHeaderBytes, keyBytesAt(chunk, at)) === position;
  }

  /** Returns the positions of all rows, unordered. */
  all(): number[] {
    const found: number[] = [];
    const slots = this.#slots;
    for (let at = 1; at < slots.length; at += 2) if (slots[at] !== 0) found.push(slots[at] as number);
    return found;
  }

  /** Hashes the key in the `length` bytes at `at`, together with the family in `kind`. */
  hash(kind: number, bytes: Uint8Array, at: number, length: number): number {
    const hash = hashOfKey(bytes, at, length, this.#basis);
    // The low two bits hold the family, so equal keys of different families differ without reading their
    // rows.
    return (hash & ~3) | (kind & 3);
  }

  hashOfRow(page: Page, at: number): number {
    return this.hash(kindAt(page, at), page.bytes, at + rowHeaderBytes, keyBytesAt(page, at));
  }

  /** Returns the position of the row whose key is the `length` bytes at `at`, or 0 if there is none. */
  find(hash: number, bytes: Uint8Array, at: number, length: number): number {
    return this.#slots[2 * this.#slotFor(hash, bytes, at, length) + 1] as number;
  }

  /** Records the row at `position`, whose bytes are at `at` in `page`, as the newest of its key. */
  set(hash: number, page: Page, at: number, position: number): void {
    const slot = this.#slotFor(hash, page.bytes, at + rowHeaderBytes, keyBytesAt(page, at));
    const isNew = this.#slots[2 * slot + 1] === 0;
    this.#slots[2 * slot] = hash;
    this.#slots[2 * slot + 1] = position;
    this.writes += 1;
    if (this.#written !== undefined && this.#written.push(position) > this.#writtenMax)
      this.#written = undefined;
    if (isNew) this.#size += 1;
    else this.overwrites += 1;
    if (2 * this.#size > this.#mask) this.#resize(2 * this.capacity);
  }

  /** Removes the row at `position`. Returns false if a newer row of its key has replaced it. */
  delete(hash: number, position: number): boolean {
    const slots = this.#slots;
    const mask = this.#mask;
    let gap = (hash >>> 2) & mask;
    for (; slots[2 * gap + 1] !== position; gap = (gap + 1) & mask)
      if (slots[2 * gap + 1] === 0) return false;
    this.#size -= 1;
    // Backward-shift deletion: later entries of the probe sequence move into the gap, but never before their
    // home slot.
    for (let slot = (gap + 1) & mask; slots[2 * slot + 1] !== 0; slot = (slot + 1) & mask) {
      const home = ((slots[2 * slot] as number) >>> 2) & mask;
      if (((slot - home) & mask) < ((slot - gap) & mask)) continue;
      slots[2 * gap] = slots[2 * slot] as number;
      slots[2 * gap + 1] = slots[2 * slot + 1] as number;
      gap = slot;
    }
    slots[2 * gap + 1] = 0;
    if (this.capacity > slotsMin && slotsPerRowMax * this.#size < mask) this.#resize(this.capacity / 2);
    return true;
  }

  /** Returns the positions of the rows in a key range, unordered. */
  positions({ family, start, end }: Range): number[] {
    const found: number[] = [];
    const slots = this.#slots;
    const code = familyCode(family);
    for (let slot = 0; slot < slots.length; slot += 2) {
      const position = slots[slot + 1] as number;
      if (position === 0 || ((slots[slot] as number) & 3) !== code) continue;
      const chunk = this.#tail.at(position);
      const at = position - chunk.start;
      const keyAt = at + rowHeaderBytes;
      const length = keyBytesAt(chunk, at);
      if (compareKey(chunk.bytes, keyAt, length, start) < 0) continue;
      if (end === undefined || compareKey(chunk.bytes, keyAt, length, end) < 0) found.push(position);
    }
    return found;
  }

  /** Returns the slot that holds the key, or the free slot where it belongs. */
  #slotFor(hash: number, bytes: Uint8Array, at: number, length: number): number {
    const slots = this.#slots;
    const mask = this.#mask;
    for (let slot = (hash >>> 2) & mask; ; slot = (slot + 1) & mask) {
      const position = slots[2 * slot + 1] as number;
      if (position === 0) return slot;
      if (slots[2 * slot] === hash && this.#hasKey(position, bytes, at, length)) return slot;
    }
  }

  #hasKey(position: number, bytes: Uint8Array, at: number, length: number): boolean {
    const chunk = this.#tail.at(position);
    const row = position - chunk.start;
    if (keyBytesAt(chunk, row) !== length) return false;
    const keyAt = row + rowHeaderBytes;
    for (let i = 0; i < length; i++) if (chunk.bytes[keyAt + i] !== bytes[at + i]) return false;
    return true;
  }

  #resize(capacity: number): void {
    const old = this.#slots;
    this.#slots = new Float64Array(2 * capacity);
    this.#mask = capacity - 1;
    for (let at = 0; at < old.length; at += 2) {
      if (old[at + 1] === 0) continue;
      let slot = ((old[at] as number) >>> 2) & this.#mask;
      while (this.#slots[2 * slot + 1] !== 0) slot = (slot + 1) & this.#mask;
      this.#slots[2 * slot] = old[at] as number;
      this.#slots[2 * slot + 1] = old[at + 1] as number;
    }
  }
}

/** Compares the key in the `length` bytes at `at` with `other`. A native call per key is slower. */
function compareKey(bytes: Uint8Array, at: number, length: number, other: Uint8Array): number {
  const shared = Math.min(length, other.length);
  for (let i = 0; i < shared; i++) {
    const difference = (bytes[at + i] as number) - (other[i] as number);
    if (difference !== 0) return difference;
  }
  return length - other.length;
}
