import {
  type Condition,
  emptyTxn,
  equalBytes,
  consulKeyspace as keyspace,
  latin1Of,
  type PutOp,
  systemKeyspace,
  type TxnOp,
  type TxnOpResult,
  txnOpsMax,
} from "#proto";
import { Problem } from "#router/http";
import { leaseCondition, lockDelayKey, type TxnRequest } from "#router/routing";
import { contentTypeOf, type Entry } from "./entry.ts";
import { treeCounts } from "./tree-counts.ts";

interface Keyed {
  readonly key: Uint8Array;
}
interface Value {
  readonly value: Uint8Array;
  readonly flags: bigint;
}

/** An operation of a Consul transaction. */
export type ConsulOperation = Keyed &
  (
    | ({ readonly verb: "set" } & Value)
    | ({ readonly verb: "cas"; readonly index: number } & Value)
    | { readonly verb: "get" | "get-or-empty" | "get-tree" | "check-not-exists" | "delete" | "delete-tree" }
    | { readonly verb: "check-index" | "delete-cas"; readonly index: number }
    | ({ readonly verb: "lock"; readonly session: string } & Value)
    | ({ readonly verb: "unlock"; readonly session: string } & Value)
    | { readonly verb: "check-session"; readonly session: string }
  );

/** What the operations on locks depend on, besides their keys. */
export interface LockFacts {
  /** The ids of the leases that have not ended. */
  readonly live: ReadonlySet<string>;
  /** The behaviour of each live session, by id. */
  readonly behaviors: ReadonlyMap<string, "release" | "delete">;
  /** The keys that are in their lock delay, as `latin1Of(key)`. */
  readonly delayed: ReadonlySet<string>;
}

/** A release may write a value of this size in a full keyspace, even over a smaller one. */
const releaseBytesMax = 1_024;

/** The result of an operation. Deletes have none. */
export interface Result {
  readonly entry: Entry;
  readonly withValue: boolean;
}

export interface Rejection {
  /** Index of the operation. */
  readonly at: number;
  readonly why: string;
  /** The operation locks with a session that does not exist. */
  readonly isInvalidSession?: true;
}

/** The fields of a put that decide what becomes of the key's lock. */
type PutOptions = Pick<PutOp, "lifetime" | "lease" | "outlivesLease">;

/** An entry as modified by the operations so far. */
type PendingEntry = Omit<Entry, "createIndex" | "modifyIndex"> & {
  /** The key's `CreateIndex`; undefined if this transaction creates the key. */
  readonly createIndex: number | undefined;
  /** The key's `ModifyIndex`; undefined if this transaction has modified the key. */
  readonly modifyIndex: number | undefined;
  /** Index of the last operation that wrote the key. */
  readonly opIndex?: number;
};

/**
 * Evaluates Consul operations against entries that were read beforehand, and builds the equivalent shard
 * transaction. Its conditions ensure that it commits only if every entry and tree that the evaluation
 * depended on is unchanged.
 */
export class TxnBuilder {
  readonly rejections: Rejection[] = [];
  /**
   * Every put releases a lock, or is a check-and-set that does not lengthen its value, which is how a
   * semaphore is released. A full keyspace accepts these (R85).
   */
  addsNoData = true;
  /** Keyed by `latin1Of(key)`, like `#conditions` and `#changed`. */
  readonly #entries: Map<string, PendingEntry>;
  readonly #conditions = new Map<string, TxnRequest["if"][number]>();
  /** Conditions on sessions and lock delays, which are in the internal keyspace. */
  readonly #lockConditions: TxnRequest["if"][number][] = [];
  /** The sessions whose locks were checked or released. */
  readonly #holders = new Set<string>();
  /** The prefixes of the tree operations. */
  readonly #trees: Uint8Array[] = [];
  /** The entries as they were read. */
  readonly #present: readonly Entry[];
  /** The keys that an operation requires to exist when the transaction starts. */
  readonly #required = new Set<string>();
  readonly #facts: LockFacts;
  readonly #changed = new Set<string>();
  readonly #ops: TxnOp[] = [];
  readonly #results: { readonly entry: PendingEntry; readonly withValue: boolean }[] = [];

  constructor(present: readonly Entry[], facts: LockFacts) {
    this.#facts = facts;
    const byName = new Map(present.map((entry) => [latin1Of(entry.key), entry]));
    this.#present = [...byName.values()];
    this.#entries = byName;
  }

