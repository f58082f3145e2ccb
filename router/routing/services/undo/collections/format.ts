/**
 * What an undo must know of the stored format of the client's collections (docs/guides/collections.md).
 * @module
 */
import { isUtf8 } from "node:buffer";
import { collectionKeyPattern, keyBytesMax, noBytes, prefixEnd, type StoredValue } from "#proto";
import type { KeyRange } from "../../../core/routes/route-map.ts";

/** A key that has the form of a collection's. It belongs to one only if that has a definition. */
export interface CollectionKey {
  readonly name: string;
  readonly part: "definition" | "records/" | "lists/" | "index/";
  /** The record's key, or the entry. */
  readonly rest: string;
}

/** An index that has not been dropped. */
export interface LiveIndex {
  /** Starts each of its entries, and names its generation. */
  readonly prefix: string;
  /** As stored. It also says whether the index is multi-valued. */
  readonly unique: unknown;
  readonly isReady: boolean;
}

const nameEnd = "!".charCodeAt(0);
/** Ends the prefix of an index, and occurs nowhere else in it. */
const prefixEndText = "!/";

export function parseKey(key: Uint8Array): CollectionKey | undefined {
  if (!key.includes(nameEnd) || !isUtf8(key)) return undefined;
  const [, name, part, rest = ""] = collectionKeyPattern.exec(Buffer.from(key).toString()) ?? [];
  if (name === undefined || !canExist(name, "definition")) return undefined;
  if (part === "lists/" && !canExist(name, "records/", rest)) return undefined;
  return { name, part: part as CollectionKey["part"], rest };
}

/** Whether this is a valid key. Stored values are users' input, and may name one that is not. */
export function canExist(name: string, part: CollectionKey["part"], rest = ""): boolean {
  return Buffer.byteLength(`${name}!${part}${rest}`) <= keyBytesMax && !/\p{Surrogate}/u.test(rest);
}

export function keyOf(name: string, part: CollectionKey["part"], rest = ""): Uint8Array {
  return Buffer.from(`${name}!${part}${rest}`);
}

/** All keys of a collection, or those of one part. */
export function rangeOf(name: string, part: CollectionKey["part"] | "" = ""): KeyRange {
  const start = Buffer.from(`${name}!${part}`);
  return { start, end: prefixEnd(start) ?? noBytes };
}

/** @returns undefined if the value is no definition */
export function parseDefinition(stored: StoredValue | undefined): LiveIndex[] | undefined {
  const items = arrayIn(stored);
  if (items === undefined) return undefined;
  const indexes: LiveIndex[] = [];
  for (const item of items) {
    const { name, unique, generation, state } = Object(item) as Record<string, unknown>;
    if (typeof name !== "string" || typeof generation !== "number" || typeof state !== "string")
      return undefined;
    if (state !== "dropped")
      indexes.push({ prefix: prefixOf(name, generation), unique, isReady: state === "ready" });
  }
  return indexes;
}

/** The entries in a record's list. An absent or damaged list has none. */
export function parseList(stored: StoredValue | undefined): string[] {
  return [...new Set(arrayIn(stored))].filter((entry) => typeof entry === "string");
}

export function listValue(entries: readonly string[]): Pick<StoredValue, "value" | "contentType"> {
  return { value: Buffer.from(JSON.stringify(entries)), contentType: "application/json" };
}

/** The key of the record that an entry names. An absent or damaged entry names none. */
export function parseEntry(name: string, stored: StoredValue | undefined): string | undefined {
  const record = stored && Buffer.from(stored.value).toString();
  return record !== undefined && canExist(name, "records/", record) ? record : undefined;
}

export function entryValue(record: string): Pick<StoredValue, "value" | "contentType"> {
  return { value: Buffer.from(record), contentType: "text/plain; charset=utf-8" };
}

/** The other keys under `index/` hold the progress of builds. */
export function isEntry(rest: string): boolean {
  return rest.includes(prefixEndText);
}

/** The `prefix` of the index that an entry belongs to. */
export function indexOf(entry: string): string {
  return entry.slice(0, entry.indexOf(prefixEndText) + prefixEndText.length);
}

function arrayIn(stored: StoredValue | undefined): unknown[] | undefined {
  if (stored === undefined) return undefined;
  try {
    const parsed: unknown = JSON.parse(Buffer.from(stored.value).toString());
    return Array.isArray(parsed) ? parsed : undefined;
  } catch {
    return undefined;
  }
}

/** The tuple of a string and a positive number, and a slash. */
function prefixOf(name: string, generation: number): string {
  const escaped = name.replace(/[^&-\uffff]/g, (char) => `%${Buffer.from(char).toString("hex")}`);
  const double = Buffer.alloc(8);
  double.writeDoubleBE(-generation);
  return `s${escaped}!n${double.toString("hex").replace(/0+$/, "")}!/`;
}
