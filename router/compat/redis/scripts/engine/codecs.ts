/** Makes `cjson` and `cmsgpack` treat large integers as they do in Redis on x64 (R134). @module */
import { unsupported } from "./abort.ts";
import type { Frame, Library } from "./frame.ts";
import type { Heap, Slot } from "./heap.ts";
import type { Native } from "./machine.ts";

export function widenCodecs(library: Library): void {
  const { machine } = library;
  const setSparse = machine.native(machine.closure("cjson.encode_sparse_array"));
  library.replace("cjson.encode", (frame, original) => encodeJson(frame, original, setSparse));
  library.replace("cmsgpack.pack", packMessage);
  const offsetIndexes = { unpack: undefined, unpack_one: 2, unpack_limit: 3 };
  for (const [name, index] of Object.entries(offsetIndexes)) {
    library.replace(`cmsgpack.${name}`, (frame, original) => {
      signIntegers(frame, Math.trunc((index && frame.number(index)) ?? 0));
      return original();
    });
  }
}

/** Visits the arguments, and every key and value that they contain. It enters each table once. */
function forEachValue(frame: Frame, visit: (slot: Slot) => void): void {
  const { heap } = frame;
  const tables = new Map<number, Slot>();
  const add = (slot: Slot): void => {
    const isTable = heap.type(slot) === "table";
    if (isTable && tables.has(heap.word(slot))) return;
    if (isTable) tables.set(heap.word(slot), slot);
    visit(slot);
  };
  for (let index = frame.size; index > 0; index--) add(frame.slot(index));
  for (const table of tables.values()) {
    heap.forEach(table, (value, key) => {
      add(value);
      if (key !== undefined) add(key);
    });
  }
}

/**
 * - `huge`: its keys are positive integers, and the last is 2^31 or more. That overflows cjson's length in
 *   Redis, which then encodes an object.
 * - `lossy`: such a key precedes a smaller one. Redis omits it, or rejects the table.
 * - `sparse`: its keys are small positive integers with gaps.
 */
function shapeOf(heap: Heap, table: Slot): "huge" | "lossy" | "sparse" | "plain" {
  let isArray = true;
  let count = 0;
  let greatest = 0;
  let last = 0;
  heap.forEach(table, (_, key, index) => {
    last = key !== undefined && heap.type(key) === "number" ? heap.number(key) : index;
    isArray &&= last >= 1 && Math.floor(last) === last;
    greatest = Math.max(greatest, last);
    count++;
  });
  if (!isArray || greatest === count) return "plain";
  if (greatest < 2 ** 31) return "sparse";
  return last < 2 ** 31 ? "lossy" : "huge";
}

/** The engine takes a `huge` table for a sparse array, so it is told to encode those as objects. */
function encodeJson(frame: Frame, original: () => number, setSparse: Native): number {
  const { heap } = frame;
  const shapes = new Set<string>();
  forEachValue(frame, (slot) => {
    if (heap.type(slot) === "table") shapes.add(shapeOf(heap, slot));
  });
  if (!shapes.has("huge") && !shapes.has("lossy")) return original();
  const rejection = (): Error =>
    unsupported("cjson.encode of this table with keys of 2^31 or more; use strings");
  if (shapes.has("lossy") || shapes.has("sparse")) throw rejection();
  // The functions of one cjson share their upvalue, so this frame has the settings that `setSparse` needs.
  const configure = (...settings: (boolean | number)[]): (boolean | number)[] => {
    let current: (boolean | number)[] = [];
    for (const setting of settings) frame.push(setting);
    frame.call((state) => {
      setSparse(state);
      const first = frame.size - 2;
      current = [heap.isTrue(frame.slot(first)), frame.number(first + 1) ?? 0, frame.number(first + 2) ?? 0];
      return 1;
    }, settings.length);
    frame.truncate(frame.size - 1);
    return current;
  };
  const before = configure();
  configure(true, 1, 0);
  try {
    original();
  } catch {
    // The settings cannot be restored while an error unwinds.
    throw rejection();
  }
  configure(...before);
  return 1;
}

/** Redis packs a whole number beyond 64 bits as a float, and the engine as the nearest `int64`. */
function packMessage(frame: Frame, original: () => number): number {
  const { heap } = frame;
  forEachValue(frame, (slot) => {
    const number = heap.type(slot) === "number" ? heap.number(slot) : 0;
    if (Number.isFinite(number) && (number >= 2 ** 63 || number < -(2 ** 63)))
      throw unsupported("cmsgpack.pack of a number beyond 64 bits; pack it as a string");
  });
  return original();
}

const messageTypes = { uint64: 0xcf, int64: 0xd3 };
/** The bytes after the type of a number, an array or a map. */
const fixedBytes: Readonly<Record<number, number>> = {
  ...{ 202: 4, 203: 8, 204: 1, 205: 2, 206: 4, 207: 8, 208: 1, 209: 2, 210: 4, 211: 8 },
  ...{ 220: 2, 221: 4, 222: 2, 223: 4 },
};
/** The bytes of a string's length. */
const lengthBytes: Readonly<Record<number, number>> = { 217: 1, 218: 2, 219: 4 };

/** Redis reads a MessagePack `uint64` as signed, so each one in the first argument becomes an `int64`. */
function signIntegers(frame: Frame, offset: number): void {
  if (frame.type(1) !== "string" || !frame.heap.view(frame.slot(1)).includes(messageTypes.uint64)) return;
  const bytes = Buffer.from(frame.heap.view(frame.slot(1)));
  for (let at = offset; at >= 0 && at + 8 < bytes.length;) {
    const type = bytes.readUInt8(at);
    if (type === messageTypes.uint64) bytes[at] = messageTypes.int64;
    const header = lengthBytes[type];
    if (header !== undefined) at += 1 + header + bytes.readUIntBE(at + 1, header);
    else at += 1 + ((type & 0xe0) === 0xa0 ? type & 0x1f : (fixedBytes[type] ?? 0));
  }
  frame.set(1, bytes.toString("latin1"));
}
