/**
 * Tuple keys: text whose byte order is the order of its parts. Each part is a type letter, a body and `!`,
 * which sorts before everything that a body contains. This is a stored format
 * (docs/guides/collections.md).
 * @module
 */

import { string } from "../arguments/arguments.ts";
import { classOf, ignore, mismatch } from "../arguments/check.ts";
import { toHex } from "../base/hex.ts";
import { isWellFormed } from "./bytes.ts";

/**
 * A part of a tuple. Types sort in the order null, boolean, date, bigint, number, string and bytes, and the
 * values of one type in their own. Strings sort by code point.
 */
export type TuplePart = null | boolean | Date | bigint | number | string | Uint8Array;

/** The offset that is added to a bigint, so that the stored form has no sign. */
const bigintBias = 1n << 127n;

/**
 * Returns a key that sorts by its parts: `tuple("orders", 9)` comes before `tuple("orders", 10)`. It is also
 * the prefix of exactly those tuples that start with these parts, and `tuple(a) + tuple(b)` is `tuple(a, b)`.
 * -0 is stored as 0.
 * @throws KvorumError `bad_parameter` without parts, and for undefined, NaN, an invalid Date, an unpaired
 * surrogate, or a bigint beyond 128 bits
 */
export function tuple(...parts: readonly TuplePart[]): string {
  return tupleOf(parts, "tuple: part");
}

/**
 * Encodes a list of parts, or a single one.
 * @param name - names the parts in the error
 */
export function tupleOf(value: unknown, name: string): string {
  // An empty list is rejected as a part, because it would be the prefix of every key.
  const parts = Array.isArray(value) && value.length > 0 ? value : [value];
  return Array.from(parts, (part) => `${encode(part, name)}!`).join("");
}

/**
 * Returns the parts of a key that `tuple` has made.
 * @throws KvorumError `bad_parameter` for any other key
 */
export function parseTuple(key: string): TuplePart[] {
  string(key, "parseTuple: key", ignore);
  try {
    const parts = key.split("!").slice(0, -1).map(decode);
    // Every tuple has one form, so this rejects whatever `decode` has let pass.
    if (tuple(...parts) === key) return parts;
  } catch {
    // The error below names the argument.
  }
  return mismatch("parseTuple: key", "a tuple", key);
}

function encode(part: unknown, name: string): string {
  if (part === null) return "-";
  if (typeof part === "boolean") return `b${+part}`;
  if (typeof part === "string" && isWellFormed(part))
    return `s${part.replace(/[^&-\uffff]/g, (char) => `%${hexOf([char.charCodeAt(0)])}`)}`;
  if (typeof part === "bigint" && BigInt.asIntN(128, part) === part)
    return `i${toHex(part + bigintBias, 32)}`;
  const kind = classOf(part);
  if (kind === "Uint8Array") return `x${hexOf(part as Uint8Array)}`;
  const number = kind === "Date" ? Number(part) : part;
  if (typeof number !== "number" || Number.isNaN(number))
    return mismatch(name, "text, a number, a bigint of 128 bits, a Date, a boolean, bytes or null", part);
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setFloat64(0, number || 0);
  return (kind === "Date" ? "d" : "n") + hexOf(flipped(bytes, number < 0)).replace(/0+$/, "");
}

function decode(part: string): TuplePart {
  const [type] = part;
  const body = part.slice(1);
  if (type === "-") return null;
  if (type === "b") return body === "1";
  if (type === "s") return decodeURIComponent(body);
  if (type === "i") return BigInt(`0x${body}`) - bigintBias;
  if (type === "x") return bytesOf(body);
  const number = new DataView(flipped(bytesOf(body.padEnd(16, "0")), body < "8").buffer).getFloat64(0);
  return type === "d" ? new Date(number) : number;
}

/** A big-endian double sorts as its value once its sign bit is inverted, or all bits if it is negative. */
function flipped(bytes: Uint8Array, isNegative: boolean): Uint8Array {
  return bytes.map((byte, i) => byte ^ (isNegative ? 0xff : i === 0 ? 0x80 : 0));
}

function hexOf(bytes: Iterable<number>): string {
  let hex = "";
  for (const byte of bytes) hex += toHex(byte, 2);
  return hex;
}

function bytesOf(hex: string): Uint8Array {
  return Uint8Array.from(hex.match(/../g) ?? [], (digits) => Number(`0x${digits}`));
}
