import { invariant, pushed } from "#runtime";
import { type Entry, entryBytes, type LogReader, type SnapshotMeta } from "./types.ts";

/** Maximum size of the stable, unapplied entries that are kept in memory. */
const TAIL_BYTES = 1 << 20;

const noEntries: readonly Entry[] = [];

/**
 * The core's view of the log: the host's stored entries followed by an in-memory tail. The tail holds the
 * unstable entries and the stable ones that are not yet applied, so the normal path (propose, send, commit,
 * apply) never reads storage. Its indexes are ordered `base <= unstableFrom <= inProgressTo <= last + 1`:
 * - [base, unstableFrom): stable but unapplied
 * - [unstableFrom, inProgressTo): being written
 * - [inProgressTo, last]: not yet returned in a Ready
 */
export class RaftLog {
  readonly #storage: LogReader;
  readonly #maxApplyingBytes: number;
  #base: number;
  #baseTerm: number;
  #tail: Entry[] = [];
  #tailBytes = 0;
  #unstableFrom: number;
  #inProgressTo: number;
  #snapshot: SnapshotMeta | undefined;
  #snapshotInProgress = false;
  #last: number;
  #committed: number;
  #applying: number;
  #applied: number;
  #applyingBytes = 0;
  #applyingPaused = false;
  /** The host cannot apply the next entry yet. */
  isApplyPostponed = false;

  constructor(storage: LogReader, maxApplyingBytes: number) {
    this.#storage = storage;
    this.#maxApplyingBytes = maxApplyingBytes;
    this.#last = storage.lastIndex();
    this.#base = this.#last + 1;
    this.#unstableFrom = this.#base;
    this.#inProgressTo = this.#base;
    const compacted = storage.firstIndex() - 1;
    this.#committed = compacted;
    this.#applying = compacted;
    this.#applied = compacted;
    this.#baseTerm = storage.term(this.#last) ?? 0;
  }

  get last(): number {
    return this.#last;
  }

  get committed(): number {
    return this.#committed;
  }

  get applied(): number {
    return this.#applied;
  }

  /** The last index that the host has reported as durable. */
  get stable(): number {
    return this.#unstableFrom - 1;
  }

  firstIndex(): number {
    return this.#snapshot ? this.#snapshot.index + 1 : this.#storage.firstIndex();
  }

