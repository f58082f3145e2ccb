import {
  type Attribution,
  dataKey,
  decodeValueRow,
  type Extent,
  encodeValueRow,
  equalBytes,
  extents,
  type GroupId,
  type HistoryLimits,
  type LeaseId,
  latin1Of,
  markKeepMs,
  type Provenance,
  type StoredValue,
  valueRowOf,
} from "#proto";
import { invariant } from "#runtime";
import type { OverlayBatch } from "#storage";
import type { LoggedCommit } from "./change-log.ts";
import { hasVersionBetween } from "./latest-change.ts";
import type { KeyChange } from "./log-blocks.ts";
import type { KeyRange } from "./owned-rows.ts";
import { hasBodyOf, withoutKeptBody } from "./renewals.ts";
import { expiryRow, expiryValue, hasEntryBetween, indexedExpiryMs, markOf } from "./ttl-index.ts";
import { type StoredRow, storedExpiryMs } from "./user-rows.ts";
import { amendVersion, restoreBody, type VersionKind, versionRow } from "./versions.ts";

/** The source of a write set's changes. Only a transaction over several shards has more than attribution. */
export interface Origin extends Attribution {
  readonly txnId?: string;
  readonly extent?: Extent;
  /** Default: the shard's clock when the write set is created, which is its first revision (R75). */
  readonly commitMicros?: number | undefined;
}

/** What the changes of one `WriteSet.commit` have in common. */
interface Commit extends Provenance {
  /** The commit time. No revision that the commit draws is lower. */
  readonly micros: number;
}

/** Receives TTL events while entries are applied (R26). */
export interface TtlObserver {
  /** A key's TTL now ends at `expiresMs`, wall clock in ms since 1970. */
  ttlSet(group: GroupId, key: Uint8Array, expiresMs: number): void;
  /** A key was deleted or has expired. If it is a lease's row, the lease has ended (R62). */
  keyRemoved?(group: GroupId, key: Uint8Array, by: "delete" | "expire"): void;
  /** A key was written or deleted. `lease` is the one that it names afterwards. */
  keyWritten?(group: GroupId, keyspace: number, key: Uint8Array, lease: LeaseId | undefined): void;
  /** A key's lease has ended, and is about to remove it. */
  keyEvicted?(keyspace: number, key: Uint8Array): void;
  /** A merge has added keys, which may have TTLs. */
  keysMerged(group: GroupId): void;
  /** The watermark may hide rows that are still to be deleted. */
  watermarkRaised(group: GroupId): void;
}

/** A change that key history must save. */
export interface SavedChange extends KeyChange {
  readonly shard: KeyRange;
  /** An entry of cluster version 10 may amend its versions, and an earlier build may apply it. */
  readonly mustBeKeyed: boolean;
}

/** The parts of a shard's state that a write set uses. */
export interface WriteTarget {
  readonly group: GroupId;
  readonly clockMicros: number;
  readonly resolvedMicros: number;
  readonly currentDescriptor: KeyRange;
  /** Whether the entry that is being applied may add to the version log. */
  readonly separatesWrites: boolean;
  /** Advances the clock to `entryMicros`, and by at least 1 µs. */
  nextTimestamp(entryMicros: number): void;
  /** The change log. `row` is the key of the row in `data`. */
  readonly changeLog: {
    isTimedAt(clockMicros: number): boolean;
    put(row: Uint8Array, value: Uint8Array, commit?: LoggedCommit): void;
    touch(row: Uint8Array, value: Uint8Array, revision: number, commit: LoggedCommit): void;
    recordRemoval(kind: "delete" | "expire", row: Uint8Array, revision: number, commit?: LoggedCommit): void;
  };
  /** The hold and the open snapshots, which must learn of every change before it is written (R54, R55). */
  readonly cuts: {
    readonly isActive: boolean;
    endHold(): void;
    beforeChange(batch: OverlayBatch, keyspace: number, key: Uint8Array): void;
  };
  /** Key history, which must save every row before it is replaced. */
  readonly versions: {
    readonly isActive: boolean;
    readonly sinceMicros: number;
    readonly limits: Pick<HistoryLimits, "isCompact"> | undefined;
    count(micros: number, bytes: number): void;
    extentOf(keys: readonly Uint8Array[]): Extent;
    save(batch: OverlayBatch, change: SavedChange): void;
    beforePurgeDelete(batch: OverlayBatch, keyspace: number, stored: readonly StoredRow[]): number;
  };
  /** The entry's budget of stored values (R115). */
  readonly budget: { charge(bytes: number): void };
  readonly ttls: TtlObserver | undefined;
}

