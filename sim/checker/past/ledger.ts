/**
 * The ledger: every committed change of a run, with its commit time. It is built from the user rows that
 * entries write, and shares no code or state with key history, the change log or the ordered feed. The checks
 * of R76 to R79 compare what clients received with it.
 * @module
 */
import {
  type Attribution,
  type CountedRange,
  decodeKey,
  inRange,
  latin1Of,
  type Partition,
  type StoredValue,
  slotBytes,
} from "#proto";
import { entryOf } from "../entry-of.ts";
import { Violation } from "../violation.ts";

export interface Row {
  readonly revision: number;
  readonly value: string;
  readonly expiresMs: number | undefined;
  readonly lease: string | undefined;
}

export function rowOf({ revision, value, expiresMs, lease }: StoredValue): Row {
  return { revision, value: latin1Of(value), expiresMs, lease };
}

export interface Transaction extends Attribution {
  /** The id of a two-phase commit, or else the position of the command. */
  readonly id: string;
  readonly micros: number;
  readonly changes: Change[];
}

export interface Change {
  /** `keyspace:key` */
  readonly name: string;
  readonly kind: "put" | "delete" | "expire" | "touch";
  readonly before: Row | undefined;
  readonly after: Row | undefined;
  readonly transaction: Transaction;
  /** The number of changes that were applied before it, in any shard. */
  readonly serial: number;
}

/** It has a version, which protects the key from an undo, but no watch delivers it. */
export function isAbsentDelete({ before, after }: Change): boolean {
  return before === undefined && after === undefined;
}

/** A user row that a command has written or deleted. */
export interface Write {
  /** Encoded. */
  readonly key: Uint8Array;
  readonly after: Row | undefined;
  readonly isExpiry: boolean;
  readonly transaction: Transaction;
}

/** What one command has read and written in its shard. Its writes share its commit time. */
export interface Access {
  readonly id: string;
  readonly keyspace: number;
  readonly micros: number;
  /** Encoded keys. */
  readonly reads: readonly Uint8Array[];
  readonly ranges: readonly CountedRange[];
  readonly writes: readonly Write[];
}

type Reader = Pick<Access, "id" | "micros">;

interface KeyRecord {
  readonly name: string;
  readonly key: Uint8Array;
  readonly changes: Change[];
  /** The reader with the highest commit time. */
  reader: Reader | undefined;
}

interface KeyspaceRecord {
  readonly keys: Map<string, KeyRecord>;
  readonly counted: (Reader & { readonly range: CountedRange })[];
}

export class Ledger {
  /** The highest clock that any shard has reached. */
  clockMicros = 0;
  changeCount = 0;
  readonly counts: Record<string, number> = {};
  readonly #names = new Map<number, { readonly name: string; readonly partition: Partition }>();
  readonly #keyspaces = new Map<number, KeyspaceRecord>();
  readonly #changes = new Map<string, readonly Change[]>();
  readonly #transactions = new Set<Transaction>();

  /** Must precede the keyspace's first write. The keys of other keyspaces are named by the id. */
  nameKeyspace(id: number, name: string, partition: Partition): void {
    this.#names.set(id, { name, partition });
  }

  nameOfKeyspace(id: number): string {
    return this.#names.get(id)?.name ?? String(id);
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1;
  }

