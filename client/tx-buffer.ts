import { type Bounds, boundsOf } from "./bounds.ts";
import { textOf, toBytes, toJson } from "./bytes.ts";
import { counter } from "./codec.ts";
import type { Stored } from "./entry.ts";
import { badParameter, KvorumError } from "./errors.ts";
import { type Condition, inKeyspace, type Operation, when } from "./operations.ts";
import type { Call, Entry, Key, Keys } from "./types.ts";

/** A write that waits for the commit. */
export interface Buffered {
  readonly operation: Operation<unknown>;
  /** What a read of the key returns after this write. `before` is called only if the result depends on it. */
  readonly after: (before: () => Promise<Stored | null>) => Promise<Stored | null>;
}

export interface Row {
  readonly key: Uint8Array;
  readonly stored: Stored;
}

interface KeyState {
  readonly keyspace: string;
  readonly key: Key;
  read?: Promise<Stored | null>;
  /** The revision that was read; 0 if the key was absent. */
  revision?: number;
  writes: readonly Buffered[];
}

/** The reads and writes of one run of a transaction's callback. Keys are complete, with any prefix. */
export class TxBuffer {
  /** Two reads saw one key at different revisions, so the run cannot commit. */
  isInconsistent = false;
  isOpen = true;
  readonly #own: string;
  readonly #keysOf: (keyspace: string) => Keys<Uint8Array>;
  readonly #call: () => Call;
  readonly #keys = new Map<string, KeyState>();
  readonly #counts: Condition[] = [];

  /** @param own - the keyspace that the commit is sent to */
  constructor(own: string, keysOf: (keyspace: string) => Keys<Uint8Array>, call: () => Call) {
    this.#own = own;
    this.#keysOf = keysOf;
    this.#call = call;
  }

  get(keyspace: string, key: Key): Promise<Stored | null> {
    return this.#current(this.#stateOf(keyspace, key));
  }

  /** @param replaces - the write makes earlier ones of the key irrelevant */
  write(keyspace: string, write: Buffered, replaces: boolean): void {
    const state = this.#stateOf(keyspace, write.operation.key);
    state.writes = replaces ? [write] : [...state.writes, write];
  }

  /** A revision for each key found and the number of keys together exclude every change of the range. */
  async scan(
    keyspace: string,
    range: Bounds,
    reverse: boolean,
    limit: number = Number.POSITIVE_INFINITY,
  ): Promise<Row[]> {
    this.#checkOpen();
    if (limit <= 0 || (range.end.length > 0 && compare(range.start, range.end) >= 0)) return [];
    const written = [...this.#keys.values()].filter(
      (state) => state.keyspace === keyspace && state.writes.length > 0 && holds(range, toBytes(state.key)),
    );
    // Each buffered write may be a delete that hides one key.
    const wanted = limit + written.length;
    const found: KeyState[] = [];
    const selected = range.end.length > 0 ? range : { start: range.start };
    for await (const entry of this.#keysOf(keyspace).scan(selected, {
      ...this.#call(),
      reverse,
      limit: wanted,
    })) {
      const state = this.#stateOf(keyspace, entry.key);
      const stored = this.#observe(state, entry);
      state.read ??= Promise.resolve(stored);
      found.push(state);
    }
    const last = found.length < wanted ? undefined : found.at(-1);
    const covered = last === undefined ? range : boundsUpTo(range, toBytes(last.key), reverse);
    this.#counts.push(this.#located(keyspace, when.count(covered, found.length)));
    const rows: Row[] = [];
    for (const state of new Set([...found, ...written])) {
      const key = toBytes(state.key);
      const stored = holds(covered, key) ? await this.#current(state) : null;
      if (stored !== null) rows.push({ key, stored });
    }
    return rows.sort((a, b) => (reverse ? -1 : 1) * compare(a.key, b.key)).slice(0, limit);
  }

  /** The conditions under which all reads are still current. */
  conditions(): Condition[] {
    const revisions = [...this.#keys.values()].flatMap(({ keyspace, key, revision }) =>
      revision === undefined ? [] : this.#located(keyspace, when.revision(key, revision)),
    );
    return [...revisions, ...this.#counts];
  }

  operations(): Operation<unknown>[] {
    return [...this.#keys.values()].flatMap(({ keyspace, writes }) =>
      writes.map(({ operation }) => this.#located(keyspace, operation)),
    );
  }

  /** Whether the reads may have seen different states. One linearizable read cannot. */
  get needsValidation(): boolean {
    return this.#counts.length > 0 || this.ids("read").length > 1;
  }

  /** Identifies the keys that were read, or written. */
  ids(kind: "read" | "written"): string[] {
    const ids: string[] = [];
    for (const [id, { revision, writes }] of this.#keys)
      if (kind === "read" ? revision !== undefined : writes.length > 0) ids.push(id);
    return ids;
  }

  #located<T extends Condition>(keyspace: string, part: T): T {
    return keyspace === this.#own ? part : inKeyspace(keyspace, part);
  }

  #current(state: KeyState): Promise<Stored | null> {
    const read = (): Promise<Stored | null> => {
      state.read ??= this.#keysOf(state.keyspace)
        .get(state.key, this.#call())
        .then((entry) => this.#observe(state, entry));
      return state.read;
    };
    return state.writes.reduce((before, write) => () => write.after(before), read)();
  }

  #observe(state: KeyState, entry: Entry<Uint8Array> | null): Stored | null {
    const revision = entry?.revision ?? 0;
    state.revision ??= revision;
    if (state.revision !== revision) this.isInconsistent = true;
    if (entry === null) return null;
    const { value, contentType, expires } = entry;
    return { value, revision, contentType, expires: expires?.toISOString() };
  }

  #stateOf(keyspace: string, key: Key): KeyState {
    this.#checkOpen();
    const id = `${keyspace}/${textOf(key)}`;
    let state = this.#keys.get(id);
    if (state === undefined) {
      state = { keyspace, key, writes: [] };
      this.#keys.set(id, state);
    }
    return state;
  }

  #checkOpen(): void {
    if (!this.isOpen)
      throw badParameter("the transaction has ended: await its reads before the callback returns");
  }
}

/** A counter after an increment. @throws KvorumError `not_a_number` */
export async function incremented(key: Key, before: Stored | null, by: number): Promise<Stored> {
  let value = 0;
  try {
    if (before !== null) value = await counter.decode(before.value, before.contentType);
  } catch (cause) {
    const message = `key ${JSON.stringify(toJson(key))}: the value is not a decimal integer`;
    throw new KvorumError("not_a_number", message, { outcome: "not_applied", cause });
  }
  return { contentType: counter.contentType, ...before, value: toBytes(`${value + by}`), revision: 0 };
}

function boundsUpTo({ start, end }: Bounds, last: Uint8Array, reverse: boolean): Bounds {
  return reverse ? { start: last, end } : { start, end: boundsOf({ key: last }).end };
}

function holds({ start, end }: Bounds, key: Uint8Array): boolean {
  return compare(key, start) >= 0 && (end.length === 0 || compare(key, end) < 0);
}

function compare(a: Uint8Array, b: Uint8Array): number {
  const at = a.findIndex((byte, i) => byte !== b[i]);
  return at < 0 ? a.length - b.length : (a[at] ?? 0) - (b[at] ?? -1);
}