  add(operation: ConsulOperation, at: number): void {
    if (operation.verb === "lock" && !this.#facts.behaviors.has(operation.session)) {
      // Consul's clients match on the start of this text.
      const why = `invalid session ${JSON.stringify(operation.session.slice(0, 64))}`;
      this.rejections.push({ at, why, isInvalidSession: true });
      return;
    }
    const present = this.#entries.get(latin1Of(operation.key));
    const opsBefore = this.#ops.length;
    const why = this.#evaluate(operation);
    if ("value" in operation && this.#ops.length > opsBefore) {
      const { verb, value } = operation;
      const fits = present !== undefined && value.length <= present.value.length;
      this.addsNoData &&=
        verb === "unlock" ? fits || value.length <= releaseBytesMax : verb === "cas" && fits;
    }
    if (why !== undefined) this.rejections.push({ at, why });
  }

  /**
   * The counts of the trees detect a key that is added after they were read (R73).
   * @throws Problem request_too_large
   */
  build(): TxnRequest {
    const ops = this.#ops;
    // Without a write, the transaction takes effect when its keys were read, and the holders were live then.
    const holders =
      ops.length === 0 && this.#trees.length === 0 ? [] : [...this.#holders].map(leaseCondition);
    const conditions = [...this.#lockConditions, ...holders, ...this.#conditions.values()];
    const isRequired = (key: Uint8Array): boolean =>
      this.#conditions.has(latin1Of(key)) || this.#required.has(latin1Of(key));
    const counts = treeCounts(this.#trees, this.#present, isRequired);
    if (conditions.length + ops.length + counts.length > txnOpsMax) throw tooManyKeys();
    return { ...emptyTxn, if: conditions, then: ops, ...(counts.length === 0 ? {} : { counts }) };
  }

  /** @param results - the results of the transaction's operations */
  results(results: readonly TxnOpResult[]): readonly Result[] {
    return this.#results.map(({ entry, withValue }) => {
      const result = entry.opIndex === undefined ? undefined : results[entry.opIndex];
      const modifyIndex = entry.modifyIndex ?? (result?.kind === "put" ? result.revision : 0);
      return { entry: { ...entry, modifyIndex, createIndex: entry.createIndex ?? modifyIndex }, withValue };
    });
  }

