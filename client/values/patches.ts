/**
 * Finds where the data that a schema has hidden belongs in the value to write (R98).
 * @module
 */

import { type Fields, isObject } from "../arguments/check.ts";
import { getOrCreate } from "../base/maps.ts";
import {
  type ArrayOrigin,
  type Element,
  idOf,
  isContainer,
  jsonFormOf,
  jsonTextOf,
  losesData,
  type ObjectOrigin,
  type Origin,
  type ReplacedOrigin,
} from "./origin.ts";

type Path = readonly (string | number)[];

/** Stored data to put back at a path. */
export interface Patch {
  readonly path: Path;
  /** Undefined removes the field. */
  readonly stored: unknown;
}

/** An array of the value to write that has an object of unknown origin. */
interface Unmatched {
  readonly path: Path;
  readonly origin: ArrayOrigin;
}

/**
 * The patches for one value. An object that was read keeps its origin wherever it has moved. Any other part
 * has the origin of its place, unless it has another `id`, or is in an array, where a position says nothing
 * about identity.
 */
export class Patches {
  /** The stored data that the output lacks. */
  readonly all: Patch[] = [];
  /** The stored forms of the unchanged parts that the schema has replaced or added, and their output. */
  readonly forms: (Patch & { readonly text: string | undefined })[] = [];
  /** The numbers that the schema has converted and the caller has changed, as the read has returned them. */
  readonly changedNumbers: Patch[] = [];
  readonly #originOf: (value: object) => Origin | undefined;
  /** The names of the origins that the value still has. */
  readonly #present = new Set<string>();
  readonly #unmatched: Unmatched[] = [];
  /** The changed arrays that lose data, because the schema has filtered or sorted them. */
  readonly #rearranged: Path[] = [];

  /** @param value - must have a JSON form */
  constructor(value: unknown, origin: Origin | undefined, originOf: (value: object) => Origin | undefined) {
    this.#originOf = originOf;
    this.#visit(value, origin, []);
  }

  /** An array in which a new element may be a copy of one that hides data, and was meant to keep that. */
  doubtfulArray(): Path | undefined {
    const isGone = ({ origin, isLossy }: Element): boolean =>
      isLossy && origin?.kind === "object" && !this.#present.has(origin.name);
    return this.#unmatched.find(({ origin }) => origin.elements.some(isGone))?.path ?? this.#rearranged[0];
  }

  #visit(given: unknown, ofPlace: Origin | undefined, path: Path): void {
    const value = jsonFormOf(given);
    const origin = (isContainer(given) && this.#originOf(given)) || inherited(value, ofPlace);
    if (origin) this.#present.add(origin.name);
    if (origin?.kind === "replaced") {
      if (jsonTextOf(value) === origin.text) {
        const form = { path, stored: origin.stored, text: origin.text };
        this.all.push(form);
        this.forms.push(form);
        return;
      }
      if (Array.isArray(value) && hidesElements(origin)) this.#rearranged.push(path);
      if (typeof origin.stored === "number" && typeof value === "number")
        this.changedNumbers.push({ path, stored: Number(origin.text) });
    }
    if (Array.isArray(value)) this.#visitArray(value, origin?.kind === "array" ? origin : undefined, path);
    else if (isObject(value)) this.#visitObject(value, origin?.kind === "object" ? origin : undefined, path);
  }