type StagedChange = { readonly key: Uint8Array; readonly revision: number } & (
  | { readonly kind: "put"; readonly stored: StoredValue }
  | { readonly kind: "encodedPut"; readonly value: Uint8Array }
  /** `isStored`: the row is known to exist. Otherwise the key may have been created in this write set. */
  | {
      readonly kind: "delete";
      readonly isStored: boolean;
      readonly isUnmarked?: boolean;
      readonly row?: Uint8Array;
    }
  | { readonly kind: "expire" }
  /** Saves a version and changes nothing else. */
  | { readonly kind: "absentDelete" }
);

/**
 * The only writer of user rows. It stages changes, which its own reads see, and `commit` writes them to the
 * rows, the TTL index and the change log together. A transaction aborts by not committing.
 */
export class WriteSet {
  readonly #shard: WriteTarget;
  readonly #keyspace: number;
  readonly #batch: OverlayBatch;
  /** The first staged key is kept apart, so that a single-key write allocates no map. */
  #first: StagedChange | undefined;
  #others: Map<string, StagedChange> | undefined;
  /** A staged value with a lower revision is an existing value whose TTL has changed. */
  #firstNewRevision: number;
  #hasIssuedRevision = false;
  readonly #origin: Origin;
  /** All commits of a write set share it. */
  readonly #commitMicros: number;
  /** The changes of the last commit that saved versions, and the keys of the commits before it. */
  #lastSaved: readonly StagedChange[] | undefined;
  #savedKeys: Set<string> | undefined;

  constructor(shard: WriteTarget, keyspace: number, batch: OverlayBatch, origin: Origin) {
    this.#origin = origin;
    this.#commitMicros = origin.commitMicros ?? shard.clockMicros;
    this.#shard = shard;
    this.#keyspace = keyspace;
    this.#batch = batch;
    this.#firstNewRevision = shard.clockMicros;
  }

  get(key: Uint8Array): StoredValue | undefined {
    const change = this.#staged(key);
    if (change === undefined) {
      const row = this.#batch.get("data", dataKey(this.#keyspace, key));
      return row === undefined ? undefined : decodeValueRow(row);
    }
    invariant(change.kind !== "encodedPut", "a compact put is the only op of its command");
    return change.kind === "put" ? change.stored : undefined;
  }

