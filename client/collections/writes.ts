/**
 * Changes a record and its index entries inside a transaction (R91).
 * @module
 */
import { type OutageOption, onOutage } from "../base/outage.ts";
import type { Call } from "../base/types.ts";
import type { Tx, TxKeys } from "../transactions/callback/types.ts";
import { TxRoot } from "../transactions/callback/view.ts";
import { toBytes } from "../values/bytes.ts";
import { anyValue, bytes, contentTypeOf, encodeValue } from "../values/codec.ts";
import { checkRoundTrip, givenValues, type Wanted, wantedOf } from "./index-values.ts";
import {
  type Declared,
  type Definition,
  definitionKey,
  entryKeyOf,
  indexError,
  initialDefinition,
  isUnique,
  prefixOf,
  txViewsOf,
  viewsOf,
} from "./layout.ts";
import type { Updater } from "./types.ts";

/** The definition that each handle's latest put has read. It is only a hint. */
const lastDefinitions = new WeakMap<object, Definition>();

/**
 * Stores the definition of a new collection ahead of its first writes, which would otherwise all conflict on
 * it. Never throws: a write that finds no definition stores it in its own transaction.
 */
export async function define<T>(own: Declared<T>): Promise<void> {
  const { root } = viewsOf(own);
  // The writes hold their permits meanwhile, so they must meet an outage themselves (R111).
  const call: Call & OutageOption = { [onOutage]: () => false };
  try {
    if (!(await root.get(definitionKey, call)))
      await root.put(definitionKey, await initialDefinition(own), { ...call, ifAbsent: true });
  } catch {
    // The write reports a failure that lasts.
  }
}

/**
 * Reads the definition in the transaction, so that the commit fails if an index has been added meanwhile.
 * Writers share the lock on it, and do not conflict there.
 */
export async function definitionIn<T>(own: Declared<T>, tx: Tx): Promise<Definition> {
  const { root } = txViewsOf(own, tx);
  const definition =
    (await root.get(definitionKey)) ??
    (await root.update(definitionKey, (old) => old ?? initialDefinition(own)));
  return definition?.value ?? [];
}

/**
 * Replaces the entries of a record. It buffers all its writes or none.
 * @param suspects - entries to correct even if the record's list says that they are right
 * @param trusted - the definition, if the list may be believed until a condition of the commit fails
 * @throws KvorumError `duplicate`
 */
export async function setEntries<T>(
  own: Declared<T>,
  tx: Tx,
  key: string,
  wanted: Wanted,
  suspects: readonly string[] = [],
  trusted: Definition = [],
): Promise<void> {
  const { lists, entries } = txViewsOf(own, tx);
  const listed = new Set((await lists.get(key))?.value);
  const list = [...wanted.keys()];
  const changed = [...listed, ...list].filter((entry) => listed.has(entry) !== wanted.has(entry));
  changed.push(...suspects);
  if (changed.length === 0) return;
  // The entries whose holder must be read. That of an index that is not unique names its record, so no other
  // record can hold it.
  const unknown: string[] = [];
  for (const entry of changed) {
    const index = trusted.find((one) => one.state !== "dropped" && entry.startsWith(prefixOf(one)));
    if (index !== undefined && !isUnique(index)) continue;
    if (index === undefined || wanted.has(entry)) unknown.push(entry);
    else TxRoot.bufferOf(tx).assume(own.keyspace, entryKeyOf(own, entry), key);
  }
  // The requests of concurrent writes overlap here. In the serial part, a write sees the entries of the
  // earlier ones.
  await entries.getMany(unknown);
  await TxRoot.bufferOf(tx).serially(own.keyspace, entryKeyOf(own, ""), async () => {
    const holders = await entries.getMany(unknown);
    for (const holder of holders) {
      const index = holder && holder.value !== key && wanted.get(holder.key);
      if (index)
        throw indexError(
          own,
          index,
          "duplicate",
          `is unique, and "${holder.value}" has the value of "${key}"`,
          {
            key,
          },
        );
    }
    const foreign = new Set(unknown.filter((_, i) => holders[i]?.value !== key));
    for (const entry of changed) {
      if (wanted.has(entry)) entries.put(entry, key);
      else if (!foreign.has(entry)) entries.delete(entry);
    }
    setList(lists, key, list);
  });
}

