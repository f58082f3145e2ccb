/**
 * Reads Lua's values in the engine's memory. The offsets are those of Lua 5.1's structures with 32-bit
 * pointers and Redis's flag for read-only tables.
 * @module
 */
import { invariant } from "#runtime";

/** The address of a `TValue`. One on a stack is valid until the engine runs again. */
export type Slot = number;

export const slotBytes = 16;
const slotType = 8;

const types = ["nil", "boolean", "pointer", "number", "string", "table", "function"] as const;
export type LuaType = (typeof types)[number] | "other";

const string = { length: 12, bytes: 16 };
const table = { isReadOnly: 8, log2Nodes: 12, metatable: 16, array: 20, nodes: 24, arrayLength: 36 };
const node = { key: 16, bytes: 32 };

/** No name that the host looks up is longer. Many tables can share one huge key. */
const nameBytesMax = 32;

export class Heap {
  readonly bytes: Buffer;
  readonly #view: DataView;

  constructor(memory: ArrayBuffer) {
    this.bytes = Buffer.from(memory);
    this.#view = new DataView(memory);
  }

  word(address: number): number {
    return this.#view.getUint32(address, true);
  }

  setWord(address: number, value: number): void {
    this.#view.setUint32(address, value, true);
  }

  type(slot: Slot): LuaType {
    return types[this.word(slot + slotType)] ?? "other";
  }

  number(slot: Slot): number {
    return this.#view.getFloat64(slot, true);
  }

  /** The sign of a number. JavaScript hides that of NaN, which C prints. */
  isNegative(slot: Slot): boolean {
    return this.#view.getInt8(slot + 7) < 0;
  }

  isTrue(slot: Slot): boolean {
    return this.type(slot) === "boolean" && this.word(slot) !== 0;
  }

  /** The bytes of a string, as Latin-1. */
  text(slot: Slot): string {
    const start = this.word(slot) + string.bytes;
    return this.bytes.toString("latin1", start, start + this.#length(slot));
  }

  /** The bytes of a string, without a copy. */
  view(slot: Slot): Buffer {
    const start = this.word(slot) + string.bytes;
    return this.bytes.subarray(start, start + this.#length(slot));
  }

  /** @param word - a boolean as 0 or 1, or the address of an object */
  set(slot: Slot, type: (typeof types)[number], word: number): void {
    this.setWord(slot, word);
    this.setWord(slot + slotType, types.indexOf(type));
  }

  setNumber(slot: Slot, value: number): void {
    this.set(slot, "number", 0);
    this.#view.setFloat64(slot, value, true);
  }

  copy(from: Slot, to: Slot): void {
    for (let at = 0; at <= slotType; at += 4) this.setWord(to + at, this.word(from + at));
  }

  setReadOnly(slot: Slot, isReadOnly: boolean): void {
    this.setWord(this.word(slot) + table.isReadOnly, Number(isReadOnly));
  }

  /** Visits a table's entries in the order of `next`. A key of the array part has no slot, but its index. */
  forEach(slot: Slot, visit: (value: Slot, key: Slot | undefined, index: number) => void): void {
    const address = this.word(slot);
    const array = this.word(address + table.array);
    const arrayLength = this.word(address + table.arrayLength);
    for (let i = 0; i < arrayLength; i++) {
      const value = array + i * slotBytes;
      if (this.type(value) !== "nil") visit(value, undefined, i + 1);
    }
    const nodes = this.word(address + table.nodes);
    const end = nodes + 2 ** this.#view.getUint8(address + table.log2Nodes) * node.bytes;
    for (let value = nodes; value < end; value += node.bytes) {
      if (this.type(value) !== "nil") visit(value, value + node.key, 0);
    }
  }

  /** A table's entries whose keys are numbers, or strings of up to `nameBytesMax`. */
  fields(slot: Slot): ReadonlyMap<string | number, Slot> {
    const fields = new Map<string | number, Slot>();
    this.forEach(slot, (value, key, index) => {
      if (key === undefined) fields.set(index, value);
      else if (this.type(key) === "number") fields.set(this.number(key), value);
      else if (this.type(key) === "string" && this.#length(key) <= nameBytesMax)
        fields.set(this.text(key), value);
    });
    return fields;
  }

  /** A field of a table's metatable, which must exist. */
  metafield(slot: Slot, name: string): Slot {
    // Like a slot, the pointer to the metatable starts with a table's address.
    const field = this.fields(this.word(slot) + table.metatable).get(name);
    invariant(field !== undefined, `the metatable has ${name}`);
    return field;
  }

  #length(slot: Slot): number {
    return this.word(this.word(slot) + string.length);
  }
}
