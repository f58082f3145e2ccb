/**
 * The keys of a collection, and its stored definition. This is a stored format
 * (docs/guides/collections.md).
 * @module
 */
import { type Code, type ErrorFacts, KvorumError } from "../base/errors.ts";
import { getOrCreate } from "../base/maps.ts";
import type { Call, Keys, Value } from "../base/types.ts";
import type { Caller } from "../requests/caller.ts";
import type { Tx, TxKeys, WholeKeys } from "../transactions/callback/types.ts";
import { TxRoot } from "../transactions/callback/view.ts";
import { idOf } from "../transactions/located.ts";
import { anyValue, type Codec, text } from "../values/codec.ts";
import { tuple } from "../values/tuple.ts";
import type { AnyIndexOptions } from "./types.ts";

export const definitionKey = "definition";

/** An index in the stored definition. A dropped one stays there, so that its generation is never reused. */
export interface StoredIndex {
  readonly name: string;
  /**
   * Text marks a multi-valued index. A client that knows only `by` compares this field with a boolean, so it
   * rejects the index even if it declares one of that name. It would ignore a field of its own.
   */
  readonly unique: boolean | `${boolean}, multi-valued`;
  /** Part of each entry's key, so that a drop cannot delete entries of a later build. */
  readonly generation: number;
  readonly state: "building" | "ready" | "dropped";
}

export type Definition = readonly StoredIndex[];

/** The keys of a collection. */
export interface Views<T> {
  /** Holds `definitionKey`. */
  readonly root: Keys<Definition>;
  readonly records: Keys<T>;
  /**
   * The entries that each record has. A write finds its old entries here, so it depends neither on the old
   * record being valid nor on the `by` function that indexed it.
   */
  readonly lists: Keys<readonly string[]>;
  /** Maps each index entry to the key of its record. */
  readonly entries: Keys<string>;
}

/** The same inside a transaction. */
export interface TxViews<T> {
  readonly root: TxKeys<Definition>;
  readonly records: TxKeys<T>;
  readonly lists: TxKeys<readonly string[]>;
  readonly entries: TxKeys<string>;
}

/** A collection as this process declares it. */
export interface Declared<T> {
  readonly kv: WholeKeys;
  readonly caller: Caller;
  readonly keyspace: string;
  /** With the prefix of the view that has opened the collection. */
  readonly name: string;
  readonly codec: Codec<T>;
  readonly indexes: ReadonlyMap<string, AnyIndexOptions<T>>;
}

export function viewsOf<T>(own: Declared<T>, source: object = own.kv): Views<T> {
  const root = (source as Keys<Value>).at(`${own.name}!`, anyValue);
  return {
    root,
    records: root.at("records/", own.codec),
    lists: root.at("lists/"),
    entries: root.at("index/", text),
  } as object as Views<T>;
}

/** @param tx - may be in another keyspace, or have a shorter prefix. It has the same `at` as a client. */
export function txViewsOf<T>(own: Declared<T>, tx: Tx): TxViews<T> {
  const { keyspace, name } = own;
  TxRoot.bufferOf(tx).shared.add(idOf({ keyspace, key: `${name}!${definitionKey}` }));
  return viewsOf(own, TxRoot.unprefixed(tx, keyspace, `${name}!`)) as object as TxViews<T>;
}

/** The key of an index entry in the keyspace. */
export function entryKeyOf({ name }: { readonly name: string }, entry: string): string {
  return `${name}!index/${entry}`;
}

/** Caches `prefixOf`. Each write needs a prefix several times, and the tuple of a number is slow to make. */
const prefixes = new Map<string, string>();
const prefixesMax = 1_000;

/** The common prefix of the entries of an index. */
export function prefixOf({ name, generation }: StoredIndex): string {
  if (prefixes.size >= prefixesMax) prefixes.clear();
  return getOrCreate(prefixes, `${generation} ${name}`, () => `${tuple(name, generation)}/`);
}

export function isUnique({ unique }: StoredIndex): boolean {
  return unique === true || unique === "true, multi-valued";
}

export function isMultiValued({ unique }: StoredIndex): boolean {
  return typeof unique === "string";
}

/** The stored form of a declaration. */
function uniquenessOf<T>({ unique = false, each }: AnyIndexOptions<T>): StoredIndex["unique"] {
  return each ? `${unique}, multi-valued` : unique;
}

/** The index as a build starts with it: as it is stored, or else as a new generation. */
export function indexToBuild<T>(own: Declared<T>, name: string, definition: Definition): StoredIndex {
  const old = definition.find((one) => one.name === name);
  if (old && old.state !== "dropped") return old;
  // A process that lacks another index could not finish, and would leave no writer that has both.
  for (const other of definition) if (other.state !== "dropped") checkDeclared(own, other);
  const declared = own.indexes.get(name);
  const unique = declared ? uniquenessOf(declared) : false;
  return { name, unique, generation: (old?.generation ?? 0) + 1, state: "building" };
}

/**
 * What stands for an absent definition. The indexes of an empty collection are complete. Records without a
 * definition have been imported as plain keys, so they have no index yet.
 */
export async function initialDefinition<T>(own: Declared<T>, step = (): Call => ({})): Promise<Definition> {
  const { root, records } = viewsOf(own);
  const found = await records.scan({}, { ...step(), limit: 1, keysOnly: true }).toArray();
  // The record may be that of a first write since the caller's read, which has stored a definition too.
  if (found.length > 0 && !(await root.get(definitionKey, step()))) return [];
  return [...own.indexes].map(([name, declared]) => ({
    name,
    unique: uniquenessOf(declared),
    generation: 1,
    state: "ready",
  }));
}

/** @throws KvorumError `conflict` unless this process declares the index as it is stored (R91) */
export function checkDeclared<T>(own: Declared<T>, index: StoredIndex): void {
  const declared = own.indexes.get(index.name);
  if (declared !== undefined && uniquenessOf(declared) === index.unique) return;
  const form = `unique: ${isUnique(index)} and ${isMultiValued(index) ? "each" : "by"}`;
  const state = index.state === "building" ? ", and its build is running or has failed" : "";
  const problem = `is stored with ${form}${state}; declare it so, or drop it with dropIndex`;
  throw indexError(own, index.name, "conflict", problem);
}

export function indexError(
  own: { readonly name: string },
  index: string,
  code: Code,
  problem: string,
  facts?: ErrorFacts,
): KvorumError {
  const message = `the index "${index}" of "${own.name}" ${problem}`;
  return new KvorumError(code, message, { outcome: "not_applied", index, ...facts });
}