  lastTerm(): number {
    return this.term(this.#last) ?? 0;
  }

  /** Term of `index`; undefined when compacted away or beyond the end. */
  term(index: number): number | undefined {
    if (index >= this.#base) return this.#tail[index - this.#base]?.term;
    if (index === this.#base - 1 && this.#baseTerm > 0) return this.#baseTerm;
    if (this.#snapshot?.index === index) return this.#snapshot.term;
    if (index + 1 < this.firstIndex()) return undefined;
    return this.#storage.term(index);
  }

  matches(index: number, term: number): boolean {
    return this.term(index) === term;
  }

  /** Section 5.4.1: whether the given log has a later last term, or the same term and is at least as long. */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    const own = this.lastTerm();
    return lastTerm > own || (lastTerm === own && lastIndex >= this.#last);
  }

  /**
   * Section 5.3, receiver: appends `entries` after (`previous`, `previousTerm`) and commits up to `commit`.
   * @returns the last index known to match the sender's log, or undefined if the logs do not match at
   *   `previous`
   */
  maybeAppend(
    previous: number,
    previousTerm: number,
    entries: readonly Entry[],
    commit: number,
  ): number | undefined {
    if (!this.matches(previous, previousTerm)) return undefined;
    const lastNew = previous + entries.length;
    const from = this.#firstNew(entries);
    if (from >= 0) this.append(from === 0 ? entries : entries.slice(from));
    this.commitTo(Math.min(commit, lastNew));
    return lastNew;
  }

  /** Position of the first entry that is missing from this log or conflicts with it; −1 if there is none. */
  #firstNew(entries: readonly Entry[]): number {
    for (let at = 0; at < entries.length; at++) {
      const entry = entries[at] as Entry;
      if (!this.matches(entry.index, entry.term)) return at;
    }
    return -1;
  }

  /** Replaces the log from the index of the first entry onward. */
  append(entries: readonly Entry[]): void {
    const first = entries[0];
    if (first === undefined) return;
    const from = first.index;
    invariant(from > this.#committed, "cannot replace a committed entry");
    invariant(from <= this.#last + 1, "append would leave a gap in the log");
    if (from <= this.#last) this.#truncate(from);
    for (const entry of entries) {
      this.#tail = pushed(this.#tail, entry);
      this.#tailBytes += entryBytes(entry);
    }
    this.#last += entries.length;
  }

  #truncate(from: number): void {
    if (from < this.#base) {
      this.#baseTerm = this.term(from - 1) ?? 0;
      this.#base = from;
      this.#tail = [];
      this.#tailBytes = 0;
    } else {
      for (let at = from - this.#base; at < this.#tail.length; at++) {
        this.#tailBytes -= entryBytes(this.#tail[at] as Entry);
      }
      this.#tail.length = from - this.#base;
    }
    this.#unstableFrom = Math.min(this.#unstableFrom, from);
    this.#inProgressTo = Math.min(this.#inProgressTo, from);
    this.#last = from - 1;
  }

  /**
   * Returns the highest index at which this log could match one that has `term` at `index`: the largest index
   * at or below `index` whose term is at most `term`. This skips a whole term per round trip instead of one
   * entry.
   */
  findConflictByTerm(index: number, term: number): { readonly index: number; readonly term: number } {
    for (let at = index; at > 0; at--) {
      const own = this.term(at);
      if (own === undefined) return { index: at, term: 0 };
      if (own <= term) return { index: at, term: own };
    }
    return { index: 0, term: 0 };
  }

  commitTo(index: number): void {
    if (index <= this.#committed) return;
    invariant(index <= this.#last, "commit index is past the end of the log; was the log lost or damaged?");
    this.#committed = index;
  }

  /** Section 5.4.2: a leader commits by counting replicas only for entries of its own term. */
  maybeCommit(index: number, term: number): boolean {
    if (index <= this.#committed || term === 0 || this.term(index) !== term) return false;
    this.commitTo(index);
    return true;
  }

  /** Entries from `low` onward, up to `maxBytes` but at least one; undefined if compacted. */
  entriesFrom(
    low: number,
    maxBytes: number,
    maxCount: number = Number.POSITIVE_INFINITY,
  ): readonly Entry[] | undefined {
    if (low > this.#last) return noEntries;
    return this.slice(low, Math.min(this.#last + 1, low + maxCount), maxBytes);
  }

  /** Entries in [low, high), up to `maxBytes` but at least one; undefined if compacted. */
  slice(low: number, high: number, maxBytes: number): readonly Entry[] | undefined {
    if (low >= this.#base) return this.#tailSlice(low, high, maxBytes);
    if (low < this.firstIndex()) return undefined;
    const cut = Math.min(high, this.#base);
    const stored = this.#storage.entries(low, cut, maxBytes);
    if (stored === undefined || cut === high || stored.length < cut - low) return stored;
    let bytes = 0;
    for (const entry of stored) bytes += entryBytes(entry);
    if (bytes >= maxBytes) return stored;
    const more = this.#tailSlice(cut, high, maxBytes - bytes);
    const lone = more.length === 1 ? more[0] : undefined;
    if (lone !== undefined && bytes + entryBytes(lone) > maxBytes) return stored;
    return stored.concat(more);
  }

  #tailSlice(low: number, high: number, maxBytes: number): Entry[] {
    const start = low - this.#base;
    const end = high - this.#base;
    if (this.#tailBytes <= maxBytes) return this.#tail.slice(start, end);
    let bytes = 0;
    let at = start;
    for (; at < end; at++) {
      bytes += entryBytes(this.#tail[at] as Entry);
      if (bytes > maxBytes && at > start) break;
    }
    return this.#tail.slice(start, at);
  }

  hasUnwritten(): boolean {
    return this.#inProgressTo <= this.#last;
  }

  /** Entries not yet returned in a Ready for writing. */
  unwritten(): readonly Entry[] {
    return this.hasUnwritten() ? this.#tail.slice(this.#inProgressTo - this.#base) : noEntries;
  }

  /** Whether there are entries whose write has not been acknowledged. */
  hasUnstable(): boolean {
    return this.#unstableFrom <= this.#last;
  }

  /** The accepted snapshot, if it has not yet been returned in a Ready. */
  unwrittenSnapshot(): SnapshotMeta | undefined {
    return this.#snapshotInProgress ? undefined : this.#snapshot;
  }

  /** Whether an accepted snapshot has yet to be installed. */
  hasSnapshot(): boolean {
    return this.#snapshot !== undefined;
  }

  /** Marks all unwritten entries and the snapshot as being written. */
  acceptWrite(): void {
    this.#inProgressTo = this.#last + 1;
    if (this.#snapshot) this.#snapshotInProgress = true;
  }

  /**
   * Marks the entries up to `index` as durable, provided that the entry at `index` still has `term`. The
   * caller guarantees that no in-flight write can overwrite them.
   */
  stableTo(index: number, term: number): void {
    if (index < this.#unstableFrom || this.term(index) !== term) return;
    this.#unstableFrom = index + 1;
    this.#inProgressTo = Math.max(this.#inProgressTo, this.#unstableFrom);
    this.#trim();
  }

  snapshotInstalled(index: number): void {
    if (this.#snapshot?.index !== index) return;
    this.#snapshot = undefined;
    this.#snapshotInProgress = false;
  }

  /** Resets the log to start after `snapshot`. */
  restore(snapshot: SnapshotMeta): void {
    this.#committed = snapshot.index;
    this.#snapshot = snapshot;
    this.#snapshotInProgress = false;
    this.#tail = [];
    this.#tailBytes = 0;
    this.#base = snapshot.index + 1;
    this.#baseTerm = snapshot.term;
    this.#unstableFrom = this.#base;
    this.#inProgressTo = this.#base;
    this.#last = snapshot.index;
  }

  /** The snapshot that a lagging follower would get. */
  snapshot(): SnapshotMeta | undefined {
    return this.#snapshot ?? this.#storage.snapshot();
  }

  #maxAppliable(withUnstable: boolean): number {
    return withUnstable ? this.#committed : Math.min(this.#committed, this.#unstableFrom - 1);
  }

  hasCommitted(withUnstable: boolean): boolean {
    if (this.#applyingPaused || this.isApplyPostponed || this.#snapshot !== undefined) return false;
    return this.#applying < this.#maxAppliable(withUnstable);
  }

  /** Committed entries not yet returned for applying, within the limit on outstanding bytes. */
  nextCommitted(withUnstable: boolean): readonly Entry[] {
    if (!this.hasCommitted(withUnstable)) return noEntries;
    const budget = this.#maxApplyingBytes - this.#applyingBytes;
    const entries = this.slice(this.#applying + 1, this.#maxAppliable(withUnstable) + 1, budget);
    invariant(entries !== undefined, "a committed entry was compacted before it was applied");
    return entries;
  }

  /** Marks the entries up to `index`, which total `bytes`, as being applied. */
  acceptApplying(index: number, bytes: number, withUnstable: boolean): void {
    this.#applying = index;
    this.#applyingBytes += bytes;
    // If the limit cut the run short, the next entry would exceed it, so wait for the outstanding entries.
    this.#applyingPaused =
      this.#applyingBytes >= this.#maxApplyingBytes || index < this.#maxAppliable(withUnstable);
  }

  /** Takes back the entries after `index`, to return them for applying again. */
  rewindApplying(index: number): void {
    invariant(index >= this.#applied && index < this.#applying, "only outstanding entries are taken back");
    this.#applying = index;
  }

  inMemory(index: number): Entry | undefined {
    return this.#tail[index - this.#base];
  }

  /** Marks the entries up to `index` as applied. `bytes` is their size since the previous call. */
  appliedTo(index: number, bytes: number): void {
    invariant(index <= this.#committed && index >= this.#applied, "applied index regressed or passed commit");
    this.#applied = index;
    this.#applying = Math.max(this.#applying, index);
    this.#applyingBytes = Math.max(0, this.#applyingBytes - bytes);
    this.#applyingPaused = this.#applyingBytes >= this.#maxApplyingBytes;
    this.#trim();
  }

  /** Evicts stable entries from the tail if they are applied or exceed `TAIL_BYTES`. */
  #trim(): void {
    const stable = this.#unstableFrom - this.#base;
    const applied = this.#applied + 1 - this.#base;
    let count = Math.min(stable, Math.max(0, applied));
    let bytes = 0;
    for (let at = 0; at < count; at++) bytes += entryBytes(this.#tail[at] as Entry);
    while (count < stable && this.#tailBytes - bytes > TAIL_BYTES) {
      bytes += entryBytes(this.#tail[count] as Entry);
      count++;
    }
    if (count <= 0) return;
    this.#baseTerm = (this.#tail[count - 1] as Entry).term;
    this.#base += count;
    this.#tailBytes -= bytes;
    if (count === this.#tail.length) this.#tail = [];
    else this.#tail.splice(0, count);
  }
}
