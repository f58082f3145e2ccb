import type { GroupId } from "#proto";
import {
  type ConfState,
  type Entry,
  entryBytes,
  type HardState,
  type LogReader,
  type SnapshotMeta,
} from "#raft/core";
import { invariant, pushed } from "#runtime";
import type { Batch, Engine, Range } from "#storage";
import { LogOffsets } from "./log-offsets.ts";
import {
  type Applied,
  appliedRow,
  appliedValue,
  entryRow,
  entryValue,
  hardStateRow,
  hardStateValue,
  indexOfEntryRow,
  readApplied,
  readEntry,
  readHardState,
  readTruncated,
  type Truncated,
  truncatedRow,
  truncatedValue,
} from "./rows.ts";

const noConf: ConfState = { voters: [], outgoing: [], learners: [], learnersNext: [], autoLeave: false };
const nothing: Truncated = { index: 0, term: 0 };

/** Size of the entry cache that serves lagging followers. Older entries are read from the engine. */
const cacheBytesMax = 512 * 1024;
/** Up to this size, the cache keeps the entries that await their apply, which would read them back. */
const unappliedCacheBytesMax = 8 * 1024 * 1024;

/**
 * One group's log and hard state, stored in the `raft` family. Changes go into the caller's batch, so the
 * engine holds them only after that batch is written.
 */
export class LogStore implements LogReader {
  readonly #engine: Engine;
  readonly #group: GroupId;
  #truncated: Truncated;
  #last: number;
  #lastTerm: number;
  #hardState: HardState;
  /** The lowest possible configuration change above the stored commit index; 0 if there is none. */
  #openConf = 0;
  #lastConf = 0;
  #applied: Applied;
  readonly #appliedRow: Uint8Array;
  /** Consecutive entries that end at #last; may be empty. */
  #cache: Entry[] = [];
  #cacheBytes = 0;
  /** The sizes of the log rows: estimated on first use, then updated incrementally. */
  #offsets: LogOffsets | undefined;
  #retainedIndex = Number.POSITIVE_INFINITY;
  /** The inclusive range of rows at or below #truncated that a snapshot made obsolete but may remain. */
  #obsolete: { from: number; readonly to: number } | undefined;

