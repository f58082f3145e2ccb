/** Reads records through an index. @module */
import { badParameter } from "../base/errors.ts";
import type { Entry, Key, Listing, Range, Read, Scan, ScanOptions } from "../base/types.ts";
import { Paged } from "../reads/scan.ts";
import { boundsOf, holds } from "../values/bounds.ts";
import { toBytes } from "../values/bytes.ts";
import {
  checkDeclared,
  type Declared,
  type Definition,
  definitionKey,
  entryOf,
  indexError,
  initialDefinition,
  prefixOf,
  type StoredIndex,
} from "./layout.ts";

/** What the views of a client and of a transaction have in common. */
interface Reader<T> {
  get(key: Key, options?: Read): Promise<Entry<T> | null>;
  getMany(keys: readonly Key[], options?: ScanOptions): Promise<readonly (Entry<T> | null)[]>;
  scan(range: Range, options?: ScanOptions): Listing<Entry<T>>;
}

/** An index, and the views to read it through. */
export interface Source<T> {
  readonly own: Declared<T>;
  readonly name: string;
  readonly root: Reader<Definition>;
  readonly records: Reader<T>;
  readonly entries: Reader<string>;
}

/**
 * Runs a read of an index's entries. The index must be complete both before and after it, because a drop
 * deletes the entries outside any transaction (R91).
 * @param read - receives the index and the prefix of its entries
 * @throws KvorumError `conflict`
 */
export async function whileReady<T, R>(
  { own, name, root }: Source<T>,
  options: Read,
  read: (index: StoredIndex, prefix: string) => Promise<R>,
): Promise<R> {
  const ready = async (before?: StoredIndex): Promise<StoredIndex> => {
    const definition =
      (await root.get(definitionKey, options))?.value ?? (await initialDefinition(own, options));
    const index = definition.find((one) => one.name === name);
    if (index?.state !== "ready" || index.generation !== (before ?? index).generation)
      throw indexError(own, name, "conflict", "is not built; call buildIndex");
    checkDeclared(own, index);
    return index;
  };
  const index = await ready();
  const result = await read(index, prefixOf(index));
  await ready(index);
  return result;
}

/**
 * Fetches the records of the entries. A record may have changed since its entry was read, so only those that
 * still have the entry are returned.
 */
async function recordsOf<T>(
  { own, records }: Source<T>,
  index: StoredIndex,
  found: readonly Entry<string>[],
  options: ScanOptions,
): Promise<Entry<T>[]> {
  const keys = found.map(({ value }) => value);
  return (await records.getMany(keys, options)).filter(
    (record, i): record is Entry<T> =>
      record !== null && prefixOf(index) + entryOf(own, index, record.key, record.value) === found[i]?.key,
  );
}

/** Outside a transaction, null may also mean that the value has just passed to another record. */
export function getByValue<T>(
  source: Source<T>,
  value: string,
  options: Read = {},
): Promise<Entry<T> | null> {
  return whileReady(source, options, async (index, prefix) => {
    if (!index.unique) throw indexError(source.own, index.name, "bad_parameter", "is not unique; use scan");
    const found = await source.entries.get(prefix + value, options);
    return (found && (await recordsOf(source, index, [found], options))[0]) ?? null;
  });
}

/** A cursor is the last entry of its page, without the index's prefix. */
export function scanIndex<T>(
  source: Source<T>,
  range: Range,
  options: ScanOptions,
  pageMax: number,
): Scan<T> {
  const { reverse, limit: _, keysOnly: __, cursor: first, onInvalid, ...read } = options;
  if (first && !holds(boundsOf(range), toBytes(first)))
    throw badParameter("scan: cursor is outside the range");
  return new Paged(options, (cursor, left) =>
    whileReady(source, read, async (index, prefix) => {
      const limit = Math.min(left, pageMax);
      const rest = cursor && (reverse ? { end: cursor } : { start: `${cursor}\0` });
      const bounds = boundsOf({ ...range, ...rest }, (key) => prefix + key);
      const found = await source.entries.scan(bounds, { ...read, reverse, limit }).toArray();
      const entries = await recordsOf(source, index, found, { ...read, onInvalid });
      return { entries, cursor: found[limit - 1]?.key.slice(prefix.length) ?? null };
    }),
  );
}