/** Requests the record's unique entries together with the definition, if that has not changed. */
function prefetchUnique<T>(own: Declared<T>, tx: Tx, key: string, record: T): void {
  const unique = lastDefinitions.get(own)?.filter(isUnique) ?? [];
  try {
    for (const entry of wantedOf(own, unique, key, record).keys())
      TxRoot.bufferOf(tx).prefetch(own.keyspace, entryKeyOf(own, entry));
  } catch {
    // The write decides by the current definition.
  }
}

/**
 * A unique index rejects every duplicate only after its build (R91).
 * @throws KvorumError `conflict`
 */
function checkEnforced<T>(own: Declared<T>, definition: Definition): void {
  for (const [name, { unique, pending }] of own.indexes) {
    if (!unique || pending) continue;
    if (definition.some((index) => index.name === name && index.state === "ready")) continue;
    const remedy = "call buildIndex, or declare it with pending: true to accept duplicates until then";
    throw indexError(own, name, "conflict", `is unique, but not built; ${remedy}`);
  }
}

export function setList(lists: TxKeys<readonly string[]>, key: string, list: readonly string[]): void {
  if (list.length > 0) lists.put(key, list);
  else lists.delete(key);
}

/**
 * Encodes a record at once, so that the caller's later changes of `value` do not count.
 * @param source - the transaction in which the caller may have read the record (R98)
 * @param isUpdate - the record keeps its unknown fields, and its TTL or lease
 * @returns the write, for any number of runs
 */
export async function preparePut<T>(
  own: Declared<T>,
  key: string,
  value: T,
  source?: Tx,
  isUpdate = false,
): Promise<(tx: Tx) => Promise<void>> {
  const { codec, keyspace } = own;
  const place = { keyspace, prefix: `${own.name}!records/`, key };
  const rewrite = source && TxRoot.bufferOf(source).rewrite;
  const contentType = contentTypeOf(codec, value);
  const encoding =
    rewrite?.[isUpdate ? "encodeUpdate" : "encodePut"](codec, place, value) ?? encodeValue(codec, value);
  // The indexes' functions run after the encoding has started, so they cannot change the stored record.
  const given = givenValues(own, value);
  // Without a copy, reused bytes would change the record but not its entries.
  const encoded = (await encoding).slice();
  // A schema may transform the value, and `by` must see what every later read sees.
  const record = await codec.decode(toBytes(encoded), contentType);
  // In a caller's transaction, a failed assumption would recur in every run.
  let mayTrustList = source === undefined;
  return async (tx) => {
    const trustsList = mayTrustList;
    mayTrustList = false;
    const { lists, records } = txViewsOf(own, tx);
    // The list shares a round trip with the definition.
    void lists.get(key);
    const reading = definitionIn(own, tx);
    if (trustsList) prefetchUnique(own, tx, key, record);
    const definition = await reading;
    lastDefinitions.set(own, definition);
    const wanted = wantedOf(own, definition, key, record);
    checkEnforced(own, definition);
    checkRoundTrip(own, definition, key, given, record);
    await setEntries(own, tx, key, wanted, [], trustsList ? definition : []);
    records.at("", { ...anyValue, contentType }).put(key, encoded, { keepTtl: isUpdate });
  };
}

export async function updateRecord<T>(
  own: Declared<T>,
  tx: Tx,
  key: string,
  change: Updater<T>,
): Promise<T | null> {
  const { records, lists, root } = txViewsOf(own, tx);
  const [old] = await Promise.all([records.get(key), lists.get(key), root.get(definitionKey)]);
  const record = await change(old?.value ?? null);
  await (record === null ? deleteRecord(own, tx, key) : (await preparePut(own, key, record, tx, true))(tx));
  return record;
}

/** The record's list names all its entries, so a delete needs no definition. */
export async function deleteRecord<T>(own: Declared<T>, tx: Tx, key: string): Promise<{ deleted: boolean }> {
  const { lists, records } = txViewsOf(own, tx);
  // A read may fail, so none is pending once the entries change.
  const [old] = await Promise.all([records.at("", bytes).get(key), lists.get(key)]);
  await setEntries(own, tx, key, new Map());
  if (old) records.delete(key);
  return { deleted: old !== null };
}
