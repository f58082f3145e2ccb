import {
  type Attempt,
  type Frozen,
  type GroupId,
  inRange,
  type KeepHistory,
  type ShardDescriptor,
} from "#proto";
import { invariant } from "#runtime";
import type { Engine, OverlayBatch } from "#storage";
import { ChangeLog } from "../change-log/change-log.ts";
import { ClientSessionTable } from "../dedup/clients/clients.ts";
import { IdempotencyRecords } from "../dedup/idempotency/records.ts";
import type { Effect } from "../dedup/sessions/effect.ts";
import { RouterSessionTable } from "../dedup/sessions/sessions.ts";
import type { EntryTime } from "../dedup/time-watermark.ts";
import {
  loadClock,
  loadDescriptor,
  loadFrozen,
  loadTakenOver,
  loadWatermark,
  putClock,
  putDescriptor,
  putFrozen,
  putTakenOver,
  putWatermark,
  type RowWriter,
  stateParts,
  stateRow,
} from "../store/state-rows.ts";
import type { TtlObserver } from "../store/write-set.ts";
import { TransactionState } from "../transactions/transaction-state.ts";
import { VersionTable } from "../versions/version-table.ts";
import { CutTable } from "./cut-table.ts";
import { EntryBudget } from "./entry-budget.ts";

/** How many ids of merged shards are kept. A snapshot may overwrite a leftover replica of one of them. */
const mergedIdsMax = 1_024;
/** How often old deduplication records are pruned: about a minute of the shard's clock, in µs. */
const pruneEveryMicros = 2 ** 26;

/** Finds the local shard that holds a key, so that a rejection can name it. */
export type Locate = (keyspace: number, key: Uint8Array) => ShardDescriptor | undefined;

/**
 * A shard's replicated state, apart from user rows. Only log entries change it, identically on every replica
 * (R38). The clock and the router sessions change with almost every entry and are written by `checkpoint`;
 * the rest is written at once.
 */
export class ShardState {
  readonly group: GroupId;
  readonly routerSessions: RouterSessionTable;
  readonly clients: ClientSessionTable;
  readonly idempotency: IdempotencyRecords;
  readonly ttls: TtlObserver | undefined;
  readonly changeLog: ChangeLog;
  readonly transactions: TransactionState;
  readonly cuts: CutTable;
  readonly versions: VersionTable;
  /** Of the entry that is being applied, or else of the last one. It is never stored. */
  readonly budget: EntryBudget = new EntryBudget();
  /** Of the entry that is being applied: an increment keeps a JSON content type. */
  keepsJson = false;
  /**
   * Of the entry that is being applied: independent writes of one key have separate commit times, and
   * versions may go to the version log.
   */
  separatesWrites = false;
  readonly #engine: Engine;
  readonly #locate: Locate;
  readonly #clockRow: Uint8Array;
  #descriptor: ShardDescriptor | undefined;
  #frozen: Frozen | undefined;
  #takenOver: readonly GroupId[] = [];
  /** The children of the last split. Rejections name them, because they are not open until the turn ends. */
  #children: readonly ShardDescriptor[] = [];
  #watermarkMs = 0;
  #clockMicros = 0;
  /**
   * Whether the clock equals a revision in the record of a router session. On load the clock is the maximum
   * of those revisions and the clock row, so the row is written only when the clock has moved without such a
   * record.
   */
  #isClockRecorded = true;
  #unrecordedMicros = 0;
  #writtenMicros = 0;

  constructor(
    group: GroupId,
    engine: Engine,
    locate: Locate = () => undefined,
    ttls: TtlObserver | undefined = undefined,
  ) {
    this.group = group;
    this.ttls = ttls;
    this.routerSessions = new RouterSessionTable(group);
    this.clients = new ClientSessionTable(group);
    this.changeLog = new ChangeLog(group, engine);
    this.cuts = new CutTable(group);
    this.versions = new VersionTable(group);
    this.idempotency = new IdempotencyRecords(group);
    this.transactions = new TransactionState(group);
    this.#engine = engine;
    this.#locate = locate;
    this.#clockRow = stateRow(group, stateParts.clock);
  }

  /** Undefined until the replica is initialised, by its initial rows or a snapshot. */
  get descriptor(): ShardDescriptor | undefined {
    return this.#descriptor;
  }

