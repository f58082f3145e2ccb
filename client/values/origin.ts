/**
 * Compares a stored JSON value with a schema's output for it. A schema strips the fields that it does not
 * declare and may replace others, so a write of its output would lose them (R98).
 * @module
 */
import { classOf, type Fields, isObject } from "../arguments/check.ts";

/** One part of a value that was read. It does not change when the caller changes the value in place. */
export type Origin = ObjectOrigin | ArrayOrigin | ReplacedOrigin;

type Id = string | number;

interface Part {
  /** The key and the path of the part. Two reads of one key give their parts the same names. */
  readonly name: string;
  /** Whether the output lacks stored data, at any depth. */
  readonly hides: boolean;
  /** Whether it does that, or has a field that is not stored. */
  readonly differs: boolean;
}

export interface ObjectOrigin extends Part {
  readonly kind: "object";
  readonly id: Id | undefined;
  /** The stored fields that the output lacks. */
  readonly stripped: readonly (readonly [string, unknown])[];
  /** The fields of the output that are not stored, such as defaults, as JSON. */
  readonly added: readonly (readonly [string, string])[];
  readonly fields: ReadonlyMap<string, Origin>;
}

export interface ArrayOrigin extends Part {
  readonly kind: "array";
  /** The array's elements; empty unless the array differs. */
  readonly elements: readonly Element[];
}

/** A part for which the schema returns something else, such as the fallback for an unknown enum member. */
export interface ReplacedOrigin extends Part {
  readonly kind: "replaced";
  readonly stored: unknown;
  readonly text: string | undefined;
  /** The output has undefined for a value that is not empty. */
  readonly isIgnored: boolean;
}

export interface Element {
  readonly origin: Origin | undefined;
  /** A write of the output's element would lose stored data. */
  readonly isLossy: boolean;
  /** The element of the output, as JSON. */
  readonly text: string | undefined;
}

/** Receives the objects and arrays of the output. */
interface Visitor {
  part(value: object, origin: Origin): void;
  /** An element of an array that hides data. The caller may copy it and move the copy. */
  element(value: object, origin: Origin): void;
}

/** @returns undefined for a primitive or an array that the schema has passed through */
export function traceOrigin(
  stored: unknown,
  output: unknown,
  name: string,
  visitor: Visitor,
): Origin | undefined {
  const seen = jsonFormOf(output);
  let origin: Origin;
  // An object that the schema has passed through hides nothing, and may be too deep for a recursion.
  if (isObject(stored) && stored === seen) origin = { ...traceObject({}, {}, name, visitor), id: idOf(seen) };
  else if (isObject(stored) && isObject(seen)) origin = traceObject(stored, seen, name, visitor);
  else if (stored === seen) return undefined;
  else if (Array.isArray(stored) && Array.isArray(seen) && hasSameElements(stored, seen))
    origin = traceArray(stored, seen, name, visitor);
  else {
    const isIgnored = seen === undefined && Boolean(stored);
    return { kind: "replaced", name, hides: true, differs: true, stored, text: jsonTextOf(seen), isIgnored };
  }
  visitor.part(output as object, origin);
  return origin;
}

function traceObject(stored: Fields, seen: Fields, name: string, visitor: Visitor): ObjectOrigin {
  const stripped: [string, unknown][] = [];
  const fields = new Map<string, Origin>();
  for (const [field, value] of Object.entries(stored)) {
    if (!Object.hasOwn(seen, field)) {
      if (value !== undefined) stripped.push([field, value]);
      continue;
    }
    const origin = traceOrigin(value, seen[field], `${name}.${field}`, visitor);
    if (origin) fields.set(field, origin);
  }
  const added: [string, string][] = [];
  for (const field of Object.keys(seen)) {
    const text = Object.hasOwn(stored, field) ? undefined : jsonTextOf(seen[field]);
    if (text !== undefined) added.push([field, text]);
  }
  const parts = [...fields.values()];
  const hides = stripped.length > 0 || parts.some((origin) => origin.hides);
  const differs = hides || added.length > 0 || parts.some((origin) => origin.differs);
  return { kind: "object", name, hides, differs, id: idOf(seen), stripped, added, fields };
}

