import {
  equalBytes,
  latin1Of,
  type Txn,
  type TxnCompare,
  type TxnOp,
  type TxnOpResult,
  txnOpsMax,
} from "#proto";
import { Problem } from "#router/http";
import { contentTypeOf, type Entry } from "./entry.ts";

interface Keyed {
  readonly key: Uint8Array;
}
interface Value {
  readonly value: Uint8Array;
  readonly flags: bigint;
}

/** An operation of a Consul transaction. The session verbs are not supported. */
export type ConsulOperation = Keyed &
  (
    | ({ readonly verb: "set" } & Value)
    | ({ readonly verb: "cas"; readonly index: number } & Value)
    | { readonly verb: "get" | "get-or-empty" | "get-tree" | "check-not-exists" | "delete" | "delete-tree" }
    | { readonly verb: "check-index" | "delete-cas"; readonly index: number }
  );

/** The result of an operation. Deletes have none. */
export interface Result {
  readonly entry: Entry;
  readonly withValue: boolean;
}

export interface Rejection {
  /** Index of the operation. */
  readonly at: number;
  readonly why: string;
}

/** An entry as modified by the operations so far. */
type PendingEntry = Omit<Entry, "createIndex" | "modifyIndex"> & {
  /** Undefined if this transaction creates the key. */
  readonly createIndex: number | undefined;
  /** Undefined if this transaction has modified the key. */
  readonly modifyIndex: number | undefined;
  /** Index of the last step that wrote the key. */
  readonly step?: number;
};

/**
 * Evaluates Consul operations against entries that were read beforehand, and builds the equivalent shard transaction.
 * Its guards ensure that it commits only if every entry that the evaluation depended on is unchanged.
 */
export class TxnBuilder {
  readonly rejections: Rejection[] = [];
  /** Keyed by `latin1Of(key)`, like `#guards` and `#changed`. */
  readonly #entries: Map<string, PendingEntry>;
  readonly #guards = new Map<string, TxnCompare>();
  readonly #changed = new Set<string>();
  readonly #steps: TxnOp[] = [];
  readonly #results: { readonly entry: PendingEntry; readonly withValue: boolean }[] = [];

  constructor(present: readonly Entry[]) {
    this.#entries = new Map(present.map((entry) => [latin1Of(entry.key), entry]));
  }

  add(operation: ConsulOperation, at: number): void {
    const why = this.#evaluate(operation);
    if (why !== undefined) this.rejections.push({ at, why });
  }

  /** @throws Problem request_too_large */
  build(): Txn {
    const guards = [...this.#guards.values()];
    if (guards.length + this.#steps.length <= txnOpsMax) return { guards, steps: this.#steps, otherwise: [] };
    throw new Problem("request_too_large", `a transaction may read and write at most ${txnOpsMax} keys`);
  }

  /** @param results - the results of the transaction's steps */
  results(results: readonly TxnOpResult[]): readonly Result[] {
    return this.#results.map(({ entry, withValue }) => {
      const result = entry.step === undefined ? undefined : results[entry.step];
      const modifyIndex = entry.modifyIndex ?? (result?.kind === "put" ? result.revision : 0);
      return {
        entry: { ...entry, modifyIndex, createIndex: entry.createIndex ?? modifyIndex },
        withValue,
      };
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
        return this.#addResult(this.#readGuarded(key), true) ? undefined : `key ${name} doesn't exist`;
      case "get-or-empty":
        this.#addResult(this.#readGuarded(key) ?? { ...emptyEntry, key }, true);
        return undefined;
      case "get-tree":
        for (const entry of this.#tree(key)) this.#addResult(this.#readGuarded(entry.key), true);
        return undefined;
      case "check-index":
        if (operation.index === 0 || !this.#isAt(key, operation.index))
          return `key ${name} is not at index ${operation.index}`;
        this.#addResult(this.#readGuarded(key), false);
        return undefined;
      case "check-not-exists":
        return this.#readGuarded(key) === undefined ? undefined : `key ${name} exists`;
      case "delete-cas":
        if (this.#readGuarded(key) === undefined) return undefined;
        if (!this.#isAt(key, operation.index)) return `failed to delete key ${name}, index is stale`;
        return this.#delete(key);
      case "delete-tree":
        for (const entry of this.#tree(key)) this.#delete(entry.key);
        return undefined;
      default:
        return this.#delete(key);
    }
  }

  /** Returns the current entry of a key, and makes the transaction conditional on its revision. */
  #readGuarded(key: Uint8Array): PendingEntry | undefined {
    const name = latin1Of(key);
    const entry = this.#entries.get(name);
    if (!this.#changed.has(name))
      this.#guards.set(name, { kind: "revision", key, revision: entry?.modifyIndex ?? 0 });
    return entry;
  }

  /** @param index - 0 means that the key must be absent */
  #isAt(key: Uint8Array, index: number): boolean {
    const entry = this.#readGuarded(key);
    return entry === undefined ? index === 0 : entry.modifyIndex === index;
  }

  #tree(prefix: Uint8Array): readonly PendingEntry[] {
    const start = latin1Of(prefix);
    const names = [...this.#entries.keys()].filter((name) => name.startsWith(start)).sort();
    return names.flatMap((name) => this.#entries.get(name) ?? []);
  }

  #put({ key, value, flags }: Keyed & Value): undefined {
    const name = latin1Of(key);
    const present = this.#entries.get(name);
    // As in Consul, a write that changes nothing keeps the index and wakes no blocking query.
    if (present?.flags === flags && present.hasTtl !== true && equalBytes(present.value, value)) {
      this.#addResult(this.#readGuarded(key), false);
      return;
    }
    const createIndex = present?.createIndex;
    const contentType = contentTypeOf({ flags, ...(createIndex === undefined ? {} : { createIndex }) });
    const step = this.#steps.push({ kind: "put", key, value, contentType }) - 1;
    const entry = { key, value, flags, createIndex, modifyIndex: undefined, step };
    this.#entries.set(name, entry);
    this.#changed.add(name);
    this.#addResult(entry, false);
  }

  #delete(key: Uint8Array): undefined {
    this.#steps.push({ kind: "delete", key });
    this.#entries.delete(latin1Of(key));
    this.#changed.add(latin1Of(key));
  }

  /** @returns false if the entry is absent */
  #addResult(entry: PendingEntry | undefined, withValue: boolean): boolean {
    if (entry !== undefined) this.#results.push({ entry, withValue });
    return entry !== undefined;
  }
}

const emptyEntry = { value: new Uint8Array(), flags: 0n, createIndex: 0, modifyIndex: 0 };
