/**
 * Reads records through an index.
 * @module
 */
import { badParameter } from "../base/errors.ts";
import type { Entry, Key, Listing, Range, Read, Scan, ScanOptions } from "../base/types.ts";
import { Paged } from "../requests/scan.ts";
import { type Bounds, boundsOf, compare, holds } from "../values/bounds.ts";
import { textOf, toBytes } from "../values/bytes.ts";
import { entriesOf, hasCodec } from "./index-values.ts";
import {
  checkDeclared,
  type Declared,
  type Definition,
  definitionKey,
  indexError,
  initialDefinition,
  isMultiValued,
  isUnique,
  prefixOf,
  type StoredIndex,
  type Views,
} from "./layout.ts";

/** The entries of one step of a count. The lists of their records are one batch, which may read 16 MiB. */
const countEntriesMax = 50;

/** The entries that a read selects, without the index's prefix, and its direction. */
interface Order {
  readonly bounds: Bounds;
  readonly reverse?: boolean | undefined;
}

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
async function whileReady<T, R>(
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
 * Fetches the records of the entries. A record may have changed since its entry was read, so it counts only
 * if it still has the entry. Of its entries in the range, only the first in the scan's order counts, so that
 * a scan returns it once without remembering it.
 * @returns the record for each entry that counts, and null for the others
 */
async function recordsOf<T>(
  { own, records }: Source<T>,
  index: StoredIndex,
  found: readonly Entry<string>[],
  order: Order,
  options: ScanOptions,
): Promise<(Entry<T> | null)[]> {
  const prefix = prefixOf(index);
  const keys = [...new Set(found.map(({ value }) => value))];
  const byEntry = new Map<string, Entry<T>>();
  for (const record of await records.getMany(keys, options)) {
    if (record === null) continue;
    const first = firstOf(entriesOf(own, index, record.key, record.value), order);
    if (first !== undefined) byEntry.set(`${prefix}${first}\0${record.key}`, record);
  }
  return found.map(({ key, value }) => byEntry.get(`${key}\0${value}`) ?? null);
}

/** The entry that a scan meets first. */
function firstOf(entries: readonly string[], { bounds, reverse }: Order): string | undefined {
  const inRange = entries.map(toBytes).filter((entry) => holds(bounds, entry));
  const first = inRange.sort(compare).at(reverse ? -1 : 0);
  return first && textOf(first);
}

/**
 * Without a codec, a `Date` in a record is stored as text, which sorts after all dates. Writes reject that,
 * but a build or an earlier client may have indexed such text.
 * @throws KvorumError `bad_parameter` if the range has a date where the index has the text of one
 */
async function checkDates<T>(source: Source<T>, index: StoredIndex, range: Range, step: Step): Promise<void> {
  if (hasCodec(source.own)) return;
  const heads = (Object.values(range) as string[]).flatMap(
    (bound) => /^((?:[^!]+!)*?)d/.exec(bound)?.[1] ?? [],
  );
  for (const head of new Set(heads)) {
    const strings = `${prefixOf(index)}${head}s`;
    const digits = { start: `${strings}0`, end: `${strings}:` };
    const [first] = await source.entries.scan(digits, { ...step(), limit: 1 }).toArray();
    if (first === undefined || !/^\d{4}-\d\d-\d\dT/.test(first.key.slice(strings.length))) continue;
    const problem = "has dates as text, because the collection has no codec; pass date.toISOString()";
    throw indexError(source.own, index.name, "bad_parameter", problem);
  }
}

/** Outside a transaction, null may also mean that the value has just passed to another record. */
export async function getByValue<T>(source: Source<T>, value: string, step: Step): Promise<Entry<T> | null> {
  const index = await readyIndex(source, step);
  if (!isUnique(index)) throw indexError(source.own, index.name, "bad_parameter", "is not unique; use scan");
  const range = { key: value };
  const found = await source.entries.get(prefixOf(index) + value, step());
  if (found) return (await recordsOf(source, index, [found], { bounds: boundsOf(range) }, step()))[0] ?? null;
  await checkDates(source, index, range, step);
  return null;
}

/**
 * A cursor is the last entry of its page, without the index's prefix.
 * @param pageMax - the entries that one page examines
 * @param start - starts the time limit of a page
 */
export function scanIndex<T>(
  source: Source<T>,
  range: Range,
  { reverse, limit, keysOnly: _, cursor, onInvalid, ...read }: ScanOptions,
  pageMax: number,
  start: (options: Read) => Step,
): Scan<T> {
  const order = { bounds: boundsOf(range), reverse };
  if (cursor && !holds(order.bounds, toBytes(cursor)))
    throw badParameter("scan: cursor is outside the range");
  return new Paged({ cursor, limit }, (pageStart, left) => {
    const step = start(read);
    return whileReady(source, step, async (index) => {
      if (pageStart === undefined) await checkDates(source, index, range, step);
      const prefix = prefixOf(index);
      const entries: Entry<T>[] = [];
      // Entries that do not count leave the page short, and each further round then reads twice as many.
      for (let after = pageStart, examined = 0; ;) {
        const limit = Math.min(left + examined, pageMax - examined);
        const rest = after && (reverse ? { end: after } : { start: `${after}\0` });
        const bounds = boundsOf({ ...range, ...rest }, (key) => prefix + key);
        const found = await source.entries.scan(bounds, { ...step(), reverse, limit }).toArray();
        const records = await recordsOf(source, index, found, order, { ...step(), onInvalid });
        // A transaction accepts a limit of 0 or less.
        const isLast = found.length < limit || found.length === 0;
        for (const [i, { key }] of found.entries()) {
          const record = records[i];
          if (record) entries.push(record);
          after = key.slice(prefix.length);
          if (entries.length === left) return { entries, cursor: after };
        }
        examined += found.length;
        if (isLast || examined === pageMax) return { entries, cursor: isLast ? null : (after ?? null) };
      }
    });
  });
}

/** Counts the records in a range. */
export function countIndex<T>(source: Source<T> & Views<T>, range: Range, step: Step): Promise<number> {
  return whileReady(source, step, async (index) => {
    await checkDates(source, index, range, step);
    const prefix = prefixOf(index);
    const entries = source.entries.at(prefix);
    // A record has one entry for one value, and the second `!` ends a value.
    const isOneValue = "prefix" in range && textOf(range.prefix).endsWith("!!");
    if (isOneValue || !isMultiValued(index)) return entries.count(range, step());
    const order = { bounds: boundsOf(range) };
    let count = 0;
    let next: string | undefined;
    do {
      const slice = entries.scan(range, { ...step(), cursor: next, limit: countEntriesMax });
      for await (const { entries: found, cursor } of slice.pages()) {
        next = cursor ?? undefined;
        count += await countFirsts(source, prefix, found, order, step);
      }
    } while (next);
    return count;
  });
}

/** Counts the entries that are the first of their records in the range, by the records' lists. */
async function countFirsts<T>(
  { lists }: Views<T>,
  prefix: string,
  found: readonly Entry<string>[],
  order: Order,
  step: Step,
): Promise<number> {
  const keys = [...new Set(found.map(({ value }) => value))];
  const firsts = new Map<string, string | undefined>();
  for (const list of await lists.getMany(keys, step())) {
    if (list === null) continue;
    const inIndex = list.value.filter((entry) => entry.startsWith(prefix));
    const entries = inIndex.map((entry) => entry.slice(prefix.length));
    firsts.set(list.key, firstOf(entries, order));
  }
  return found.filter(({ key, value }) => firsts.get(value) === key).length;
}
