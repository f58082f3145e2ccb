/**
 * Converts between values and JSON text, without losing data silently.
 * @module
 */
import { classOf, type Fields, kindOf, type Warn } from "../arguments/check.ts";
import { type ErrorFacts, KvorumError } from "../base/errors.ts";

/**
 * Rejects what `JSON.stringify` would silently turn into `null`, `{}` or an object of indexes.
 * @param warn - receives the changes that lose no data, or that JSON is known for
 * @throws KvorumError `invalid_value`
 */
export function stringify(value: unknown, warn?: Warn): string {
  function check(this: Fields, name: string, field: unknown): unknown {
    // `field` is the result of `toJSON`, if the original has that method.
    const original = typeof field === "object" || typeof field === "string" ? this[name] : field;
    const isInvalidDate = field === null && classOf(original) === "Date";
    if (isInvalidDate || isLost(field)) {
      const what = isInvalidDate ? "an invalid Date" : typeof field === "number" ? field : kindOf(field);
      reject(`${what}${name === "" ? "" : ` in the field "${name}"`} cannot be represented in JSON`);
    }
    if (isOpaque(field)) reportOpaque(field, name, warn);
    if (isChanged(original, Array.isArray(this)) && original !== value)
      warn?.(`${kindOf(original)} inside a value is not read back as it was written`);
    return field;
  }
  let encoded: string | undefined;
  try {
    encoded = JSON.stringify(value, check);
  } catch (cause) {
    if (cause instanceof KvorumError) throw cause;
    reject(`the value cannot be represented in JSON: ${cause}`, { cause });
  }
  if (encoded === undefined) reject(`${kindOf(value)} cannot be represented in JSON`);
  if (isChanged(value, false)) warn?.(`${kindOf(value)} is not read back as it was written`);
  return encoded;
}

/** Whether the contents of a value are not in its enumerable fields, as with a promise, an error or a map. */
function isLost(field: unknown): boolean {
  if (typeof field === "number") return !Number.isFinite(field);
  if (typeof field !== "object" || field === null) return typeof field === "bigint";
  if (typeof (field as Fields)["then"] === "function" || ArrayBuffer.isView(field)) return true;
  const kind = classOf(field);
  if (/^(Object|Array|String|Number|Boolean)$/.test(kind)) return false;
  return /^(Error|Map|Set)$/.test(kind) || Object.keys(field).length === 0;
}

/** Whether the value is an instance of a class, and has no field that JSON sees. */
function isOpaque(field: unknown): field is object {
  if (typeof field !== "object" || field === null || Array.isArray(field)) return false;
  // The prototype of a plain object has none itself, in any realm.
  const isInstance = Object.getPrototypeOf(Object.getPrototypeOf(field) ?? Object.prototype) !== null;
  return isInstance && classOf(field) === "Object" && Object.keys(field).length === 0;
}

/** Only the source of a class shows private fields, and a compiler may have replaced them. */
function reportOpaque(instance: object, name: string, warn: Warn | undefined): void {
  const where = name === "" ? "" : ` in the field "${name}"`;
  const message = `an instance without public fields${where} becomes {} in JSON; give its class a toJSON method`;
  if (/this\.#/.test(`${instance.constructor}`)) reject(message);
  warn?.(message);
}

/** Whether JSON omits the value, or stores it as null, a string or a list of numbers. */
function isChanged(original: unknown, isInArray: boolean): boolean {
  if (typeof original === "object") return ArrayBuffer.isView(original) || classOf(original) === "Date";
  return original === undefined ? isInArray : typeof original === "function" || typeof original === "symbol";
}

export function parse(encoded: string): unknown {
  try {
    // RFC 8259 lets a parser ignore a byte order mark.
    return JSON.parse(encoded.replace(/^\ufeff/, ""));
  } catch (cause) {
    return reject("the value read is not valid JSON", { cause });
  }
}

export function reject(message: string, facts?: ErrorFacts): never {
  throw new KvorumError("invalid_value", message, { outcome: "not_applied", ...facts });
}
