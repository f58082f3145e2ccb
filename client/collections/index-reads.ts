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

/** Returns the options of the next request of a read, with the time that is left. */
export type Step = () => Read;

/**
 * @param before - the index as an earlier request has seen it
 * @throws KvorumError `conflict` unless the index is complete (R91)
 */
async function readyIndex<T>(
  { own, name, root }: Source<T>,
  step: Step,
  before?: StoredIndex,
): Promise<StoredIndex> {
  const definition = (await root.get(definitionKey, step()))?.value ?? (await initialDefinition(own, step));
  const index = definition.find((one) => one.name === name);
  if (index?.state !== "ready" || index.generation !== (before ?? index).generation)
    throw indexError(own, name, "conflict", "is not built; call buildIndex");
  checkDeclared(own, index);
  return index;
}

/**
 * Runs a read of an index's entries. The index must be complete both before and after it, because a drop
 * deletes the entries outside any transaction.
 */
export async function whileReady<T, R>(
  source: Source<T>,
  step: Step,
  read: (index: StoredIndex) => Promise<R>,
): Promise<R> {
  const index = await readyIndex(source, step);
  const result = await read(index);
  await readyIndex(source, step, index);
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
export async function getByValue<T>(source: Source<T>, value: string, step: Step): Promise<Entry<T> | null> {
  const index = await readyIndex(source, step);
  if (!index.unique) throw indexError(source.own, index.name, "bad_parameter", "is not unique; use scan");
  const found = await source.entries.get(prefixOf(index) + value, step());
  return (found && (await recordsOf(source, index, [found], step()))[0]) ?? null;
}

/**
 * A cursor is the last entry of its page, without the index's prefix.
 * @param start - starts the time limit of a page
 */
export function scanIndex<T>(
  source: Source<T>,
  range: Range,
  { reverse, limit, keysOnly: _, cursor, onInvalid, ...read }: ScanOptions,
  pageMax: number,
  start: (options: Read) => Step,
): Scan<T> {
  if (cursor && !holds(boundsOf(range), toBytes(cursor)))
    throw badParameter("scan: cursor is outside the range");
  return new Paged({ cursor, limit }, (after, left) => {
    const step = start(read);
    return whileReady(source, step, async (index) => {
      const prefix = prefixOf(index);
      const limit = Math.min(left, pageMax);
      const rest = after && (reverse ? { end: after } : { start: `${after}\0` });
      const bounds = boundsOf({ ...range, ...rest }, (key) => prefix + key);
      const found = await source.entries.scan(bounds, { ...step(), reverse, limit }).toArray();
      const entries = await recordsOf(source, index, found, { ...step(), onInvalid });
      return { entries, cursor: found[limit - 1]?.key.slice(prefix.length) ?? null };
    });
  });
}
