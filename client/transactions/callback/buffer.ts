import { ignore } from "../../arguments/check.ts";
import { badParameter, type Code, KvorumError } from "../../base/errors.ts";
import { getOrCreate } from "../../base/maps.ts";
import type { Key, Lock } from "../../base/types.ts";
import type { Caller } from "../../requests/caller.ts";
import { type Condition, located, type Operation, when } from "../../requests/operations.ts";
import type { Space } from "../../requests/space.ts";
import { type Bounds, boundsOf, compare, holds, isEmpty } from "../../values/bounds.ts";
import { textOf, toBytes, toJson } from "../../values/bytes.ts";
import { counter } from "../../values/codec.ts";
import type { Stored } from "../../values/entry.ts";
import { KeyPrefix } from "../../values/ranges.ts";
import { Rewrite } from "../../values/rewrite.ts";
import type { Located } from "../located.ts";
import { idOf } from "../located.ts";
import { TxGate } from "./gate.ts";
import type { KeyspaceRange, ReadSet, RunReads } from "./reads.ts";

/** A loop may end at any entry, so its pages start small and grow. */
const pageRowsMin = 32;
const pageRowsMax = 1_000;
const pageGrowth = 4;

/** A write that waits for the commit. */
export interface Buffered {
  readonly operation: Operation<unknown>;
  /** A put that keeps the lifetime. It makes an equal one directly before it irrelevant. */
  readonly keepsTtl?: boolean | undefined;
  /** What a read of the key returns after this write. `before` is called only if the result depends on it. */
  readonly after: (before: () => Promise<Stored | null>) => Promise<Stored | null>;
}

interface KeyState extends Located {
  read?: Promise<Stored | null>;
  /** A request that has started before the run knew whether it needs the key. */
  early?: Promise<Stored | null>;
  /** The revision that was read; 0 if the key was absent. */
  revision?: number;
  writes: readonly Buffered[];
  /** The latest `update` of the key. */
  lastUpdate?: Promise<unknown>;
}

/** A condition that another run cannot meet once it has failed. */
export interface Guard {
  readonly condition: Condition;
  /** The code, status and message of the error after its failure. */
  readonly loss: readonly [Code, number, string];
  readonly lock?: Lock;
}

interface Row {
  readonly key: string;
  readonly stored: Stored;
}

/** One pass over a range. */
interface ScanState {
  readonly range: KeyspaceRange;
  /** The part of the range that the callback has seen, and the number of stored keys in it. */
  consumed?: Bounds;
  count: number;
}

/** The reads and writes of one run of a transaction's callback. Keys are complete, with any prefix. */
export class TxBuffer {
  readonly gate: TxGate = new TxGate();
  readonly caller: Caller;
  readonly rewrite: Rewrite = new Rewrite();
  /** The guards of the commit, by the lease's id, or the lock's key and fence. */
  readonly guards: Map<string, Guard> = new Map();
  /**
   * The ids of keys that unrelated transactions all read, and that hardly ever change. They are validated
   * like any other, but a queue, reservation or binding on them would serialize those transactions.
   */
  readonly shared: Set<string> = new Set();
  readonly #space: Space;
  /** Settles after the writes that the callback need not await, but that depend on a read. */
  declare deferred: Promise<unknown> | undefined;
  readonly #reads: RunReads;
  readonly #keys = new Map<string, KeyState>();
  readonly #scans: ScanState[] = [];
  readonly #assumed: Condition[] = [];
  /** Two reads saw one key at different revisions. */
  #hasChanged = false;

  /** @param space - where the commit is sent */
  constructor(space: Space, reads: RunReads) {
    this.caller = space.caller;
    this.#space = space;
    this.#reads = reads;
  }

  get(keyspace: string, key: Key): Promise<Stored | null> {
    const state = this.#stateOf(keyspace, key);
    return this.#after(state, state.writes);
  }

  /** Requests a key for a later `get`. Without that, the commit does not depend on the key. */
  prefetch(keyspace: string, key: Key): void {
    const state = this.#stateOf(keyspace, key);
    state.early ??= this.#reads.get(state);
    state.early.catch(ignore);
  }

