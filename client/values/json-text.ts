/**
 * Converts between values and JSON text, without losing data silently.
 * @module
 */
import { classOf, type Fields, kindOf } from "../arguments/check.ts";
import { type ErrorFacts, KvorumError } from "../base/errors.ts";

export const encodeAdvice = "if the schema converts values, pass its inverse to json as { encode }";

/**
 * Rejects what `JSON.stringify` would silently omit, or turn into `null`, `{}` or an object of indexes.
 * @param isValidated - a schema checks the result, and reports any missing part that it declares
 * @throws KvorumError `invalid_value`
 */
export function stringify(value: unknown, isValidated = false): string {
  const remedy = isValidated ? `; ${encodeAdvice}` : "";
  function check(this: Fields, name: string, field: unknown): unknown {
    // `field` is the result of `toJSON`, if the original has that method.
    const original = typeof field === "object" ? this[name] : field;
    if (field === null && classOf(original) === "Date") unfit("an invalid Date", name);
    if (isLost(field) || (!isValidated && isChanged(original, Array.isArray(this))))
      unfit(typeof field === "number" ? `${field}` : kindOf(original), name, remedy);
    if (isInstance(field) && hasPrivateFields(field, isValidated))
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
  return encoded ?? unfit(kindOf(value), "", remedy);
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

/** A plain object of another realm counts too, and has no private fields. */
function isInstance(field: unknown): field is object {
  return typeof field === "object" && field?.constructor !== Object && classOf(field) === "Object";
}

/**
 * The use of a private field, as it is written, or as TypeScript, Babel or esbuild compiles it. A private
 * method holds no data: it is called, or compiled to a set of `_instances`.
 */
const privateField = /this\.#(?![\w$]+\()|(_classPrivateField|__private(Add|Get))(?![^)]*_instances)/;

/** A getter, or a `WeakMap` of instances. A minifier leaves these signs of data outside the fields. */
const outsideData = /\bget [\w$]+\(|\.set\(this\b/;

/** Only the source of the instance's class and of its base classes shows them. */
function hasPrivateFields(instance: object, isValidated: boolean): boolean {
  const isEmpty = Object.keys(instance).length === 0;
  if (isValidated && !isEmpty) return false;
  for (
    let type: unknown = instance.constructor;
    typeof type === "function";
    type = Object.getPrototypeOf(type)
  )
    if (privateField.test(`${type}`) || (isEmpty && outsideData.test(`${type}`))) return true;
  return false;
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