  /** @returns the reason for rejection, or undefined on success */
  #evaluate(operation: ConsulOperation): string | undefined {
    const { verb, key } = operation;
    const name = JSON.stringify(Buffer.from(key).toString());
    switch (verb) {
      case "set":
        return this.#put(operation);
      case "cas":
        if (!this.#isAt(key, operation.index)) return `failed to set key ${name}, index is stale`;
        return this.#put(operation);
      case "get":
        return this.#addResult(this.#readChecked(key), true) ? undefined : `key ${name} doesn't exist`;
      case "get-or-empty":
        this.#addResult(this.#readChecked(key) ?? { ...emptyEntry, key }, true);
        return undefined;
      case "get-tree":
        for (const entry of this.#tree(key)) this.#addResult(this.#readChecked(entry.key), true);
        return undefined;
      case "check-index":
        if (operation.index === 0 || !this.#isAt(key, operation.index))
          return `key ${name} is not at index ${operation.index}`;
        this.#addResult(this.#readChecked(key), false);
        return undefined;
      case "check-not-exists":
        return this.#readChecked(key) === undefined ? undefined : `key ${name} exists`;
      case "delete-cas":
        if (this.#readChecked(key) === undefined) return undefined;
        if (!this.#isAt(key, operation.index)) return `failed to delete key ${name}, index is stale`;
        return this.#delete(key);
      case "lock":
        return this.#lock(operation, name);
      case "unlock":
        if (!this.#isHeldBy(key, operation.session))
          return `failed to unlock key ${name}, lock isn't held, or is held by another session`;
        return this.#write(operation, undefined, {});
      case "check-session":
        if (operation.session === "" ? !this.#isFree(key) : !this.#isHeldBy(key, operation.session))
          return `failed session check for key ${name}, the session does not hold its lock`;
        this.#addResult(this.#readChecked(key), false);
        return undefined;
      case "delete-tree":
        for (const entry of this.#tree(key)) this.#deleteFromTree(entry.key);
        return undefined;
      default:
        return this.#delete(key);
    }
  }

  /** Returns the current entry of a key, and makes the transaction conditional on its revision. */
  #readChecked(key: Uint8Array): PendingEntry | undefined {
    const name = latin1Of(key);
    const entry = this.#entries.get(name);
    if (!this.#changed.has(name))
      this.#conditions.set(name, { kind: "revision", key, revision: entry?.modifyIndex ?? 0 });
    return entry;
  }

  /** @param index - 0 means that the key must be absent */
  #isAt(key: Uint8Array, index: number): boolean {
    const entry = this.#readChecked(key);
    return entry === undefined ? index === 0 : entry.modifyIndex === index;
  }

  /** A key names its Consul session until the cleanup, but the lock is lost when the session ends. */
  #isHeldBy(key: Uint8Array, session: string): boolean {
    if (this.#readChecked(key)?.session !== session || !this.#facts.live.has(session)) return false;
    this.#holders.add(session);
    return true;
  }

  /** Whether the key exists and is not locked. */
  #isFree(key: Uint8Array): boolean {
    const entry = this.#readChecked(key);
    return entry !== undefined && entry.session === undefined;
  }

  /** Returns the current entries of a tree, and adds the condition that the tree has no others. */
  #tree(prefix: Uint8Array): readonly PendingEntry[] {
    this.#trees.push(prefix);
    const start = latin1Of(prefix);
    const names = [...this.#entries.keys()].filter((name) => name.startsWith(start)).sort();
    return names.flatMap((name) => this.#entries.get(name) ?? []);
  }

  /** Writes a value and leaves the key's lock as it is. */
  #put(written: Keyed & Value): undefined {
    const present = this.#entries.get(latin1Of(written.key));
    const hasTtl = present?.hasTtl === true;
    // A put that removes a TTL also removes a lock, so it must not follow one that is taken meanwhile.
    if (hasTtl || (present?.lockIndex ?? 0) > 0) this.#readChecked(written.key);
    // Any other key that was never locked is written without a condition, and so must keep such a lock.
    return this.#write(written, present?.session, hasTtl ? {} : { lifetime: { kind: "kept" } });
  }

  #lock(operation: Keyed & Value & { readonly session: string }, name: string): string | undefined {
    const { key, session } = operation;
    const behavior = this.#facts.behaviors.get(session);
    if (this.#facts.delayed.has(latin1Of(key))) return `failed to lock key ${name} due to lock delay`;
    if ((this.#readChecked(key)?.session ?? session) !== session)
      return `failed to lock key ${name}, lock is already held`;
    const delay = { keyspace: systemKeyspace, key: lockDelayKey({ keyspace, key }) };
    this.#lockConditions.push(leaseCondition(session), { kind: "exists", ...delay, exists: false });
    const outlives = behavior === "release" ? ({ outlivesLease: true } as const) : {};
    return this.#write(operation, session, { lease: session, ...outlives });
  }

  /** @param session - the holder of the key's lock after the write */
  #write({ key, value, flags }: Keyed & Value, session: string | undefined, options: PutOptions): undefined {
    const name = latin1Of(key);
    const present = this.#entries.get(name);
    // As in Consul, a write that changes nothing keeps the index and wakes no blocking query.
    const isSame =
      present?.flags === flags && present.session === session && equalBytes(present.value, value);
    if (isSame && present.hasTtl !== true) {
      this.#addResult(this.#readChecked(key), false);
      return;
    }
    const isAcquired = session !== undefined && session !== present?.session;
    const lockIndex = (present?.lockIndex ?? 0) + (isAcquired ? 1 : 0);
    const metadata = { flags, createIndex: present?.createIndex, lockIndex };
    const opIndex =
      this.#ops.push({ kind: "put", ...options, key, value, contentType: contentTypeOf(metadata) }) - 1;
    const entry = { key, value, ...metadata, session, modifyIndex: undefined, opIndex };
    this.#entries.set(name, entry);
    this.#changed.add(name);
    this.#addResult(entry, false);
  }

  /** The tree's count relies on its keys being there. The delete's own condition ensures that. */
  #deleteFromTree(key: Uint8Array): void {
    const isUntouched = !this.#changed.has(latin1Of(key));
    if (isUntouched) this.#required.add(latin1Of(key));
    this.#delete(key, isUntouched ? { match: "any" } : undefined);
  }

  #delete(key: Uint8Array, condition?: Condition): undefined {
    this.#ops.push({ kind: "delete", key, condition });
    this.#entries.delete(latin1Of(key));
    this.#changed.add(latin1Of(key));
  }

  /** @returns false if the entry is absent */
  #addResult(entry: PendingEntry | undefined, withValue: boolean): boolean {
    if (entry !== undefined) this.#results.push({ entry, withValue });
    return entry !== undefined;
  }
}

export function tooManyKeys(): Problem {
  const detail = `a transaction that writes may read and write at most ${txnOpsMax} keys, counting each tree and its keys`;
  return new Problem("request_too_large", detail);
}

const emptyEntry = { value: new Uint8Array(), flags: 0n, createIndex: 0, modifyIndex: 0, lockIndex: 0 };
