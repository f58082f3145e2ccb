/**
 * Computes the index entries of a record, and checks them against the limits.
 * @module
 */
import { kindOf } from "../arguments/check.ts";
import { toBytes } from "../values/bytes.ts";
import { anyValue } from "../values/codec.ts";
import { tupleOf } from "../values/tuple.ts";
import {
  checkDeclared,
  type Declared,
  type Definition,
  entryKeyOf,
  indexError,
  isMultiValued,
  isUnique,
  prefixOf,
  type StoredIndex,
} from "./layout.ts";

/** The server's limit. */
const keyBytesMax = 4_096;
/**
 * The entries of one record in all its multi-valued indexes. A write that replaces all of them takes four of
 * a transaction's 1,000 conditions and operations for each, and sends each five times in a body of 4 MiB.
 */
const multiEntriesMax = 200;
const multiBytesMax = 256 * 1_024;

/** The index entries that a record must have, each with the name of its index. */
export type Wanted = ReadonlyMap<string, string>;

/**
 * The distinct values of a record in an index, by their tuples.
 * @throws what its function throws
 */
export function valuesOf<T>(own: Declared<T>, name: string, record: T): Map<string, unknown> {
  const index = own.indexes.get(name);
  const values: unknown = index?.each ? (index.each(record) ?? []) : [index?.by(record)];
  if (!Array.isArray(values)) throw new TypeError(`each must return an array, not ${kindOf(values)}`);
  const defined = values.filter((value) => ![value].flat().includes(undefined));
  return new Map(defined.map((value) => [tupleOf(value, "its value"), value]));
}

/**
 * The entries of a record in an index, without the index's prefix. The second `!` ends the value. An entry of
 * a unique index omits the record's key, so that two records with one value need the same entry.
 * @throws KvorumError `invalid_value`
 */
export function entriesOf<T>(own: Declared<T>, index: StoredIndex, key: string, record: T): string[] {
  try {
    const suffix = `!${isUnique(index) ? "" : key}`;
    const entries = [...valuesOf(own, index.name, record).keys()].map((value) => value + suffix);
    const bytesLeft = keyBytesMax - toBytes(entryKeyOf(own, prefixOf(index))).length;
    if (entries.every((entry) => toBytes(entry).length <= bytesLeft)) return entries;
    throw new RangeError(`its entry exceeds ${keyBytesMax} bytes`);
  } catch (cause) {
    return rejectRecord(own, index.name, key, `${cause}`, cause);
  }
}

/** @throws KvorumError `conflict` for an index that this process cannot compute; `invalid_value` */
export function wantedOf<T>(own: Declared<T>, definition: Definition, key: string, record: T): Wanted {
  const wanted = new Map<string, string>();
  const multi = { entries: 0, bytes: 0 };
  for (const index of definition) {
    if (index.state === "dropped") continue;
    checkDeclared(own, index);
    const prefix = prefixOf(index);
    const entries = entriesOf(own, index, key, record).map((entry) => prefix + entry);
    for (const entry of entries) wanted.set(entry, index.name);
    if (!isMultiValued(index)) continue;
    multi.entries += entries.length;
    multi.bytes += toBytes(entries.join("")).length;
    if (multi.entries <= multiEntriesMax && multi.bytes <= multiBytesMax) continue;
    const size = `${multi.entries} entries of ${multi.bytes} bytes in multi-valued indexes`;
    const limit = `${multiEntriesMax} entries and ${multiBytesMax} bytes`;
    rejectRecord(own, index.name, key, `it has ${size}, and the limit is ${limit}`);
  }
  return wanted;
}

/** The tuples of a record in each declared index, as the caller has passed the record. */
export function givenValues<T>(own: Declared<T>, record: T): Map<string, string[]> {
  const given = new Map<string, string[]>();
  for (const name of own.indexes.keys()) {
    try {
      given.set(name, [...valuesOf(own, name, record).keys()]);
    } catch {
      // The function is written for the decoded record, and decides there.
    }
  }
  return given;
}

/**
 * An index holds the values of the decoded record. If the codec changes one, as JSON changes a `Date` to
 * text, a query with the caller's value gives a wrong result. A codec may normalize a value on purpose, so
 * with one, only the loss of a type that JSON lacks is rejected.
 * @param given - the result of `givenValues`
 * @throws KvorumError `invalid_value`
 */
export function checkRoundTrip<T>(
  own: Declared<T>,
  definition: Definition,
  key: string,
  given: ReadonlyMap<string, readonly string[]>,
  decoded: T,
): void {
  const formOf = hasCodec(own) ? typesBeyondJson : (value: string): string => value;
  for (const { name, state } of definition) {
    const forms = (given.get(name) ?? []).map(formOf).filter((form) => form !== "");
    if (state === "dropped" || forms.length === 0) continue;
    const kept = new Set([...valuesOf(own, name, decoded).keys()].map(formOf));
    if (forms.every((form) => kept.has(form))) continue;
    const advice = "give the collection a codec that restores it, or store a number or text";
    rejectRecord(own, name, key, `its value is not read back as it was written, as with a Date; ${advice}`);
  }
}

export function hasCodec<T>(own: Declared<T>): boolean {
  return (own.codec as object) !== anyValue;
}

/** The type characters of a tuple's dates, bigints and bytes. */
function typesBeyondJson(value: string): string {
  const types = value.split("!").map((part) => part.charAt(0));
  return types.filter((type) => /[dix]/.test(type)).join("");
}

function rejectRecord<T>(own: Declared<T>, index: string, key: string, why: string, cause?: unknown): never {
  throw indexError(own, index, "invalid_value", `rejects the record "${key}": ${why}`, { key, cause });
}
