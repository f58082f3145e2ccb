/**
 * Finds the stored fields that a schema's output lacks, and puts them into the value that an update writes
 * (R98). The three steps are `traceOf` for the read, `keptFor` for the new value, and `restore` for its
 * stored form.
 * @module
 */
import { type Fields, isObject } from "../arguments/check.ts";
import { reject } from "./json-text.ts";
import type { Input } from "./stored-form.ts";
import { contentsOf, isContainer, jsonFormOf, type Path, pairElements, partAt } from "./structure.ts";

export const dropAdvice = 'or pass { unknownFields: "drop" } to json';

/** The unknown fields of an object or array, at any depth. */
export interface Unknown {
  readonly fields: readonly (readonly [string, unknown])[];
  /** The objects and arrays in it, by field or position. */
  readonly parts: ReadonlyMap<string | number, Unknown>;
}

/** An object or array of a value that was read. It does not change when the caller changes the value. */
export interface Origin extends Unknown {
  readonly parts: ReadonlyMap<string | number, Origin>;
  /** The key and the path. Two reads of one key give their parts the same names. */
  readonly name: string;
  /** The object or array that the caller has received. */
  readonly value: object;
  readonly id: string | undefined;
  /** Whether it has an unknown field, at any depth. */
  readonly hides: boolean;
  /** Only an array that hides fields has this. */
  readonly elements?: {
    /** The `contentsOf` each element. */
    readonly contents: readonly string[];
    /** Whether the stored element of each is certain. */
    readonly arePaired: boolean;
  };
}

/** A part of the caller's value, and the same part after `encode`. */
type Part = Pick<Input, "value" | "form">;

/** @returns undefined for a scalar */
export function traceOf(stored: unknown, part: Part, name: string): Origin | undefined {
  const form = jsonFormOf(part.form);
  if (!isContainer(form)) return undefined;
  const parts = new Map<string | number, Origin>();
  const origin = { name, value: receivedOf(part), id: idOf(form), fields: [], parts, hides: false };
  // A value that the schema has passed through hides nothing, and may be too deep for a recursion.
  if (stored === form || !isContainer(stored) || Array.isArray(stored) !== Array.isArray(form)) return origin;
  const pairs = Array.isArray(stored) && Array.isArray(form) ? pairElements(stored, form) : undefined;
  for (const [step, inner] of partsOf(part)) {
    const source = typeof step === "number" ? (pairs?.sources[step] ?? step) : step;
    const traced = traceOf(partAt(stored, [source]), inner, `${name}.${step}`);
    if (traced) parts.set(step, traced);
  }
  const hides = parts.values().some((inner) => inner.hides);
  if (pairs && Array.isArray(form))
    return hides
      ? { ...origin, hides, elements: { contents: form.map(contentsOf), arePaired: pairs.isCertain } }
      : origin;
  const fields = Object.entries(stored).filter(
    ([field, own]) => own !== undefined && !Object.hasOwn(form, field),
  );
  return { ...origin, fields, hides: hides || fields.length > 0 };
}

/** The paths of the unknown fields. */
export function pathsOf({ fields, parts }: Unknown, path: Path = []): Path[] {
  const nested = parts.entries().flatMap(([step, inner]) => pathsOf(inner, [...path, step]));
  return [...fields.map(([field]) => [...path, field]), ...nested];
}

/** Names a part in a message, without positions. */
export function nameOf(path: Path): string {
  const names = path.filter((step) => typeof step === "string");
  return names.length > 0 ? JSON.stringify(names.join(".")) : "the value";
}

/** Returns the origin of an object that was read, wherever the caller has moved it. */
export type OriginOf = (value: object) => Origin | undefined;

/**
 * Selects the unknown fields for a value to write. An object that was read keeps its own. Any other gets
 * those of its place, unless it has another `id`, or is in an array, where a position identifies nothing.
 * @param root - the origin of the value that the write replaces
 * @throws KvorumError `invalid_value` if an element may be a copy of one whose unknown fields would be lost
 */
export function keptFor(input: Part, root: Origin | undefined, originOf: OriginOf): Unknown | undefined {
  const present = new Set<string>();
  /** The arrays that have an element whose origin is in doubt. */
  const doubtful: { readonly path: Path; readonly origin: Origin }[] = [];

  function visit(part: Part, ofPlace: Origin | undefined, path: Path): Unknown | undefined {
    const form = jsonFormOf(part.form);
    if (!isContainer(form)) return undefined;
    const received = receivedOf(part);
    // A constant of the schema, such as a fallback, is one object in all its places.
    const isInPlace = ofPlace?.value === received;
    const origin = isInPlace ? ofPlace : (originOf(received) ?? inherited(form, ofPlace));
    if (origin) present.add(origin.name);
    const inner = partsOf(part);
    let places = Array.isArray(form) ? undefined : origin?.parts;
    if (Array.isArray(form) && origin?.elements) {
      if (!origin.elements.arePaired && form.length > 0) rejectUnpaired(path);
      const matched = matchElements(inner, origin, originOf);
      if (matched.isInDoubt) doubtful.push({ path, origin });
      places = matched.places;
    }
    const parts = new Map<string | number, Unknown>();
    for (const [step, own] of inner) {
      const kept = visit(own, places?.get(step), [...path, step]);
      if (kept) parts.set(step, kept);
    }
    // The caller deletes an unknown field by setting it to undefined.
    const isDeleted = (field: string): boolean => Object.hasOwn(form, field) && form[field] === undefined;
    const fields = (origin?.fields ?? []).filter(([field]) => !isDeleted(field));
    return fields.length > 0 || parts.size > 0 ? { fields, parts } : undefined;
  }

  const kept = visit(input, root, []);
  for (const { path, origin } of doubtful)
    if (origin.parts.values().some(({ hides, name }) => hides && !present.has(name)))
      reject(
        `the write would drop fields that the schema strips in the elements of ${nameOf(path)}. Give them ` +
          "an id, copy them with { ...element } inside update, add and remove them in separate updates, " +
          dropAdvice,
      );
  return kept;
}