  /** Returns the command's own timestamp first and a new one on each later call, so no revision repeats. */
  nextRevision(): number {
    if (this.#hasIssuedRevision) this.#shard.nextTimestamp(0);
    this.#hasIssuedRevision = true;
    return this.#shard.clockMicros;
  }

  put(key: Uint8Array, stored: StoredValue): void {
    invariant(stored.expiresMs === undefined || stored.lease === undefined, "a leased key has no TTL (R61)");
    this.#stage({ kind: "put", key, revision: stored.revision, stored });
  }

  /** Puts a value without a TTL. `body` is its content type and value, encoded as in a compact put. */
  putEncoded(key: Uint8Array, revision: number, body: Uint8Array): void {
    this.#stage({ kind: "encodedPut", key, revision, value: valueRowOf(revision, body) });
  }

  /** Deletes a key that `get` has returned. */
  delete(key: Uint8Array, revision: number): void {
    this.#stage({ kind: "delete", key, revision, isStored: this.#staged(key) === undefined });
  }

  /**
   * Deletes keys that the caller has found stored, and commits each on its own. One seek in the TTL index
   * usually replaces a lookup of every key's mark.
   * @param stored - ascending
   */
  deleteStored(stored: readonly StoredRow[]): void {
    const first = stored[0]?.key;
    const last = stored.at(-1)?.key;
    if (first === undefined || last === undefined) return;
    const isUnmarked = !hasEntryBetween(this.#batch, this.#keyspace, first, last);
    if (this.#origin.isPurge === true && this.#shard.versions.isActive) this.#beforePurgeDelete(stored);
    for (const { key, row } of stored) {
      this.#stage({ kind: "delete", key, revision: this.nextRevision(), isStored: true, isUnmarked, row });
      this.commit();
    }
  }

  /** Deletes a key that `get` has not found. Only key history can show that. */
  deleteAbsent(key: Uint8Array, revision: number): void {
    if (this.#shard.versions.isActive && this.#staged(key) === undefined && this.#hasEarlierVersion(key))
      this.#stage({ kind: "absentDelete", key, revision });
  }

  /** Deletes a stored key whose TTL has ended, and its entry in the TTL index. */
  expire(key: Uint8Array, revision: number): void {
    this.#stage({ kind: "expire", key, revision });
  }

  /** Notes that the key's lease has ended and is about to remove it. Changes no row. */
  noteEviction(key: Uint8Array): void {
    this.#shard.ttls?.keyEvicted?.(this.#keyspace, key);
  }

  /** The time in the key's TTL index entry, in ms since 1970. Ignores staged changes. */
  indexedExpiryMs(key: Uint8Array): number | undefined {
    return indexedExpiryMs(this.#batch, this.#keyspace, key);
  }

  /** Deletes a TTL index entry that no stored value relies on. Takes effect at once. */
  dropIndexEntry(key: Uint8Array): void {
    this.#batch.delete("meta", expiryRow(this.#keyspace, key));
  }

  /** The revision at which the key was marked, unless it has been deleted or its TTL changed since. */
  markOf(key: Uint8Array): number | undefined {
    return markOf(this.#batch, this.#keyspace, key);
  }

  /**
   * Marks a key at `revision`. An existing mark keeps its revision and is prolonged. Takes effect at once,
   * because readers cannot see a mark.
   */
  mark(key: Uint8Array, revision: number, nowMs: number): void {
    const expiresMs = storedExpiryMs(this.#batch, this.#keyspace, key);
    // The entry of a key with a TTL must keep that time, or the key would never expire (R26).
    const untilMs = Number.isFinite(expiresMs) ? expiresMs : nowMs + markKeepMs;
    this.#index(key, untilMs, this.markOf(key) ?? revision);
  }

  /** Writes the staged changes in revision order. The write set may then be used for further changes. */
  commit(): void {
    const first = this.#first;
    if (first !== undefined) {
      const saved = this.#shard.versions.isActive ? this.#savedCommit(first) : undefined;
      const logged = this.#shard.changeLog.isTimedAt(this.#shard.clockMicros)
        ? this.#loggedCommit()
        : undefined;
      if (this.#others === undefined) this.#write(first, logged, saved);
      else
        for (const change of [first, ...this.#others.values()].sort((a, b) => a.revision - b.revision))
          this.#write(change, logged, saved);
      if (logged !== undefined) this.#logTouches([first, ...(this.#others?.values() ?? [])], logged);
    }
    this.#first = undefined;
    this.#others = undefined;
    this.#firstNewRevision = this.#shard.clockMicros + (this.#hasIssuedRevision ? 1 : 0);
  }

  /**
   * The id of a transaction within one shard is the shard's, and the distance of its first revision from the
   * commit time. The commits of one command therefore sort in the order in which they were applied (R79).
   */
  #loggedCommit(): LoggedCommit {
    const timeMicros = this.#commitMicros;
    const { group, resolvedMicros } = this.#shard;
    const id =
      this.#origin.txnId ?? `${group}-${String(this.#firstNewRevision - timeMicros).padStart(6, "0")}`;
    return { timeMicros, id, resolvedMicros: Math.min(resolvedMicros, timeMicros - 1) };
  }

  /** A touch keeps its revision, so it draws a position, and no two changes of the log share one. */
  #logTouches(changes: readonly StagedChange[], commit: LoggedCommit): void {
    for (const change of changes) {
      if (change.kind !== "put" || change.revision >= this.#firstNewRevision) continue;
      const row = dataKey(this.#keyspace, change.key);
      this.#shard.changeLog.touch(row, encodeValueRow(change.stored), this.nextRevision(), commit);
    }
  }

  #savedCommit(first: StagedChange): Commit {
    const changes = this.#others === undefined ? [first] : [first, ...this.#others.values()];
    const { by, action, extent = this.#extentOf(changes) } = this.#origin;
    if (this.#lastSaved !== undefined && !this.#shard.separatesWrites) {
      this.#savedKeys ??= new Set();
      for (const { key } of this.#lastSaved) this.#savedKeys.add(latin1Of(key));
    }
    this.#lastSaved = changes;
    return { micros: this.#commitMicros, by, action, extent };
  }

  /** @param row - the key of the row in `data` that the change is about to replace */
  #saveVersion(change: StagedChange, row: Uint8Array, { micros, by, action, extent }: Commit): void {
    const { key, revision } = change;
    if (this.#isVoid(change) && !this.#hasEarlierVersion(key)) return;
    const kind = this.#kindOf(change);
    if (this.#savedKeys?.has(latin1Of(key)) === true && this.#amendVersion(change, row, micros)) return;
    const { versions, currentDescriptor: shard, separatesWrites } = this.#shard;
    const scanned = change.kind === "delete" ? change.row : undefined;
    const whole = { kind, extent, revision, by, action, previous: scanned ?? this.#batch.get("data", row) };
    const renewed = this.#renewedValue(change);
    const version = renewed === undefined ? whole : withoutKeptBody(whole, renewed);
    versions.save(this.#batch, { shard, key, micros, version, mustBeKeyed: !separatesWrites });
  }

  /** `deleteStored` has reported its rows together, so that each block of the log is written once. */
  #beforePurgedChange(change: StagedChange, dataRow: Uint8Array): void {
    if (change.kind === "delete" && change.row !== undefined) return;
    const row = this.#batch.get("data", dataRow);
    if (row !== undefined) this.#beforePurgeDelete([{ key: change.key, row }]);
  }

  #beforePurgeDelete(stored: readonly StoredRow[]): void {
    const { versions, budget } = this.#shard;
    budget.charge(versions.beforePurgeDelete(this.#batch, this.#keyspace, stored));
  }

  /** The value of a change that may only renew its key: a touch, or a put with a TTL or a lease. */
  #renewedValue(change: StagedChange): StoredValue | undefined {
    if (change.kind !== "put" || this.#shard.versions.limits?.isCompact !== true) return undefined;
    const { stored } = change;
    const hasEnd = stored.expiresMs !== undefined || stored.lease !== undefined;
    return hasEnd || this.#kindOf(change) === "touch" ? stored : undefined;
  }

  /**
   * The first version under a commit time has the row that earlier times need, so a later change amends it.
   * Only a log entry from before cluster version 11 has such a change.
   * @returns false if the key has no such version
   */
  #amendVersion(change: StagedChange, row: Uint8Array, micros: number): boolean {
    const { key, revision } = change;
    const kind = this.#kindOf(change);
    const saved = versionRow(this.#keyspace, key, micros);
    const live = this.#batch.get("data", row);
    if (live !== undefined && !(change.kind === "put" && hasBodyOf(live, change.stored))) {
      const addedBytes = restoreBody(this.#batch, saved, live);
      if (addedBytes > 0) this.#shard.versions.count(micros, addedBytes);
    }
    return amendVersion(this.#batch, saved, { kind, revision }, () => this.#hasEarlierVersion(key));
  }

  /**
   * If so, a delete gets a version even though it leaves an absent key absent. Otherwise an undo of the
   * earlier change would bring back a key whose later delete was acknowledged (R78).
   */
  #hasEarlierVersion(key: Uint8Array): boolean {
    const { sinceMicros } = this.#shard.versions;
    return hasVersionBetween(this.#batch, this.#keyspace, key, sinceMicros, this.#commitMicros);
  }

  #extentOf(changes: readonly StagedChange[]): Extent {
    return changes.length === 1
      ? extents.oneKey
      : this.#shard.versions.extentOf(changes.map(({ key }) => key));
  }

  #kindOf({ kind, revision }: StagedChange): VersionKind {
    if (kind === "delete" || kind === "expire") return kind;
    if (kind === "absentDelete") return "delete";
    return revision >= this.#firstNewRevision ? "put" : "touch";
  }

  /** A key that was created and deleted in one transaction has not changed. */
  #isVoid(change: StagedChange): boolean {
    if (change.kind !== "delete" || change.isStored) return false;
    return this.#batch.get("data", dataKey(this.#keyspace, change.key)) === undefined;
  }

  #staged(key: Uint8Array): StagedChange | undefined {
    if (this.#first === undefined) return undefined;
    return equalBytes(this.#first.key, key) ? this.#first : this.#others?.get(latin1Of(key));
  }

  #stage(change: StagedChange): void {
    if (this.#first === undefined || equalBytes(this.#first.key, change.key)) this.#first = change;
    else {
      this.#others ??= new Map();
      this.#others.set(latin1Of(change.key), change);
    }
  }

  #write(change: StagedChange, logged: LoggedCommit | undefined, saved: Commit | undefined): void {
    const { key, revision } = change;
    const row = dataKey(this.#keyspace, key);
    // Without a saved row, earlier times find the key absent, as they will after its purge (R120).
    const isPurged = this.#origin.isPurge === true && change.kind !== "put" && change.kind !== "encodedPut";
    if (saved !== undefined && isPurged) this.#beforePurgedChange(change, row);
    else if (saved !== undefined) this.#saveVersion(change, row, saved);
    if (change.kind === "absentDelete") return;
    const { cuts } = this.#shard;
    if (isPurged) cuts.endHold();
    else if (cuts.isActive) cuts.beforeChange(this.#batch, this.#keyspace, key);
    const lease = change.kind === "put" ? change.stored.lease : undefined;
    this.#shard.ttls?.keyWritten?.(this.#shard.group, this.#keyspace, key, lease);
    if (change.kind === "delete" || change.kind === "expire") {
      if (change.kind === "expire") this.dropIndexEntry(key);
      else if (change.isUnmarked !== true) this.#clearMark(key);
      if (this.#isVoid(change)) return;
      this.#batch.delete("data", row);
      this.#shard.changeLog.recordRemoval(change.kind, row, revision, logged);
      this.#shard.ttls?.keyRemoved?.(this.#shard.group, key, change.kind);
      return;
    }
    const value = change.kind === "put" ? encodeValueRow(change.stored) : change.value;
    const expiresMs = change.kind === "put" ? change.stored.expiresMs : undefined;
    this.#batch.put("data", row, value);
    // A new value without a TTL is written blind: an old index entry stays until its time (R26).
    if (revision >= this.#firstNewRevision) this.#shard.changeLog.put(row, value, logged);
    else if (expiresMs === undefined) this.#clearMark(key);
    if (expiresMs !== undefined) this.#index(key, expiresMs);
  }

  #index(key: Uint8Array, expiresMs: number, mark?: number): void {
    this.#batch.put("meta", expiryRow(this.#keyspace, key), expiryValue(expiresMs, mark));
    this.#shard.ttls?.ttlSet(this.#shard.group, key, expiresMs);
  }

  /** Only for a key that is left without a TTL, because the index entry is deleted with the mark. */
  #clearMark(key: Uint8Array): void {
    if (this.markOf(key) !== undefined) this.dropIndexEntry(key);
  }
}
