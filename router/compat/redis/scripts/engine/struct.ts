/**
 * Gives the library `struct` integers of 64 bits (R134). The engine's function checks the arguments and
 * handles every other type, and the integers are then computed again.
 * @module
 */
import { unsupported } from "./abort.ts";
import { beforeNul, longOf, unsignedLongOf } from "./c-values.ts";
import type { Frame, Library } from "./frame.ts";

/** An option of a format. The size of `s` and `c0` is 0, because it depends on the data. */
interface Field {
  readonly letter: string;
  readonly size: number;
  readonly alignment: number;
  readonly isBigEndian: boolean;
}

/** Each option becomes an object. */
const formatBytesMax = 65_536;

const options = /([ciI!])(\d+)|./gs;
const integerLetters = "bBhHiIlLT";
const sizes: Readonly<Record<string, number>> = {
  ...{ b: 1, B: 1, h: 2, H: 2, i: 4, I: 4, l: 8, L: 8, T: 8 },
  ...{ c: 1, s: 0, x: 1, f: 4, d: 8 },
};

export function widenStruct(library: Library): void {
  library.replace("struct.pack", pack);
  library.replace("struct.unpack", unpack);
  library.replace("struct.size", (frame, original) => {
    const fields = takeFormat(frame);
    original();
    frame.push(fields.reduce((at, field) => align(at, field) + field.size, 0));
    return 1;
  });
}

/** Parses the format, and rewrites it so that the engine's fields have the same sizes. */
function takeFormat(frame: Frame): Field[] {
  const format = frame.text(1);
  const fields: Field[] = [];
  if (format === undefined) return fields;
  if (format.length > formatBytesMax) throw unsupported(`a format of struct beyond ${formatBytesMax} bytes`);
  let alignmentMax = 1;
  let isBigEndian = false;
  const rewritten = beforeNul(format).replace(options, (option, letter = option, digits = undefined) => {
    if (letter === "!") alignmentMax = Number(digits ?? 8);
    if (letter === "<" || letter === ">") isBigEndian = letter === ">";
    if (sizes[letter] === undefined) return option;
    const size = Number(digits ?? sizes[letter]);
    const alignment = letter === "c" || size === 0 ? 1 : Math.min(size, alignmentMax);
    fields.push({ letter, size, alignment, isBigEndian });
    return size > 4 && integerLetters.includes(letter) ? `I${digits ?? size} ` : option;
  });
  if (rewritten !== format) frame.set(1, rewritten);
  return fields;
}

/** The library applies this formula also to a size that is no power of two. */
function align(at: number, { alignment }: Field): number {
  return at + ((alignment - (at & (alignment - 1))) & (alignment - 1));
}

function pack(frame: Frame, original: () => number): number {
  const fields = takeFormat(frame);
  original();
  const bytes = Buffer.from(frame.text(frame.size) ?? "", "latin1");
  let at = 0;
  let index = 1;
  for (const field of fields) {
    const { letter, size } = field;
    at = align(at, field);
    if (letter !== "x") index++;
    if (integerLetters.includes(letter)) {
      const number = frame.number(index) ?? 0;
      let value = number < 0 ? BigInt.asUintN(64, longOf(number)) : unsignedLongOf(number);
      for (let i = 0; i < size; i++, value >>= 8n)
        bytes[at + (field.isBigEndian ? size - 1 - i : i)] = Number(value & 0xffn);
    }
    const isWholeString = size === 0 && (letter === "s" || letter === "c");
    at += isWholeString ? (frame.text(index) ?? "").length + Number(letter === "s") : size;
  }
  frame.push(bytes.toString("latin1"));
  return 1;
}

function unpack(frame: Frame, original: () => number): number {
  const fields = takeFormat(frame);
  const order = fields.map(({ letter, size }) => (letter === "c" && size === 0 ? "0" : letter)).join("");
  if (/[fd]0/.test(order.replaceAll("x", ""))) throw unsupported("a float before the option c0");
  let at = Math.trunc(frame.number(3) ?? 1) - 1;
  const count = original();
  const data = frame.heap.view(frame.slot(2));
  /** The integers and the strings. The engine's floats are right. */
  const values: (number | Buffer | undefined)[] = [];
  for (const field of fields) {
    const { letter } = field;
    let { size } = field;
    at = align(at, field);
    if (letter === "s") size = data.indexOf(0, at) - at;
    if (letter === "c" && size === 0) size = Math.trunc(Number(`${values.pop()}`));
    if (!(size >= 0)) throw unsupported("this length before the option c0");
    const bytes = data.subarray(at, at + size);
    if (integerLetters.includes(letter)) values.push(readInteger(bytes, field));
    else if (letter !== "x") values.push(letter === "c" || letter === "s" ? bytes : undefined);
    at += size + Number(letter === "s");
  }
  if (at + 1 !== frame.number(frame.size)) throw unsupported("this length before the option c0");
  const first = frame.size - count + 1;
  for (const [i, value] of values.entries()) {
    if (typeof value === "number") frame.heap.setNumber(frame.slot(first + i), value);
  }
  return count;
}

function readInteger(bytes: Buffer, { letter, size, isBigEndian }: Field): number {
  const ordered = isBigEndian ? [...bytes] : [...bytes].reverse();
  const bits = ordered.reduce((value, byte) => BigInt.asUintN(64, (value << 8n) | BigInt(byte)), 0n);
  if (letter === letter.toUpperCase()) return Number(bits);
  // The processor takes the count of a shift modulo 64.
  const signBits = -1n << BigInt((8 * size - 1) & 63);
  return Number(BigInt.asIntN(64, (bits & signBits) === 0n ? bits : bits | signBits));
}
