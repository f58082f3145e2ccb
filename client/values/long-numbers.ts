/**
 * Keeps the digits of the numbers that `JSON.parse` rounds, such as 64-bit ids from another language (R98).
 * @module
 */
import { reject } from "./json-text.ts";

/**
 * A string or a number of a JSON text, with the field name that directly precedes the number. A string is one
 * token, so that its digits are skipped.
 */
const tokens = /("[^"\\]*(?:\\.[^"\\]*)*")(?:\s*:\s*(-?\d[\d.eE+-]*))?|-?\d[\d.eE+-]*/g;

/** Seventeen significant digits identify a double, so only a decimal with more loses any. */
const longDecimal = /[1-9](\.?\d){17}/;

/** The long numbers that one run of a callback has read. */
export class LongNumbers {
  /** The stored digits, by each of a number's `namesOf`. Null if different numbers share the name. */
  readonly #digits = new Map<string, string | null>();

  /** @param id - identifies the key that holds the JSON text */
  note(id: string, encoded: string): void {
    if (!/[\d.]{16}/.test(encoded)) return;
    for (const [token, field = "", digits = token] of encoded.matchAll(tokens)) {
      if (!isLong(digits)) continue;
      for (const name of namesOf(id, field, Number(digits))) {
        const known = this.#digits.get(name);
        this.#digits.set(name, known === undefined || known === digits ? digits : null);
      }
    }
  }

  /**
   * Replaces each number of a JSON text with the stored one that rounds to it.
   * @throws KvorumError `invalid_value` if several do
   */
  restore(id: string, encoded: string): string {
    if (this.#digits.size === 0) return encoded;
    return encoded.replace(tokens, (token, field = "", rounded: string = token) => {
      const digits = namesOf(id, field, Number(rounded))
        .map((name) => this.#digits.get(name))
        .find((one) => one !== undefined);
      if (digits === null)
        reject(`different stored numbers round to ${rounded}; store them as strings, or use the text codec`);
      return digits === undefined ? token : token.slice(0, -rounded.length) + digits;
    });
  }
}

function isLong(token: string): boolean {
  if (/^-?\d+$/.test(token)) return !Number.isSafeInteger(Number(token));
  return !token.startsWith('"') && longDecimal.test(token);
}

/**
 * The places to look for a number's digits, the nearest first. Only an unsafe integer is looked for in other
 * fields and keys, because the caller may have computed any other number.
 */
function namesOf(id: string, field: string, rounded: number): string[] {
  const near = `${rounded} ${field} ${id}`;
  const isUnsafe = Math.abs(rounded) > Number.MAX_SAFE_INTEGER;
  return isUnsafe ? [near, `${rounded} in ${id}`, `${rounded} ${field}`, `${rounded}`] : [near];
}