  #visitObject(value: Fields, origin: ObjectOrigin | undefined, path: Path): void {
    for (const [field, child] of Object.entries(value))
      this.#visit(child, origin?.fields.get(field), [...path, field]);
    for (const [field, text] of origin?.added ?? [])
      if (jsonTextOf(value[field]) === text)
        this.forms.push({ path: [...path, field], stored: undefined, text });
    // The caller deletes an unknown field by setting it to undefined.
    for (const [field, stored] of origin?.stripped ?? [])
      if (!Object.hasOwn(value, field) || value[field] !== undefined)
        this.all.push({ path: [...path, field], stored });
  }

  #visitArray(values: unknown[], origin: ArrayOrigin | undefined, path: Path): void {
    const origins = origin?.differs ? this.#match(values, origin, path) : [];
    for (const [i, value] of values.entries()) this.#visit(value, origins[i], [...path, i]);
  }

  /** Matches the elements by identity, then by equal contents, and then by an equal `id`. */
  #match(values: unknown[], origin: ArrayOrigin, path: Path): (Origin | undefined)[] {
    const origins = values.map((value) => (isContainer(value) ? this.#originOf(value) : undefined));
    const open = new Set([...values.keys()].filter((i) => origins[i] === undefined));
    const known = new Set(origins.map((one) => one?.name));
    const free = new Set(origin.elements.filter((one) => !one.origin || !known.has(one.origin.name)));
    for (const keyOf of [(text?: string) => text, idIn]) {
      const candidates = new Map<string | undefined, Element[]>();
      for (const element of [...free].reverse()) {
        const key = keyOf(element.text);
        getOrCreate(candidates, key, () => []).push(element);
      }
      candidates.delete(undefined);
      for (const i of open) {
        const element = candidates.get(keyOf(jsonTextOf(values[i])))?.pop();
        if (element === undefined) continue;
        origins[i] = element.origin;
        free.delete(element);
        open.delete(i);
      }
    }
    const haveIds = [...free].every(({ text }) => idIn(text) !== undefined);
    let hasNewObject = false;
    for (const i of open) {
      const value = jsonFormOf(values[i]);
      // The elements of a nested array are matched in turn.
      if (Array.isArray(value)) origins[i] = origin.elements[i]?.origin;
      else if (isObject(value)) hasNewObject ||= !haveIds || idOf(value) === undefined;
    }
    if (hasNewObject) this.#unmatched.push({ path, origin });
    return origins;
  }
}

/** An object with another `id` is another entity, and must not get the data of its predecessor. */
function inherited(value: unknown, origin: Origin | undefined): Origin | undefined {
  if (origin?.kind !== "object" || origin.id === undefined) return origin;
  return (idOf(value) ?? origin.id) === origin.id ? origin : undefined;
}

/**
 * Whether the schema has rearranged an array, and no element of its output has all the data of a stored one.
 */
function hidesElements({ stored, text = "null" }: ReplacedOrigin): boolean {
  const seen = [JSON.parse(text)].flat();
  return Array.isArray(stored) && stored.some((element) => seen.every((other) => losesData(element, other)));
}

function idIn(text = "null"): string | undefined {
  return JSON.stringify(idOf(JSON.parse(text)));
}

/** Returns the value of a JSON text with the patches applied. */
export function patched(encoded: string, patches: readonly Patch[]): unknown {
  const root: Fields = { value: JSON.parse(encoded) };
  for (const { path, stored } of patches) {
    let parent = root;
    let field: string | number = "value";
    for (const next of path) {
      parent = parent[field] as Fields;
      field = next;
    }
    // An assignment to a field named `__proto__` would set the prototype.
    Object.defineProperty(parent, field, { value: stored, enumerable: true, configurable: true });
  }
  return root["value"];
}

/** The JSON text of a part of a value; undefined if it has none there. */
export function textAt(value: unknown, path: Path): string | undefined {
  return jsonTextOf(partAt(value, path));
}

export function partAt(value: unknown, path: Path): unknown {
  let part = value;
  for (const field of path) {
    const form = jsonFormOf(part);
    part = isContainer(form) ? form[field] : undefined;
  }
  return part;
}

/** A removal for each field of a part, at any depth, the outer ones first. */
export function removalsIn({ path, stored }: Patch): Patch[] {
  if (!isContainer(stored)) return [];
  const isArray = Array.isArray(stored);
  return Object.entries(stored).flatMap(([field, child]) => {
    const own = [...path, isArray ? Number(field) : field];
    return [
      ...(isArray ? [] : [{ path: own, stored: undefined }]),
      ...removalsIn({ path: own, stored: child }),
    ];
  });
}

/** Names a part in a message, without positions. */
export function nameOf(path: Path = []): string {
  const names = path.filter((part) => typeof part === "string");
  return names.length > 0 ? JSON.stringify(names.join(".")) : "the value";
}