/** Finds the origins of an array's elements: by identity, then by contents, and then by `id`. */
function matchElements(
  elements: ReadonlyMap<string | number, Part>,
  { parts, elements: read }: Origin,
  originOf: OriginOf,
): { readonly places: Map<string | number, Origin>; readonly isInDoubt: boolean } {
  const places = new Map<string | number, Origin>();
  for (const [i, element] of elements) {
    const origin = originOf(receivedOf(element));
    if (origin) places.set(i, origin);
  }
  const open = () => [...elements].filter(([i]) => !places.has(i));
  const free = () => {
    const taken = new Set(places.values().map(({ name }) => name));
    return [...parts].filter(([, { name }]) => !taken.has(name)).reverse();
  };
  const byContents = Map.groupBy(free(), ([i]) => read?.contents[Number(i)]);
  let isInDoubt = matchByKey(open(), byContents, contentsOf, places);
  const byId = Map.groupBy(free(), ([, { id }]) => id);
  isInDoubt = matchByKey(open(), byId, idOf, places) || isInDoubt;
  // An element is certainly new only if ids tell it from those that are gone.
  const haveIds = free().every(([, { id }]) => id !== undefined);
  isInDoubt ||= open().some(([, { form }]) => !haveIds || idOf(jsonFormOf(form)) === undefined);
  // The elements of a nested array are matched in turn.
  for (const [i, { form }] of open()) {
    const origin = parts.get(i);
    if (origin && Array.isArray(form)) places.set(i, origin);
  }
  return { places, isInDoubt };
}

/**
 * Adds to `places` the candidate that has each element's key. Equal elements keep their order.
 * @returns whether only some of several equal candidates were taken, so that the choice was arbitrary
 */
function matchByKey(
  elements: readonly [string | number, Part][],
  candidates: ReadonlyMap<string | undefined, [unknown, Origin][]>,
  keyOf: (form: unknown) => string | undefined,
  places: Map<string | number, Origin>,
): boolean {
  const used = new Set<readonly unknown[]>();
  for (const [i, { form }] of elements) {
    const key = keyOf(jsonFormOf(form));
    const group = key === undefined ? undefined : candidates.get(key);
    const [, origin] = group?.pop() ?? [];
    if (origin) places.set(i, origin);
    if (group) used.add(group);
  }
  return used.values().some((group) => group.length > 0);
}

/**
 * Adds unknown fields to the stored form of a value, unless that has a field of the same name.
 * @param input - the parsed input, whose positions `kept` has
 * @param output - the parsed stored form, which is changed in place
 * @throws KvorumError `invalid_value`
 */
export function restore(kept: Unknown, input: unknown, output: unknown, path: Path = []): void {
  if (Array.isArray(input) && Array.isArray(output)) {
    const { sources, isCertain } = pairElements(input, output);
    if (!isCertain) rejectUnpaired(path);
    for (const [i, source] of sources.entries()) {
      const inner = kept.parts.get(source);
      if (inner) restore(inner, input[source], output[i], [...path, i]);
    }
  } else if (isObject(input) && isObject(output)) {
    for (const [field, inner] of kept.parts)
      restore(inner, input[field], partAt(output, [field]), [...path, field]);
    // An assignment to a field named `__proto__` would set the prototype.
    for (const [field, value] of kept.fields)
      if (!Object.hasOwn(output, field)) Object.defineProperty(output, field, { value, enumerable: true });
  }
}

function rejectUnpaired(path: Path): never {
  return reject(
    `the schema filters or sorts ${nameOf(path)}, whose elements have fields that it strips, and no field ` +
      `tells them apart. Give them an id, filter or sort them outside the schema, ${dropAdvice}`,
  );
}

/** The objects and arrays in a part, by field or position. */
function partsOf({ value, form: given }: Part): Map<string | number, Part> {
  const form = jsonFormOf(given) as Fields;
  const pairs =
    value !== given && Array.isArray(value) && Array.isArray(form) ? pairElements(value, form) : undefined;
  const parts = new Map<string | number, Part>();
  for (const step of Array.isArray(form) ? form.keys() : Object.keys(form)) {
    if (!isContainer(jsonFormOf(form[step]))) continue;
    const source = typeof step === "number" && pairs ? pairs.sources[step] : step;
    const isKnown = source !== undefined && pairs?.isCertain !== false;
    parts.set(step, { value: isKnown ? partAt(value, [source]) : undefined, form: form[step] });
  }
  return parts;
}

/** The caller's object for a part. If `encode` has moved it to another field, only its result is known. */
function receivedOf({ value, form }: Part): object {
  return (isContainer(value) ? value : form) as object;
}

/** An object with another `id` is another entity, and must not get the fields of its predecessor. */
function inherited(form: unknown, origin: Origin | undefined): Origin | undefined {
  const id = idOf(form);
  return id === undefined || origin?.id === undefined || id === origin.id ? origin : undefined;
}

function idOf(form: unknown): string | undefined {
  const id = isObject(form) ? form["id"] : undefined;
  return typeof id === "string" || typeof id === "number" ? JSON.stringify(id) : undefined;
}