  /** Makes the commit depend on a text that the run has not read. Another value counts as a conflict. */
  assume(keyspace: string, key: Key, text: string): void {
    this.#assumed.push(located(this.#space, keyspace, when.value(key, text)));
  }

  /** @param replaces - the write makes earlier ones of the key irrelevant */
  write(keyspace: string, write: Buffered, replaces: boolean): void {
    const state = this.#stateOf(keyspace, write.operation.key);
    const earlier =
      write.keepsTtl && state.writes.at(-1)?.keepsTtl ? state.writes.slice(0, -1) : state.writes;
    state.writes = replaces ? [write] : [...earlier, write];
  }

  /** Runs the updates of a key one after another. Otherwise both would read the same value. */
  serially<R>(keyspace: string, key: Key, update: () => Promise<R>): Promise<R> {
    const state = this.#stateOf(keyspace, key);
    const result = state.lastUpdate?.then(update, update) ?? update();
    state.lastUpdate = result;
    return result;
  }

  /**
   * Rejects a queue, collection or lock that another view has opened outside this transaction's (R130).
   * @param prefix - starts all its keys
   * @throws KvorumError `bad_parameter`
   */
  checkInside(prefix: Key): void {
    const { scope } = this.#space;
    if (textOf(prefix).startsWith(scope)) return;
    const [used, own] = [textOf(prefix), scope].map((text) => JSON.stringify(text));
    throw badParameter(
      `${used} is outside the transaction's view ${own}; run the transaction on a view that holds both`,
    );
  }

