/**
 * Plans an undo's writes to one collection. They follow the protocol of its other writers (R91), but the
 * router cannot compute a record's entries, so it takes them from the history of the record's list (R99).
 * @module
 */
import {
  equalBytes,
  extents,
  type ListedVersion,
  type StoredValue,
  type TxnCompare,
  type TxnOp,
  txnOpsMax,
} from "#proto";
import { all, type Procedure } from "../../../core/procedure.ts";
import { type Change, type KeyChanges, type KeyPlan, skipped } from "../key-plan.ts";
import { inBatches } from "../writes.ts";
import {
  type CollectionKey,
  canExist,
  entryValue,
  indexOf,
  keyOf,
  type LiveIndex,
  listValue,
  parseDefinition,
  parseEntry,
  parseList,
} from "./format.ts";

/** A record's transaction also has the record, its list and the definition. Only a damaged list has more. */
const entriesMax = txnOpsMax - 3;

/** Linearizable reads of single keys, also outside the selected range. */
export interface KeyReader {
  get(key: Uint8Array): Procedure<StoredValue | undefined>;
  /** The key's first versions from `sinceMicros` on, oldest first. */
  versions(key: Uint8Array, sinceMicros: number): Procedure<{ versions: ListedVersion[]; areAll: boolean }>;
  /** Its last versions from `sinceMicros` to before `micros`, oldest first, and at least the next one. */
  versionsBefore(key: Uint8Array, sinceMicros: number, micros: number): Procedure<ListedVersion[]>;
  latest(key: Uint8Array, untilMicros: number): Procedure<ListedVersion | undefined>;
  /** What the undo's selection makes of the key's latest versions; undefined if too many are selected. */
  changes(key: Uint8Array): Procedure<KeyChanges | undefined>;
}

export interface Definition {
  readonly indexes: readonly LiveIndex[];
  /** Every write requires it to be unchanged. */
  readonly stored: StoredValue;
  /** Its changes within the window, oldest first; undefined if one listing cannot hold them. */
  readonly versions: readonly ListedVersion[] | undefined;
}

/** A record's revision, and the entries that its present value has. */
interface Indexed {
  readonly condition: TxnCompare;
  readonly entries: readonly string[];
}

export class Collection {
  readonly #name: string;
  readonly #definition: Definition;
  readonly #prefixes: ReadonlySet<string>;
  readonly #reader: KeyReader;

  constructor(name: string, definition: Definition, reader: KeyReader) {
    this.#name = name;
    this.#definition = definition;
    this.#prefixes = new Set(definition.indexes.map(({ prefix }) => prefix));
    this.#reader = reader;
  }

