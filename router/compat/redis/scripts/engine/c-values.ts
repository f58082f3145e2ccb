/**
 * C's conversions as Redis performs them on x64. WebAssembly saturates instead, and its `long` and `size_t`
 * have 32 bits.
 * @module
 */

const int64Min = -(2n ** 63n);

/** `(long)number`. It drops the fraction, and gives the lowest integer for NaN and beyond 64 bits. */
export function longOf(number: number): bigint {
  return Math.abs(number) < 2 ** 63 ? BigInt(Math.trunc(number)) : int64Min;
}

/** `(unsigned long)number` */
export function unsignedLongOf(number: number): bigint {
  if (number >= 2 ** 63) return number < 2 ** 64 ? BigInt(number) : 0n;
  return BigInt.asUintN(64, longOf(number));
}

/** `luaL_checkint`: the low 32 bits of `longOf`. */
export function intOf(number: number): number {
  return Math.abs(number) < 2 ** 63 ? number | 0 : 0;
}

/** Whether every conversion to a signed integer gives the same on both machines. */
export function fitsInt(number: number): boolean {
  return Math.abs(number) < 2 ** 31;
}

/** The part of a text that C's functions for strings see. */
export function beforeNul(text: string): string {
  const end = text.indexOf("\0");
  return end < 0 ? text : text.slice(0, end);
}

/** `strtoul`, for a text that is a valid number in that base. */
export function parseUnsignedLong(text: string, base: number): bigint {
  const number = beforeNul(text).trim();
  let value = 0n;
  for (const digit of number.replace(base === 16 ? /^[+-]?(0x)?/i : /^[+-]/, "")) {
    value = value * BigInt(base) + BigInt(Number.parseInt(digit, base));
    if (value >= 2n ** 64n) return 2n ** 64n - 1n;
  }
  return number.startsWith("-") ? BigInt.asUintN(64, -value) : value;
}

/** Prints a number as Redis 7.4 does for a command's argument: with the fewest digits that preserve it. */
export function textOfNumber(number: number, isNegative: boolean): string {
  if (Number.isSafeInteger(number)) return `${number}`;
  if (Number.isInteger(number) && Math.abs(number) <= 2 ** 62) return `${BigInt(number)}`;
  const sign = isNegative ? "-" : "";
  if (!Number.isFinite(number)) return `${sign}${Number.isNaN(number) ? "nan" : "inf"}`;
  const scientific = Math.abs(number).toExponential();
  const [mantissa = "", exponentText] = scientific.split("e");
  const digits = mantissa.replace(".", "");
  const exponent = Number(exponentText);
  const zeros = exponent + 1 - digits.length;
  if (zeros >= 0) return sign + (zeros < 8 ? digits + "0".repeat(zeros) : scientific);
  return sign + (zeros > -7 || Math.abs(exponent) < 4 ? `${Math.abs(number)}` : scientific);
}
