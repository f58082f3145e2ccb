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
  readonly #originOf: (value: object) => Origin | undefined;
  /** The names of the origins that the value still has. */
  readonly #present = new Set<string>();
  readonly #unmatched: Unmatched[] = [];
  /** The objects that have got another `id`, and the changed arrays that the schema has rearranged. */
  readonly #replaced: { readonly path: Path; readonly origin: Origin }[] = [];

  /** @param value - must have a JSON form */
  constructor(value: unknown, origin: Origin | undefined, originOf: (value: object) => Origin | undefined) {
    this.#originOf = originOf;
    this.#visit(value, origin, []);
  }

  /** Where a new part has replaced one that hides data. It may be a copy that was meant to keep the data. */
  losses(): Path[] {
    const isGone = (origin: Origin | undefined): boolean =>
      origin?.kind === "object" && origin.hides && !this.#present.has(origin.name);
    const arrays = this.#unmatched.filter(({ origin }) => origin.elements.some((one) => isGone(one.origin)));
    const others = this.#replaced.filter(({ origin }) => origin.kind === "replaced" || isGone(origin));
    return [...arrays, ...others].map(({ path }) => path);
  }

  #visit(given: unknown, ofPlace: Origin | undefined, path: Path): void {
    const value = jsonFormOf(given);
    const origin = (isContainer(given) && this.#originOf(given)) || this.#inherited(value, ofPlace, path);
    if (origin) this.#present.add(origin.name);
    if (origin?.kind === "replaced") {
      if (jsonTextOf(value) === origin.text) {
        const form = { path, stored: origin.stored, text: origin.text };
        this.all.push(form);
        this.forms.push(form);
        return;
      }
      if (Array.isArray(value) && mayHideElements(origin)) this.#replaced.push({ path, origin });
    }
    if (Array.isArray(value)) this.#visitArray(value, origin?.kind === "array" ? origin : undefined, path);
    else if (isObject(value)) this.#visitObject(value, origin?.kind === "object" ? origin : undefined, path);
  }

  /** An object with another `id` is another entity, and must not get the data of its predecessor. */
  #inherited(value: unknown, origin: Origin | undefined, path: Path): Origin | undefined {
    if (origin?.kind !== "object" || origin.id === undefined) return origin;
    if ((idOf(value) ?? origin.id) === origin.id) return origin;
    this.#replaced.push({ path, origin });
    return undefined;
  }

  #visitObject(value: Fields, origin: ObjectOrigin | undefined, path: Path): void {
    for (const [field, child] of Object.entries(value))
      this.#visit(child, origin?.fields.get(field), [...path, field]);
    for (const [field, text] of origin?.added ?? [])
      if (jsonTextOf(value[field]) === text)
        this.forms.push({ path: [...path, field], stored: undefined, text });
    // A field that the caller sets, even to undefined, is the caller's.
    for (const [field, stored] of origin?.stripped ?? [])
      if (!Object.hasOwn(value, field)) this.all.push({ path: [...path, field], stored });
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
    let hasNewObject = false;
    for (const i of open) {
      const value = jsonFormOf(values[i]);
      // The elements of a nested array are matched in turn.
      if (Array.isArray(value)) origins[i] = origin.elements[i]?.origin;
      else if (isObject(value)) hasNewObject = true;
    }
    if (hasNewObject) this.#unmatched.push({ path, origin });
    return origins;
  }
}

/** Whether the schema has filtered an array, or has sorted one whose elements may hide data. */
function mayHideElements({ stored, text = "null" }: ReplacedOrigin): boolean {
  if (!Array.isArray(stored)) return false;
  const seen: unknown = JSON.parse(text);
  return stored.some(isContainer) || (Array.isArray(seen) && seen.length < stored.length);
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
  let part = value;
  for (const field of path) {
    const form = jsonFormOf(part);
    part = isContainer(form) ? form[field] : undefined;
  }
  return jsonTextOf(part);
}

/** Omits positions, so that one cause gives one warning. */
export function nameOf(path: Path = []): string {
  const names = path.filter((part) => typeof part === "string");
  return names.length > 0 ? JSON.stringify(names.join(".")) : "the value";
}