function traceArray(stored: unknown[], seen: unknown[], name: string, visitor: Visitor): ArrayOrigin {
  const origins = seen.map((value, i) => traceOrigin(stored[i], value, `${name}.${i}`, visitor));
  const hides = origins.some((origin) => origin?.hides);
  const differs = origins.some((origin) => origin?.differs);
  const elements = (differs ? origins : []).map((origin, i) => {
    if (hides && origin?.kind === "object") visitor.element(seen[i] as object, origin);
    return { origin, isLossy: losesData(stored[i], seen[i]), text: jsonTextOf(seen[i]) };
  });
  return { kind: "array", name, hides, differs, elements };
}

/** False if the schema has filtered or sorted the array, so that the positions do not correspond. */
function hasSameElements(stored: unknown[], seen: unknown[]): boolean {
  return stored.length === seen.length && !isReordered(stored, seen);
}

/**
 * Whether two lists, or one field of their objects at any depth, have the same values in different orders.
 * Each field is compared alone, because the schema may have changed the others.
 */
function isReordered(stored: unknown[], output: unknown[]): boolean {
  if (stored.every((value, i) => value === output[i])) return false;
  const seen = output.map(jsonFormOf);
  const summaryOf = (value: unknown): string => (isObject(value) ? "{}" : `${jsonTextOf(value)}`);
  const before = stored.map(summaryOf);
  const after = seen.map(summaryOf);
  const isEqual = (): boolean => before.every((summary, i) => summary === after[i]);
  if (!isEqual()) {
    before.sort();
    after.sort();
    if (isEqual()) return true;
  }
  const first = seen.find(isObject);
  if (first === undefined || !stored.some(isObject)) return false;
  const valuesOf = (list: unknown[], field: string): unknown[] =>
    list.map((value) => (isObject(value) ? value[field] : undefined));
  return Object.keys(first).some((field) => isReordered(valuesOf(stored, field), valuesOf(seen, field)));
}

/**
 * Whether the output lacks stored data, at any depth. A value that the schema has only respelled, by its
 * case, white space, trailing zeros or type, lacks none. It is cheap enough for every read.
 */
export function losesData(stored: unknown, output: unknown): boolean {
  if (stored === output || stored === null || stored === undefined) return false;
  if (!isContainer(stored))
    return isContainer(output)
      ? classOf(output) !== "Date" && jsonFormOf(output) !== stored
      : spellingOf(stored) !== spellingOf(output);
  const seen = jsonFormOf(output);
  if (!isContainer(seen)) return true;
  return Object.keys(stored).some((field) =>
    Object.hasOwn(seen, field) ? losesData(stored[field], seen[field]) : stored[field] !== undefined,
  );
}

function spellingOf(scalar: unknown): string {
  return String(scalar ?? "")
    .trim()
    .toLowerCase()
    .replace(/(\.\d*[1-9])0+$|\.0+$/, "$1");
}

/** What `JSON.stringify` sees of a value. */
export function jsonFormOf(value: unknown): unknown {
  return isContainer(value) && typeof value["toJSON"] === "function" ? value["toJSON"]() : value;
}

/**
 * A deep copy of what `JSON.stringify` sees, which keeps the fields that are undefined.
 * @param onCopy - receives each object and array
 */
export function jsonCopyOf(given: unknown, onCopy: (original: object, copy: object) => void): unknown {
  const value = jsonFormOf(given);
  if (!Array.isArray(value) && !isObject(value)) return value;
  const copy = Array.isArray(value)
    ? value.map((child) => jsonCopyOf(child, onCopy))
    : Object.fromEntries(Object.entries(value).map(([field, child]) => [field, jsonCopyOf(child, onCopy)]));
  onCopy(given as object, copy);
  return copy;
}

/** @returns undefined for a value that has no JSON form. A read must not fail for that. */
export function jsonTextOf(
  value: unknown,
  replacer?: (name: string, field: unknown) => unknown,
): string | undefined {
  try {
    return JSON.stringify(value, replacer);
  } catch {
    return undefined;
  }
}

export function isContainer(value: unknown): value is Fields {
  return typeof value === "object" && value !== null;
}

/** The `id` field, which identifies an object that the caller has copied. */
export function idOf(value: unknown): Id | undefined {
  const id = isObject(value) ? value["id"] : undefined;
  return typeof id === "string" || typeof id === "number" ? id : undefined;
}