  /** @param held - a lock, or the id of a lease */
  guard(held: Lock | string): void {
    this.gate.checkOpen();
    if (typeof held === "string") {
      this.guards.set(held, {
        condition: when.lease(held),
        loss: ["no_such_lease", 404, "the lease has ended"],
      });
    } else {
      const { keyspace, prefix = "", fence } = held;
      const key = new KeyPrefix(prefix).wholeKey(held.key);
      this.checkInside(key);
      const condition = located(this.#space, keyspace, when.revision(key, fence));
      this.guards.set(`${idOf({ keyspace, key })} ${fence}`, {
        condition,
        loss: ["conflict", 409, "the lock is no longer held"],
        lock: held,
      });
    }
  }

  /**
   * A scan sees the writes that were buffered before this call, so a loop never meets the keys that it adds.
   * @returns a function that starts a pass; `isWhole` says that all its rows will be consumed
   */
  scan(range: KeyspaceRange, reverse: boolean, limit: number): (isWhole: boolean) => AsyncGenerator<Row> {
    const written = this.#states("written")
      .filter(({ keyspace, key }) => keyspace === range.keyspace && holds(range, toBytes(key)))
      .map(({ key, writes }) => [textOf(key), writes] as const);
    return (isWhole) =>
      this.#pass(range, reverse, limit, new Map(written), isWhole ? pageRowsMax : pageRowsMin);
  }

  /** Each found key's revision and the number of keys together exclude any change of the part consumed. */
  async *#pass(
    range: KeyspaceRange,
    reverse: boolean,
    limit: number,
    written: Map<string, readonly Buffered[]>,
    firstRows: number,
  ): AsyncGenerator<Row> {
    this.gate.checkOpen();
    if (limit <= 0 || isEmpty(range)) return;
    const scan: ScanState = { range, count: 0 };
    this.#scans.push(scan);
    let cursor: string | undefined;
    for (let left = limit, size = firstRows; ; size = Math.min(pageGrowth * size, pageRowsMax)) {
      // Each buffered write may be a delete that hides one key.
      const page = await this.#reads.page(range, {
        reverse,
        cursor,
        limit: Math.min(size, left + written.size),
      });
      cursor = page.cursor;
      const last = page.rows.at(-1);
      if (cursor !== undefined && last === undefined) continue;
      const fetched =
        cursor === undefined || last === undefined ? range : boundsUpTo(range, last.keyBytes, reverse);
      const found = new Map(page.rows.map((row) => [row.key, row]));
      const keys = [...new Set([...found.keys(), ...written.keys()])]
        .map(toBytes)
        .filter((key) => holds(fetched, key))
        .sort((a, b) => (reverse ? -1 : 1) * compare(a, b));
      for (const key of keys) {
        const name = textOf(key);
        const state = this.#stateOf(range.keyspace, name);
        const before = found.get(name);
        if (before !== undefined) {
          this.#observe(state, before);
          state.read ??= Promise.resolve(before);
          scan.count += 1;
        }
        scan.consumed = boundsUpTo(range, key, reverse);
        const stored = await this.#after(state, written.get(name) ?? []);
        written.delete(name);
        if (stored === null) continue;
        yield { key: name, stored };
        left -= 1;
        if (left <= 0) return;
      }
      this.gate.checkOpen();
      if (cursor !== undefined) continue;
      scan.consumed = range;
      return;
    }
  }

  /** The conditions under which all reads are still current. */
  conditions(): Condition[] {
    const revisions = [...this.#keys.values()].flatMap(({ keyspace, key, revision }) =>
      revision === undefined ? [] : located(this.#space, keyspace, when.revision(key, revision)),
    );
    const counts = this.#scans.flatMap(({ range, consumed, count }) =>
      consumed === undefined
        ? []
        : located(
            this.#space,
            range.keyspace,
            when.count({ start: consumed.start, end: consumed.end }, count),
          ),
    );
    return [...revisions, ...this.#assumed, ...counts];
  }

  operations(): Operation<unknown>[] {
    return this.#states("written").flatMap(({ keyspace, writes }) =>
      writes.map(({ operation }) => located(this.#space, keyspace, operation)),
    );
  }

  /** The run cannot commit, and its result or error means nothing. */
  get isInconsistent(): boolean {
    return this.#hasChanged || this.#reads.isSnapshotGone;
  }

  /**
   * Whether the reads may have seen different states. One linearizable read cannot, nor can those of a fixed
   * state.
   */
  get needsValidation(): boolean {
    return !this.#reads.isFixed && (this.#scans.length > 0 || this.#reads.gets > 1);
  }

  /** Identifies the keys that were read, or written. */
  ids(kind: "read" | "written"): string[] {
    return this.#states(kind).map(idOf);
  }

  readSet(): ReadSet {
    return { keys: this.#states("read"), ranges: this.#scans.map(({ range }) => range) };
  }

  /** The keys that the run has used, the written ones first. A range counts as its first key. */
  usedKeys(): Located[] {
    const starts = this.#scans.map(({ range }) => ({ keyspace: range.keyspace, key: range.start }));
    return [
      ...this.#states("written"),
      ...this.#states("read"),
      ...starts.filter(({ key }) => key.length > 0),
    ];
  }

  #states(kind: "read" | "written"): KeyState[] {
    return [...this.#keys.values()].filter(({ revision, writes }) =>
      kind === "read" ? revision !== undefined : writes.length > 0,
    );
  }

  /** The value of a key after `writes`. */
  #after(state: KeyState, writes: readonly Buffered[]): Promise<Stored | null> {
    const read = (): Promise<Stored | null> => {
      state.read ??= (state.early ?? this.#reads.get(state)).then((stored) => this.#observe(state, stored));
      return state.read;
    };
    return writes.reduce((before, write) => () => write.after(before), read)();
  }

  #observe(state: KeyState, stored: Stored | null): Stored | null {
    const revision = stored?.revision ?? 0;
    state.revision ??= revision;
    if (state.revision !== revision) this.#hasChanged = true;
    return stored;
  }

  #stateOf(keyspace: string, key: Key): KeyState {
    this.gate.checkOpen();
    const id = idOf({ keyspace, key });
    return getOrCreate(this.#keys, id, () => ({ keyspace, key, writes: [] }));
  }
}

/**
 * A counter after an increment.
 * @throws KvorumError `not_a_number`
 */
export async function incremented(key: Key, before: Stored, by: number): Promise<Stored> {
  let value: number;
  try {
    value = await counter.decode(before.value, before.contentType);
  } catch (cause) {
    const message = `key ${JSON.stringify(toJson(key))}: the value is not a decimal integer`;
    throw new KvorumError("not_a_number", message, { outcome: "not_applied", cause });
  }
  return { ...before, value: toBytes(`${value + by}`), revision: 0 };
}

function boundsUpTo({ start, end }: Bounds, last: Uint8Array, reverse: boolean): Bounds {
  return reverse ? { start: last, end } : { start, end: boundsOf({ key: last }).end };
}