  /** Adds the writes of the list and the entries to the plan of a record, or skips the record. */
  *planRecord(record: string, plan: KeyPlan): Procedure<KeyPlan> {
    const listKey = this.#keyOf("lists/", record);
    const list = yield* this.#reader.get(listKey);
    const wanted = yield* this.#earlierEntries(listKey, list, plan);
    if (wanted === undefined) return skipped(plan, "index");
    const listed = parseList(list);
    const entries = [...new Set([...wanted, ...this.#live(listed)])];
    if (entries.length > entriesMax) return skipped(plan, "index");
    const rows = yield* inBatches(entries, (entry) => this.#reader.get(this.#keyOf("index/", entry)));
    const conditions = [this.#definitionCondition];
    const ops: TxnOp[] = [];
    const exchange = {
      takes: [] as string[],
      releases: [] as string[],
      holders: new Map<string, Uint8Array>(),
    };
    for (const [i, entry] of entries.entries()) {
      const key = this.#keyOf("index/", entry);
      const id = `${this.#name}!${entry}`;
      const holder = parseEntry(this.#name, rows[i]);
      const isWanted = wanted.includes(entry);
      if (isWanted && holder === record) conditions.push(unchanged(key, rows[i]));
      else if (isWanted) {
        ops.push({ kind: "put", key, ...entryValue(record), condition: matching(rows[i]) });
        exchange.takes.push(id);
        if (holder !== undefined) exchange.holders.set(id, this.#keyOf("records/", holder));
      } else if (holder === record) {
        ops.push({ kind: "delete", key, condition: matching(rows[i]) });
        exchange.releases.push(id);
      }
    }
    if (areSame(listed, wanted)) conditions.push(unchanged(listKey, list));
    else ops.push(listWrite(listKey, list, wanted));
    return { ...plan, companions: { conditions, ops }, exchange };
  }

  /** Corrects a list that a selected write has changed without its record. */
  *planList(record: string, plan: KeyPlan): Procedure<KeyPlan> {
    const list = yield* this.#reader.get(plan.key);
    const indexed = yield* this.#indexed(record);
    if (indexed === undefined) return skipped(plan, "index");
    const { condition, entries } = indexed;
    if (areSame(this.#live(parseList(list)), entries)) return plan;
    return this.#correction(plan, listWrite(plan.key, list, entries), [condition]);
  }

  /** Gives an entry that a selected write has changed to the record whose list has it, or deletes it. */
  *planEntry(entry: string, plan: KeyPlan): Procedure<KeyPlan> {
    const { key } = plan;
    const row = yield* this.#reader.get(key);
    const holder = parseEntry(this.#name, row);
    const earlier = this.#live([entry]).length > 0 ? parseEntry(this.#name, plan.origin?.before) : undefined;
    const records = [...new Set([holder, earlier])].filter((record) => record !== undefined);
    const read = yield* all(records.map((record) => this.#indexed(record)));
    const found = read.filter((indexed) => indexed !== undefined);
    if (found.length < read.length) return skipped(plan, "index");
    const [owner, rival] = records.filter((_, i) => found[i]?.entries.includes(entry));
    if (rival !== undefined) return skipped(plan, "duplicate");
    const isCorrect = owner === undefined ? row === undefined : owner === holder;
    if (isCorrect) return plan;
    const condition = matching(row);
    const op: TxnOp =
      owner === undefined
        ? { kind: "delete", key, condition }
        : { kind: "put", key, ...entryValue(owner), condition };
    return this.#correction(
      plan,
      op,
      found.map((indexed) => indexed.condition),
    );
  }

  /** @returns undefined if an index is younger than the record's earlier value, so its entries are unknown */
  *#earlierEntries(
    listKey: Uint8Array,
    list: StoredValue | undefined,
    { origin }: KeyPlan,
  ): Procedure<string[] | undefined> {
    if (origin?.before === undefined || origin.change === undefined) return [];
    const { before, change } = origin;
    const { indexes, stored } = this.#definition;
    const versionsOf = (key: Uint8Array): Procedure<ListedVersion[]> =>
      this.#reader.versionsBefore(key, before.revision + 1, change.micros);
    const listVersions = yield* versionsOf(listKey);
    const entries = this.#live(parseList(rowBefore(change, listVersions, list)));
    const versions = this.#definition.versions ?? (yield* versionsOf(this.#keyOf("definition")));
    const since = versions.filter(({ micros }) => micros > before.revision);
    const earlier = parseDefinition(rowBefore(change, since, stored)) ?? [];
    const earlierByPrefix = new Map(earlier.map((index) => [index.prefix, index]));
    const indexed = new Set(entries.map(indexOf));
    const isKnown = ({ prefix, unique }: LiveIndex): boolean => {
      const index = earlierByPrefix.get(prefix);
      if (index === undefined || index.unique !== unique) return false;
      // During a build, only an entry shows that the record has been indexed.
      return index.isReady || indexed.has(prefix);
    };
    return indexes.every(isKnown) ? entries : undefined;
  }

  /**
   * The record's list counts as it was before a selected write changed it without the record.
   * @returns undefined if the selected changes of the list or the record are too many to find that out
   */
  *#indexed(record: string): Procedure<Indexed | undefined> {
    const recordKey = this.#keyOf("records/", record);
    const listKey = this.#keyOf("lists/", record);
    const row = yield* this.#reader.get(recordKey);
    const condition = unchanged(recordKey, row);
    if (row === undefined) return { condition, entries: [] };
    let list = yield* this.#reader.get(listKey);
    const listChanges = yield* this.#reader.changes(listKey);
    if (listChanges === undefined) return undefined;
    const { bypass } = listChanges;
    if (bypass?.isLatest === true && bypass.micros > row.revision) {
      // A bulk write that has also changed the record has made the present list for it.
      const recordChanges = yield* this.#reader.changes(recordKey);
      if (recordChanges === undefined) return undefined;
      if (!recordChanges.isPending) list = bypass.before;
    } else if (bypass?.isLatest === true && list === undefined) {
      // The undo of another delete may have brought back the record alone, while there was no definition.
      const listed = yield* this.#lastRow(recordKey, bypass.micros);
      if (listed !== undefined && equalBytes(listed.value, row.value)) list = bypass.before;
    }
    return { condition, entries: this.#live(parseList(list)) };
  }

  /** The last row that a record had before a time. A range delete may have removed it before its list. */
  *#lastRow(recordKey: Uint8Array, micros: number): Procedure<StoredValue | undefined> {
    const [next] = (yield* this.#reader.versions(recordKey, micros)).versions;
    return next?.previous ?? (yield* this.#reader.latest(recordKey, micros))?.previous;
  }

  #correction(plan: KeyPlan, op: TxnOp, conditions: readonly TxnCompare[]): KeyPlan {
    const companions = { conditions: [this.#definitionCondition, ...conditions], ops: [] };
    return { ...plan, op, companions, result: op.kind === "put" ? "restored" : "deleted" };
  }

  /** A list may still name entries of dropped indexes. A damaged one may name any text. */
  #live(entries: readonly string[]): string[] {
    return entries.filter(
      (entry) => this.#prefixes.has(indexOf(entry)) && canExist(this.#name, "index/", entry),
    );
  }

  get #definitionCondition(): TxnCompare {
    return unchanged(this.#keyOf("definition"), this.#definition.stored);
  }

  #keyOf(part: CollectionKey["part"], rest = ""): Uint8Array {
    return keyOf(this.#name, part, rest);
  }
}

/**
 * The row that a list or a definition had before a change of a record. A bulk write changes the keys of a
 * collection one by one, so its earlier changes count as a part of the record's.
 * @param versions - those since the record's previous write, oldest first
 */
function rowBefore(
  change: Change,
  versions: readonly ListedVersion[],
  current: StoredValue | undefined,
): StoredValue | undefined {
  const last = versions.findLastIndex(
    (version) => version.micros < change.micros && !isSameBulkWrite(version, change),
  );
  const next = versions[last + 1];
  return next === undefined ? current : next.previous;
}

function isSameBulkWrite(version: Change, record: Change): boolean {
  if (version.extent !== extents.oneKey) return false;
  // A range delete that is repeated after a failure has another action.
  if (version.action.startsWith("delete-")) return true;
  if (record.extent !== extents.oneKey || version.action !== record.action) return false;
  return version.action !== "" || (version.kind === "delete" && record.kind === "delete");
}

function listWrite(key: Uint8Array, row: StoredValue | undefined, entries: readonly string[]): TxnOp {
  const condition = matching(row);
  if (entries.length === 0) return { kind: "delete", key, condition };
  return { kind: "put", key, ...listValue(entries), condition };
}

function matching(row: StoredValue | undefined): { match: number[] } {
  return { match: [row?.revision ?? 0] };
}

function unchanged(key: Uint8Array, row: StoredValue | undefined): TxnCompare {
  return { kind: "revision", key, revision: row?.revision ?? 0 };
}

function areSame(one: readonly string[], other: readonly string[]): boolean {
  const others = new Set(other);
  return one.length === other.length && one.every((entry) => others.has(entry));
}