  constructor(engine: Engine, group: GroupId) {
    this.#engine = engine;
    this.#group = group;
    this.#appliedRow = appliedRow(group);
    const applied = engine.get("meta", this.#appliedRow);
    const truncated = engine.get("raft", truncatedRow(group));
    const hardState = engine.get("raft", hardStateRow(group));
    this.#applied = applied === undefined ? { ...nothing, conf: noConf } : readApplied(applied);
    this.#truncated = truncated === undefined ? nothing : readTruncated(truncated);
    const stored = hardState === undefined ? { term: 0, vote: 0, commit: 0 } : readHardState(hardState);
    // Only committed entries are applied, so the applied index is a lower bound on the commit index. The
    // stored hard state may be older.
    this.#hardState = { ...stored, commit: Math.max(stored.commit, this.#applied.index) };
    const last = this.#findLast();
    this.#last = last?.index ?? this.#truncated.index;
    this.#lastTerm = last?.term ?? this.#truncated.term;
    // Assume that the uncommitted tail holds a configuration change: one extra write is cheaper than reading
    // it.
    if (this.#last > this.#hardState.commit) this.#openConf = this.#hardState.commit + 1;
    this.#lastConf = this.#openConf === 0 ? 0 : this.#last;
    this.#obsolete = this.#findObsolete();
    invariant(this.#applied.index <= this.#last, `group ${group}: applied index is past the end of the log`);
    invariant(
      this.#applied.index >= this.#truncated.index,
      `group ${group}: log is compacted past the applied index`,
    );
  }

  #rows(low: number, high: number): Range {
    return { family: "raft", start: entryRow(this.#group, low), end: entryRow(this.#group, high) };
  }

  #findLast(): Entry | undefined {
    const tail = this.#rows(this.#truncated.index + 1, Number.MAX_SAFE_INTEGER);
    const { rows } = this.#engine.scan(tail, { limit: 1, reverse: true });
    const [key, value] = rows;
    return key === undefined || value === undefined ? undefined : readEntry(indexOfEntryRow(key), value);
  }

  #findObsolete(): { from: number; readonly to: number } | undefined {
    const before = this.#rows(0, this.#truncated.index + 1);
    const [first] = this.#engine.scan(before, { limit: 1 }).rows;
    const [last] = this.#engine.scan(before, { limit: 1, reverse: true }).rows;
    if (first === undefined || last === undefined) return undefined;
    return { from: indexOfEntryRow(first), to: indexOfEntryRow(last) };
  }

  initialState(): { hardState: HardState; conf: ConfState } {
    return { hardState: this.#hardState, conf: this.#applied.conf };
  }

  get applied(): Applied {
    return this.#applied;
  }

  /** Updates the applied state in memory. Call `putApplied` on the batch of the state machine's rows. */
  setApplied(applied: Applied): void {
    this.#applied = applied;
  }

  putApplied(batch: Pick<Batch, "put">): void {
    batch.put("meta", this.#appliedRow, appliedValue(this.#applied));
  }

  /** Approximate size of the log rows, in bytes. */
  get bytes(): number {
    return this.#measured().bytes;
  }

  /** The approximate byte offset at which an entry ends. Only the difference of two offsets has a meaning. */
  offsetOf(index: number): number {
    return this.#measured().offsetOf(index);
  }

  /** Estimates the size lazily, because a node opens thousands of groups and most stay quiesced. */
  #measured(): LogOffsets {
    if (this.#offsets !== undefined) return this.#offsets;
    const { bytes } = this.#engine.approximateSize(this.#rows(0, Number.MAX_SAFE_INTEGER));
    this.#offsets = new LogOffsets(this.#truncated.index, this.#last, bytes);
    return this.#offsets;
  }

  /** A lagging replica needs the entries after this index (R9). Infinity if there is none. */
  get retainedIndex(): number {
    return this.#retainedIndex;
  }

  retainAfter(index: number): void {
    this.#retainedIndex = index;
  }

  /** Like `bytes`, but 0 for a log that has not been measured yet. */
  get knownBytes(): number {
    return this.#offsets?.bytes ?? 0;
  }

  firstIndex(): number {
    return this.#truncated.index + 1;
  }

  lastIndex(): number {
    return this.#last;
  }

  term(index: number): number | undefined {
    if (index === this.#last) return this.#lastTerm;
    if (index === this.#truncated.index) return this.#truncated.term;
    if (index < this.#truncated.index || index > this.#last) return undefined;
    // Terms never decrease along a log.
    if (this.#truncated.term === this.#lastTerm) return this.#lastTerm;
    if (index === this.#applied.index) return this.#applied.term;
    const cached = this.#cache[index - this.#cacheFirst()];
    if (cached !== undefined) return cached.term;
    const value = this.#engine.get("raft", entryRow(this.#group, index));
    invariant(value !== undefined, `group ${this.#group}: entry ${index} is missing`);
    return readEntry(index, value).term;
  }

  entries(low: number, high: number, maxBytes: number): readonly Entry[] | undefined {
    if (low <= this.#truncated.index) return undefined;
    const first = this.#cacheFirst();
    const source =
      low >= first ? this.#cache.slice(low - first, high - first) : this.#read(low, high, maxBytes);
    return withinBytes(source, maxBytes);
  }

  #read(low: number, high: number, maxBytes: number): Entry[] {
    const { rows } = this.#engine.scan(this.#rows(low, high), { limit: high - low, maxBytes: maxBytes + 1 });
    const entries: Entry[] = [];
    for (let i = 0; i + 1 < rows.length; i += 2) {
      const index = indexOfEntryRow(rows[i] ?? new Uint8Array(0));
      invariant(index === low + i / 2, `group ${this.#group}: entry ${low + i / 2} is missing`);
      entries.push(readEntry(index, rows[i + 1] ?? new Uint8Array(0)));
    }
    return entries;
  }

  /** Describes the currently applied state. The host opens the snapshot's cursor in the same turn (R4). */
  snapshot(): SnapshotMeta | undefined {
    const { index, term, conf } = this.#applied;
    return index === 0 ? undefined : { index, term, conf };
  }

  #cacheFirst(): number {
    return this.#last + 1 - this.#cache.length;
  }

  setHardState(batch: Batch, state: HardState): void {
    const { term, vote } = this.#hardState;
    this.#hardState = state;
    // Skip the write if only the commit index changed. It may regress after a restart, but never below the
    // applied index, which is stored with the state (R38). A commit index that passes a configuration change
    // must be written (R10).
    const passesConf = this.#openConf !== 0 && state.commit >= this.#openConf;
    if (state.term === term && state.vote === vote && !passesConf) return;
    if (passesConf) this.#openConf = state.commit < this.#lastConf ? state.commit + 1 : 0;
    batch.put("raft", hardStateRow(this.#group), hardStateValue(state));
  }

  /** Replaces the log from the first entry's index on. The same batch deletes the truncated suffix (R3). */
  append(batch: Batch, entries: readonly Entry[]): void {
    const first = entries[0];
    const last = entries[entries.length - 1];
    if (first === undefined || last === undefined) return;
    invariant(first.index > this.#truncated.index, `group ${this.#group}: append into the compacted log`);
    invariant(first.index <= this.#last + 1, `group ${this.#group}: append leaves a gap`);
    for (let index = last.index + 1; index <= this.#last; index++) {
      batch.delete("raft", entryRow(this.#group, index));
    }
    for (const entry of entries) {
      if (entry.kind === "conf") {
        if (this.#openConf === 0) this.#openConf = entry.index;
        this.#lastConf = entry.index;
      }
      const value = entryValue(entry);
      this.#offsets?.append(entry.index, value.length + 17);
      batch.put("raft", entryRow(this.#group, entry.index), value);
    }
    this.#extendCache(first.index, entries);
    this.#last = last.index;
    this.#lastTerm = last.term;
    if (this.#cacheBytes > cacheBytesMax) this.#trimCache();
  }

  #extendCache(firstIndex: number, entries: readonly Entry[]): void {
    const keep = firstIndex - this.#cacheFirst();
    if (keep < 0) this.dropCache();
    else while (this.#cache.length > keep) this.#cacheBytes -= cachedBytes(this.#cache.pop());
    for (const entry of entries) {
      this.#cache = pushed(this.#cache, entry);
      this.#cacheBytes += cachedBytes(entry);
    }
  }

  /** Drops the older half at once, which amortises the cost of shifting the array. */
  #trimCache(): void {
    const middle = this.#cacheFirst() + (this.#cache.length >> 1);
    const keepsUnapplied = this.#cacheBytes <= unappliedCacheBytesMax;
    this.#keepCacheFrom(keepsUnapplied ? Math.min(middle, this.#applied.index + 1) : middle);
  }

  #keepCacheFrom(index: number): void {
    const drop = index - this.#cacheFirst();
    if (drop <= 0) return;
    this.#cache = this.#cache.slice(drop);
    this.#cacheBytes = this.#cache.reduce((sum, entry) => sum + cachedBytes(entry), 0);
  }

  /**
   * Evicts cached entries up to `index`, which are no longer needed, before the GC promotes them to the old
   * generation.
   */
  release(index: number): void {
    const drop = index + 1 - this.#cacheFirst();
    // Evict at least half at a time, as in #trimCache.
    if (2 * drop >= this.#cache.length) this.#keepCacheFrom(index + 1);
  }

  dropCache(): void {
    this.#cache = [];
    this.#cacheBytes = 0;
  }

  /**
   * Compacts up to `index`, deleting at most `rowsMax` rows (R13).
   * @returns the new truncated index
   */
  compact(batch: Batch, index: number, rowsMax: number): number {
    const to = Math.min(index, this.#truncated.index + rowsMax);
    invariant(to <= this.#applied.index, `group ${this.#group}: cannot compact past the applied index`);
    if (to <= this.#truncated.index) return this.#truncated.index;
    const term = this.term(to);
    invariant(term !== undefined, `group ${this.#group}: cannot compact past the end of the log`);
    const from = this.#truncated.index;
    for (let at = from + 1; at <= to; at++) batch.delete("raft", entryRow(this.#group, at));
    this.#measured().compact(to);
    this.#truncated = { index: to, term };
    batch.put("raft", truncatedRow(this.#group), truncatedValue(this.#truncated));
    this.#keepCacheFrom(to + 1);
    return to;
  }

  /** Whether obsolete rows remain for `sweep` to delete. */
  get needsSweep(): boolean {
    return this.#obsolete !== undefined;
  }

  /** Deletes up to `rowsMax` rows that a snapshot made obsolete. */
  sweep(batch: Batch, rowsMax: number): void {
    const obsolete = this.#obsolete;
    if (obsolete === undefined) return;
    const end = Math.min(obsolete.from + rowsMax, obsolete.to + 1);
    for (; obsolete.from < end; obsolete.from++) batch.delete("raft", entryRow(this.#group, obsolete.from));
    if (obsolete.from > obsolete.to) this.#obsolete = undefined;
  }

  /**
   * Replaces the whole log with a snapshot, whose rows are installed after the install marker is durable
   * (R4). Entries after the snapshot's index are deleted in this batch, or they would appear to continue it
   * (R3). Earlier entries are unreachable, and are deleted later in slices (R13).
   */
  reset(batch: Batch, meta: SnapshotMeta): void {
    for (let at = meta.index + 1; at <= this.#last; at++) batch.delete("raft", entryRow(this.#group, at));
    const from = this.#obsolete?.from ?? this.#truncated.index + 1;
    const to = Math.min(this.#last, meta.index);
    this.#obsolete = from <= to ? { from, to } : undefined;
    this.#truncated = { index: meta.index, term: meta.term };
    batch.put("raft", truncatedRow(this.#group), truncatedValue(this.#truncated));
    this.#last = meta.index;
    this.#lastTerm = meta.term;
    this.#applied = { index: meta.index, term: meta.term, conf: meta.conf };
    this.#offsets = new LogOffsets(meta.index, meta.index, 0);
    this.dropCache();
  }
}

/** The first entries that fit `maxBytes`, and at least one. */
export function withinBytes(entries: readonly Entry[], maxBytes: number): readonly Entry[] {
  let bytes = 0;
  for (const [i, entry] of entries.entries()) {
    bytes += entryBytes(entry);
    if (i > 0 && bytes > maxBytes) return entries.slice(0, i);
  }
  return entries;
}

/** Approximate memory use of a cached entry. */
function cachedBytes(entry: Entry | undefined): number {
  return entry === undefined ? 0 : entry.data.length + 64;
}

/** Writes the fixed initial state of a replica created by placement or by a split (R5). */
export function writeInitialState(
  batch: Batch,
  group: GroupId,
  first: { readonly index: number; readonly term: number; readonly conf: ConfState },
): void {
  batch.put("raft", hardStateRow(group), hardStateValue({ term: first.term, vote: 0, commit: first.index }));
  writeTruncated(batch, group, first);
}

/** Makes the empty log of a replica start after `first` (R5). */
export function writeTruncated(batch: Pick<Batch, "put">, group: GroupId, first: Truncated): void {
  batch.put("raft", truncatedRow(group), truncatedValue(first));
}
