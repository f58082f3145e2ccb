/**
 * Converts between values and JSON text, without losing data silently.
 * @module
 */
import { classOf, type Fields, kindOf } from "../arguments/check.ts";
import { type ErrorFacts, KvorumError } from "../base/errors.ts";

/**
 * Rejects what `JSON.stringify` would silently omit, or turn into `null`, `{}` or an object of indexes.
 * @param isValidated - a schema checks the result, and reports any missing part that it declares
 * @throws KvorumError `invalid_value`
 */
export function stringify(value: unknown, isValidated = false): string {
  function check(this: Fields, name: string, field: unknown): unknown {
    // `field` is the result of `toJSON`, if the original has that method.
    const original = typeof field === "object" ? this[name] : field;
    if (field === null && classOf(original) === "Date") unfit("an invalid Date", name);
    if (isLost(field) || (!isValidated && isChanged(original, Array.isArray(this))))
      unfit(typeof field === "number" ? `${field}` : kindOf(original), name);
    if (isInstance(field) && (Object.keys(field).length === 0 || (!isValidated && hasPrivateFields(field))))
      unfit("an instance with private fields", name, "; give its class a toJSON method");
    return field;
  }
  let encoded: string | undefined;
  try {
    encoded = JSON.stringify(value, check);
  } catch (cause) {
    if (cause instanceof KvorumError) throw cause;
    reject(`the value cannot be represented in JSON: ${cause}`, { cause });
  }
  return encoded ?? unfit(kindOf(value), "");
}

function unfit(what: string, field: string, remedy = ""): never {
  return reject(`${what}${field && ` in the field "${field}"`} cannot be represented in JSON${remedy}`);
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

function isInstance(field: unknown): field is object {
  if (typeof field !== "object" || field === null || Array.isArray(field)) return false;
  // The prototype of a plain object has none itself, in any realm.
  const hasClass = Object.getPrototypeOf(Object.getPrototypeOf(field) ?? Object.prototype) !== null;
  return hasClass && classOf(field) === "Object";
}

/**
 * Only a class's source shows them: as they are written, or as TypeScript, Babel or esbuild compiles them.
 */
function hasPrivateFields(instance: object): boolean {
  return /this\.#|_classPrivateField|__private(Add|Get)/.test(`${instance.constructor}`);
}

/** Whether JSON omits the value, or stores it as null or a list of numbers. */
function isChanged(original: unknown, isInArray: boolean): boolean {
  if (typeof original === "object") return ArrayBuffer.isView(original);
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