  /** The descriptor of a replica that is known to be initialised. */
  get currentDescriptor(): ShardDescriptor {
    invariant(this.#descriptor !== undefined, "a shard is initialised before it applies an entry");
    return this.#descriptor;
  }

  /** The last timestamp issued, in µs. Revisions and deadlines are readings of this clock. */
  get clockMicros(): number {
    return this.#clockMicros;
  }

  /** No change that is still to come has a commit time up to this (R79). */
  get resolvedMicros(): number {
    let micros = this.#clockMicros;
    for (const { sinceMicros, footprint } of this.transactions.locks.holders)
      if (sinceMicros < micros && [...footprint.keys.values()].includes(true)) micros = sinceMicros;
    return micros;
  }

  /** Set while the shard is frozen as the source of a merge. */
  get frozen(): Frozen | undefined {
    return this.#frozen;
  }

  /** Keys whose TTL ends at or before this are absent (R26). In ms since 1970; 0 if no row is hidden. */
  get watermarkMs(): number {
    return this.#watermarkMs;
  }

  raiseWatermark(ms: number, tx: RowWriter): void {
    if (ms <= this.#watermarkMs) return;
    this.#watermarkMs = ms;
    this.cuts.endHold();
    putWatermark(tx, this.group, ms);
    this.ttls?.watermarkRaised(this.group);
  }

  /** Only after every hidden row is deleted: a remaining one would reappear. */
  clearWatermark(tx: RowWriter): void {
    this.#watermarkMs = 0;
    putWatermark(tx, this.group, 0);
  }

  /** The shards that were merged into this one. */
  takenOver(): readonly GroupId[] {
    return this.#takenOver;
  }

  holds(keyspace: number, key: Uint8Array): boolean {
    const shard = this.currentDescriptor;
    return keyspace === shard.keyspace && inRange(key, shard.start, shard.end);
  }

  /** Undefined if this shard serves the key at `version`; otherwise the descriptors that the caller needs. */
  mismatch(version: number, keyspace: number, key: Uint8Array): readonly ShardDescriptor[] | undefined {
    const shard = this.currentDescriptor;
    if (!this.holds(keyspace, key)) return [shard, ...this.#holderOf(keyspace, key)];
    // A frozen shard cannot know whether the merge has happened, so the caller must retry.
    if (this.#frozen !== undefined) return [shard];
    return version === shard.epoch.version ? undefined : [shard];
  }

  /**
   * Names the key's holder, so that a router corrects its cache in one step. An open replica has the newest
   * data.
   */
  #holderOf(keyspace: number, key: Uint8Array): readonly ShardDescriptor[] {
    const holder =
      this.#locate(keyspace, key) ??
      this.#children.find((c) => c.keyspace === keyspace && inRange(key, c.start, c.end));
    return holder === undefined || holder.id === this.group ? [] : [holder];
  }

  /**
   * Advances the clock strictly, to at least the entry's timestamp (R25). Every command does so, even a
   * rejected one. A frozen shard's clock stops, because the merge target continues from it.
   */
  nextTimestamp(entryMicros: number): void {
    if (this.#frozen === undefined) this.#advanceClock(Math.max(entryMicros, this.#clockMicros + 1));
  }

  /** The home's choice of a commit time: above every vote, and above all earlier changes here (R75). */
  chooseCommitTime(votedMicros: number): number {
    this.#replaceTimestamp(votedMicros + 1);
    return this.#clockMicros;
  }

  /**
   * Precedes the finish of every part, also of one that only reads. Otherwise a later write of one of its
   * keys could get an earlier commit time (R75).
   */
  reachCommitTime(commitMicros: number): void {
    this.#replaceTimestamp(commitMicros);
  }

  /**
   * A router below cluster version 6 has committed a transaction over several shards. Its parts have
   * unrelated times, so no earlier time shows it whole.
   */
  noteUntimedCommit(tx: RowWriter): void {
    this.changeLog.raiseTimedStart(this.#clockMicros, tx);
    this.versions.raiseStart(this.#clockMicros);
  }

  /** Records the result of an evaluated write, for retries (R22). */
  record(attempt: Attempt, keyHash: number, effect: Effect): void {
    this.routerSessions.record(attempt, keyHash, effect);
    this.#isClockRecorded = effect.revision === this.#clockMicros;
  }

  setDescriptor(descriptor: ShardDescriptor, tx: RowWriter): void {
    putDescriptor(tx, descriptor);
    this.#descriptor = descriptor;
  }

  /**
   * Shrinks this shard to `parent`. The rows of the other keys stay in place and now belong to `children`
   * (R23).
   * @returns a function that writes a child's initial history state
   */
  split(
    parent: ShardDescriptor,
    children: readonly ShardDescriptor[],
    tx: RowWriter,
  ): (child: ShardDescriptor, tx: RowWriter) => void {
    this.setDescriptor(parent, tx);
    this.#children = children;
    return this.changeLog.split(parent, this.#clockMicros, tx);
  }

  /** Starts or extends the change log for watchers. Has no effect on a frozen shard. */
  keepHistory(retention: KeepHistory, tx: RowWriter): void {
    if (this.#frozen === undefined)
      this.changeLog.keep(retention, this.currentDescriptor, this.#clockMicros, tx);
  }

  /** Freezes the shard, or thaws it if `frozen` is undefined. */
  setFrozen(frozen: Frozen | undefined, tx: RowWriter): void {
    putFrozen(tx, this.group, frozen);
    this.#frozen = frozen;
    this.cuts.endHold();
    this.changeLog.wakeWatchers();
  }

  /** Becomes `merged` and takes over the state of `source`, whose user rows are in place (R23, R25). */
  absorb(source: ShardState, merged: ShardDescriptor, tx: OverlayBatch): void {
    this.setDescriptor(merged, tx);
    this.routerSessions.absorb(source.routerSessions);
    this.cuts.absorb(source.cuts);
    this.clients.absorb(source.clients);
    this.idempotency.absorb(source.idempotency);
    this.transactions.absorb(source.transactions, tx);
    this.#advanceClock(Math.max(this.#clockMicros, source.#clockMicros));
    this.versions.absorb(source.versions, this.#clockMicros);
    this.#takenOver = [...this.#takenOver, ...source.#takenOver, source.group].slice(-mergedIdsMax);
    putTakenOver(tx, this.group, this.#takenOver);
    this.raiseWatermark(source.#watermarkMs, tx);
    this.ttls?.keysMerged(this.group);
    const ranges = { source: source.currentDescriptor, merged };
    this.changeLog.merge(source.changeLog, source.#clockMicros, ranges, this.#clockMicros, tx);
  }

  checkpoint(tx: OverlayBatch): void {
    this.#noteUnrecorded();
    if (this.#unrecordedMicros !== this.#writtenMicros) {
      putClock(tx, this.#clockRow, this.#unrecordedMicros);
      this.#writtenMicros = this.#unrecordedMicros;
    }
    if (this.#descriptor !== undefined) this.routerSessions.checkpoint(tx, this.#descriptor);
    this.changeLog.checkpoint(this.#clockMicros, tx);
    this.clients.checkpoint(tx);
    this.idempotency.checkpoint(tx);
    this.cuts.checkpoint(tx);
    this.versions.checkpoint(tx);
  }

  /**
   * Reloads the state from the engine.
   * @throws ProtocolError
   */
  load(): void {
    const { group } = this;
    const engine = this.#engine;
    this.#descriptor = loadDescriptor(engine, group);
    this.#frozen = loadFrozen(engine, group);
    this.#takenOver = loadTakenOver(engine, group);
    this.#watermarkMs = loadWatermark(engine, group);
    this.#children = [];
    this.#writtenMicros = loadClock(engine, group);
    this.#unrecordedMicros = this.#writtenMicros;
    this.#clockMicros = Math.max(this.#writtenMicros, this.routerSessions.load(engine, this.#descriptor));
    this.#isClockRecorded = true;
    this.changeLog.load(this.#clockMicros);
    this.clients.load(engine);
    this.idempotency.load(engine);
    this.transactions.load(engine);
    this.cuts.load(engine);
    this.versions.load(engine, this.#descriptor);
  }

  /**
   * Advances the clock again within one command. No checkpoint can see the command's first timestamp, so that
   * needs no clock row, which would cost each transaction a row on every replica.
   */
  #replaceTimestamp(floorMicros: number): void {
    if (this.#frozen !== undefined) return;
    this.#isClockRecorded = true;
    this.nextTimestamp(floorMicros);
  }

  /** Precedes the commands of each entry. A frozen shard's state must not change. */
  protected beginEntry(time: EntryTime | undefined): void {
    const isFrozen = this.#frozen !== undefined;
    this.clients.beginEntry(time, isFrozen);
    this.idempotency.beginEntry(time, isFrozen);
  }

  /** Whether old records are pruned when the clock advances to this time. */
  protected agesAt(micros: number): boolean {
    return Math.floor(micros / pruneEveryMicros) > Math.floor(this.#clockMicros / pruneEveryMicros);
  }

  #advanceClock(micros: number): void {
    this.#noteUnrecorded();
    if (this.agesAt(micros)) {
      this.routerSessions.prune(micros);
      this.clients.prune(micros / 1_000);
      this.idempotency.age(micros);
    }
    this.#clockMicros = micros;
    this.#isClockRecorded = false;
  }

  #noteUnrecorded(): void {
    if (!this.#isClockRecorded) this.#unrecordedMicros = this.#clockMicros;
  }
}