  /**
   * Records a command. A shard applies conflicting commands in their serial order, so each must have a higher
   * commit time than those before it (R75).
   * @throws Violation
   */
  record(access: Access): void {
    const { keys, counted } = this.#keyspaceOf(access.keyspace);
    const recordOf = (key: Uint8Array): KeyRecord => this.#recordOf(access.keyspace, key);
    const reads = access.reads.map(recordOf);
    for (const { name, changes } of reads) follow(access, "reads", name, changes.at(-1)?.transaction);
    for (const range of access.ranges) {
      for (const { name, key, changes } of keys.values()) {
        // A count does not see a key that the watermark hides, so it does not depend on its removal.
        const last = covers(range, key) ? changes.findLast(({ kind }) => kind !== "expire") : undefined;
        follow(access, "counts", name, last?.transaction);
      }
    }
    for (const { key } of access.writes) {
      const { name, changes, reader } = recordOf(key);
      follow(access, "replaces", name, changes.at(-1)?.transaction);
      follow(access, "overwrites the read of", name, reader);
      for (const other of counted)
        if (covers(other.range, key)) follow(access, "changes the count of", name, other);
    }
    const { id, micros } = access;
    for (const read of reads) if (micros > (read.reader?.micros ?? 0)) read.reader = { id, micros };
    for (const range of access.ranges) counted.push({ id, micros, range });
    for (const write of access.writes) this.#add(recordOf(write.key), write);
  }

  /** The row that an encoded key has now. */
  current(keyspace: number, key: Uint8Array): Row | undefined {
    return this.#recordOf(keyspace, key).changes.at(-1)?.after;
  }

  /** All keys with this prefix that have ever changed. */
  namesWith(prefix: string): string[] {
    return [...this.#changes.keys()].filter((name) => name.startsWith(prefix));
  }

  /** Oldest first. */
  changesOf(name: string): readonly Change[] {
    return this.#changes.get(name) ?? [];
  }

  /** The row after the changes up to `micros`, whether or not its TTL has ended. */
  rowAt(name: string, micros: number): Row | undefined {
    return this.changesOf(name).findLast(({ transaction }) => transaction.micros <= micros)?.after;
  }

  /** Those that have changed a key, by commit time. */
  get transactions(): Transaction[] {
    return [...this.#transactions].sort((a, b) => a.micros - b.micros);
  }

  #add({ name, changes }: KeyRecord, { after, isExpiry, transaction }: Write): void {
    const before = changes.at(-1)?.after;
    const kind = kindOf(before, after, isExpiry);
    if (kind === "put" && (after?.revision ?? 0) < transaction.micros) {
      const what = `${name} has the revision ${after?.revision}, below its commit time ${transaction.micros}`;
      throw new Violation(check, what);
    }
    const change = { name, kind, before, after, transaction, serial: this.changeCount++ };
    changes.push(change);
    transaction.changes.push(change);
    this.#changes.set(name, changes);
    this.#transactions.add(transaction);
  }

  #keyspaceOf(id: number): KeyspaceRecord {
    return entryOf(this.#keyspaces, id, () => ({ keys: new Map(), counted: [] }));
  }

  #recordOf(keyspace: number, key: Uint8Array): KeyRecord {
    return entryOf(this.#keyspaceOf(keyspace).keys, latin1Of(key), () => {
      const [name, partition] = [
        this.nameOfKeyspace(keyspace),
        this.#names.get(keyspace)?.partition ?? "range",
      ];
      const own = Uint8Array.from(key);
      return {
        name: `${name}:${latin1Of(decodeKey(own, partition))}`,
        key: own,
        changes: [],
        reader: undefined,
      };
    });
  }
}

const check = "commit times follow dependencies";

function follow({ id, micros }: Access, verb: string, name: string, earlier: Reader | undefined): void {
  if (earlier === undefined || earlier.id === id || earlier.micros < micros) return;
  const gap = `${earlier.micros - micros} µs later`;
  throw new Violation(check, `${id} at ${micros} ${verb} ${name} by ${earlier.id}, which commits ${gap}`);
}

function covers({ start, end, keys }: CountedRange, key: Uint8Array): boolean {
  const userKey = key.subarray(slotBytes);
  return inRange(key, start, end) && (keys === undefined || inRange(userKey, keys.start, keys.end));
}

function kindOf(before: Row | undefined, after: Row | undefined, isExpiry: boolean): Change["kind"] {
  if (after === undefined) return isExpiry ? "expire" : "delete";
  return after.revision === before?.revision ? "touch" : "put";
}
