import {
  type Extent,
  encode,
  extentOf,
  type GroupId,
  type HistoryLimits,
  type HistoryReport,
  historyLimitsFields,
  noBytes,
  rateWeightOf,
  readHistoryLimits,
  slotBytes,
  sweepShare,
} from "#proto";
import { invariant } from "#runtime";
import type { Engine, OverlayBatch } from "#storage";
import type { Budget } from "../store/budget.ts";
import type { NeededRows } from "../store/needed-rows.ts";
import { blocksRange, type KeyRange } from "../store/owned-rows.ts";
import type { RowSource } from "../store/ranges.ts";
import {
  loadPart,
  type RowsCopy,
  type RowWriter,
  stateFormat,
  stateParts,
  stateRow,
} from "../store/state-rows.ts";
import type { StoredRow } from "../store/user-rows.ts";
import { VersionLog } from "../store/version-log.ts";
import { unlogLatest } from "../store/version-purge.ts";
import type { VersionSource } from "../store/version-reader.ts";
import { budgetOf, countLogged, isInLog, prefetchSweep, sweepKeyed } from "../store/version-sweep.ts";
import { saveVersion } from "../store/versions.ts";
import type { SavedChange } from "../store/write-set.ts";
import {
  addToBucket,
  type Buckets,
  bytesUpTo,
  readBuckets,
  summaryOf,
  VersionSizes,
} from "./version-sizes.ts";

const never = Number.POSITIVE_INFINITY;
const noneMerged = { untilMicros: 0, bytes: 0 };

/**
 * One pass over the shard's keyed versions, which deletes the old ones and counts the others. It prunes the
 * log too, but reads the rest of that only to correct an overestimate.
 */
interface Sweep {
  /** The version row at which it continues; empty at first. */
  readonly from: Uint8Array;
  /** The histogram when it began. */
  readonly estimated: Buckets;
  /** The same buckets, with the bytes that it has kept. */
  readonly counted: number[];
}

/**
 * The replicated state of a shard's key history: its limits, the time from which it is complete, and what is
 * left to delete. Only versions up to `sinceMicros` are ever deleted (R77).
 */
export class VersionTable {
  /** Whether every change must be passed to `save`. A write tests nothing else. */
  isActive = false;
  /** Called after a batch or a load that may have changed `limits` or `trimDueMicros`. */
  onChange: () => void = () => {};
  readonly log: VersionLog = new VersionLog();
  /**
   * The keyed versions and all bytes that this replica has saved since it was opened. They pace the sweep,
   * and are not replicated.
   */
  readonly saved = { rows: 0, bytes: 0 };
  /** The same bytes with exponential decay, for placement's forecast. */
  readonly #recent = { untilMicros: 0, bytes: 0 };
  readonly #group: GroupId;
  /** Written with every batch that saves a version. Most shards never need it. */
  #openBucketRow: Uint8Array | undefined;
  #limits: HistoryLimits | undefined;
  #sinceMicros = 0;
  /** The lowest commit time of a version that the sweep does not have ahead of it; 0 requests a sweep. */
  #oldestMicros = never;
  /** During a sweep, only the versions that were saved since it began. */
  readonly #sizes = new VersionSizes();
  /** A split or a purge has removed versions that `#sizes` still counts. */
  #isOverestimated = false;
  /** The byte limit raised the start to this time. */
  #limitedMicros = 0;
  /** The budget of a disk raised the start to this time (R119). */
  #shortenedMicros = 0;
  /** The versions that precede the latest merge. They do not count towards the byte limit. */
  #merged = noneMerged;
  #sweep: Sweep | undefined;
  /** The rows that the next checkpoint writes. */
  #dirty: "none" | "open bucket" | "all" = "none";

  constructor(group: GroupId) {
    this.#group = group;
  }

  /** The limits of the key history; undefined if it was never switched on. */
  get limits(): HistoryLimits | undefined {
    return this.#limits;
  }

  /**
   * While `isActive`, every change with a later commit time has a version. Versions up to it may remain until
   * the sweep reaches them, and must not be read.
   */
  get sinceMicros(): number {
    return this.#sinceMicros;
  }

  /** The start of the window at the wall clock `nowMicros`. Infinite without history. */
  earliestMicros(nowMicros: number): number {
    return this.isActive ? Math.max(this.#sinceMicros, nowMicros - this.#keepMicros) : never;
  }

  /** Whether the window is shorter than the keyspace asks for, because of the byte limit or the budget. */
  isLimitedByBytes(nowMicros: number): boolean {
    return (
      this.isActive && Math.max(this.#limitedMicros, this.#shortenedMicros) > nowMicros - this.#keepMicros
    );
  }

  /**
   * Describes the window for placement. Its size is the lower of two independent measures (R119).
   * @param storedBytes - the store's estimate of the version rows
   */
  report(nowMicros: number, storedBytes: number): HistoryReport | undefined {
    if (!this.isActive) return undefined;
    const sinceMicros = this.#sinceMicros;
    const buckets = summaryOf(this.#allBuckets, sinceMicros, storedBytes);
    const recent = { ...this.#recent, bytes: Math.round(this.#recent.bytes) };
    if (!this.isLimitedByBytes(nowMicros)) return { sinceMicros, buckets, recent };
    const limitedBy = this.#shortenedMicros > this.#limitedMicros ? "budget" : "shard_limit";
    return { sinceMicros, buckets, recent, limitedBy };
  }

  get #allBuckets(): Buckets {
    return [...(this.#sweep?.estimated ?? []), ...this.#sizes.closed, ...this.#sizes.open];
  }

  /** Whether saving as much again as it has would shorten the window, or it is shortened already. */
  isNearLimit(nowMicros: number): boolean {
    return this.isLimitedByBytes(nowMicros) || this.isHalfFull;
  }

  /** Whether the versions take more than half of the byte limit. */
  get isHalfFull(): boolean {
    return 2 * this.#countedBytes > (this.#limits?.keepBytes ?? never);
  }

  /** The wall clock from which `trim` has work; infinite in a shard without versions. */
  get trimDueMicros(): number {
    if (this.#sweep !== undefined || this.#oldestMicros <= this.#shortenedMicros) return 0;
    if (this.#oldestMicros === never) return never;
    if (!this.isActive || this.#isOverLimit) return 0;
    return this.#oldestMicros + Math.ceil(this.#keepMicros * (1 + sweepShare));
  }

  get isSweeping(): boolean {
    return this.#sweep !== undefined;
  }

  get #keepMicros(): number {
    return (this.#limits?.keepMs ?? 0) * 1_000;
  }

  /** The bytes that count towards the byte limit. */
  get #countedBytes(): number {
    return this.#sizes.bytes - this.#merged.bytes;
  }

  get #isOverLimit(): boolean {
    return this.#countedBytes > (this.#limits?.keepBytes ?? never) && this.#sizes.canShrink;
  }

  /** False only if the shard has no version row. */
  get hasVersions(): boolean {
    return this.#sweep !== undefined || this.#oldestMicros !== never;
  }

  setLimits(limits: HistoryLimits, clockMicros: number): void {
    if (limits.serial < (this.#limits?.serial ?? 0)) return;
    if (!this.isActive || limits.keepMs === 0) this.#sinceMicros = clockMicros;
    if (!this.isActive || limits.keepMs * 1_000 < this.#keepMicros) this.#requestSweep();
    this.#limits = limits;
    this.#changed();
  }

  /** Gives up the times before `micros`. */
  raiseStart(micros: number): void {
    if (!this.isActive || micros <= this.#sinceMicros) return;
    this.#sinceMicros = micros;
    this.#changed();
  }

  /** Gives up the times before `micros` for the budget, which makes a sweep due (R119). */
  shorten(micros: number): void {
    if (!this.isActive || micros <= this.#sinceMicros) return;
    this.#shortenedMicros = micros;
    this.raiseStart(micros);
  }

  /** The extent of a commit that writes these encoded keys, and no others. */
  extentOf(keys: readonly Uint8Array[]): Extent {
    return extentOf(keys, this.#limits?.partition === "hash" ? slotBytes : 0);
  }

  /** Saves the row that a change is about to replace. */
  save(batch: OverlayBatch, change: SavedChange): void {
    const { shard, key, micros, version, mustBeKeyed } = change;
    const loggedBytes = mustBeKeyed ? 0 : this.log.append(batch, shard, change, this.#sinceMicros);
    if (loggedBytes > 0) return this.count(micros, loggedBytes);
    this.saved.rows += 1;
    this.count(micros, saveVersion(batch, shard.keyspace, key, micros, version));
  }

  /**
   * Precedes the deletion of rows without a version, which leaves nothing to name their versions (R142).
   * @returns the bytes that it has rewritten
   */
  beforePurgeDelete(batch: OverlayBatch, keyspace: number, stored: readonly StoredRow[]): number {
    const { oldestMicros, rewrittenBytes } = unlogLatest(batch, this.sourceOf(batch, keyspace), stored);
    if (oldestMicros === never) return 0;
    this.#oldestMicros = Math.min(this.#oldestMicros, oldestMicros);
    this.noteRemoval();
    this.#changed();
    return rewrittenBytes;
  }

  sourceOf(rows: RowSource, keyspace: number): VersionSource {
    return { rows, keyspace, log: this.log };
  }

  /** Counts bytes that were stored under a commit time. */
  count(micros: number, bytes: number): void {
    this.saved.bytes += bytes;
    this.#countRecent(micros, bytes);
    if (this.#sizes.add(micros, bytes) || micros < this.#oldestMicros) {
      this.#oldestMicros = Math.min(this.#oldestMicros, micros);
      this.#dirty = "all";
    } else if (this.#dirty === "none") this.#dirty = "open bucket";
  }

  #countRecent(micros: number, bytes: number): void {
    const recent = this.#recent;
    if (micros > recent.untilMicros) {
      recent.bytes *= rateWeightOf(micros - recent.untilMicros, this.#limits?.keepMs ?? 0);
      recent.untilMicros = micros;
    }
    recent.bytes += bytes;
  }

  /**
   * Continues the sweep by some slices (R13), or begins one if it is due.
   * @param wallMicros - the leader's wall clock, without recent steps (R113). The shard's own may be ahead.
   */
  trim(batch: OverlayBatch, shard: KeyRange, slices: number, wallMicros: number): void {
    if (wallMicros < this.trimDueMicros) return;
    const onlyBegins = this.#onlyBeginsSweep;
    const sweep = this.#sweep ?? this.#beginSweep(wallMicros);
    invariant(this.#shortenedMicros <= this.#sinceMicros, "a sweep deletes all that the budget has given up");
    this.#sweep = sweep;
    this.#changed();
    if (onlyBegins) return;
    const budget = budgetOf(slices);
    // The log comes first, so that no keyed version is deleted before the run that it names (R142).
    if (!this.log.prune(batch, this.#sinceMicros, budget) || budget.isSpent) return;
    if (isInLog(sweep.from)) this.#countLog(batch, shard, sweep, budget);
    else this.#sweepKeyed(batch, shard, sweep, budget);
  }

  /** A dry run cannot know the start that the byte limit will give, and so which blocks to read (R101). */
  get #onlyBeginsSweep(): boolean {
    return this.#sweep === undefined && this.#isOverLimit && !this.log.isEmpty;
  }

  prefetchTrim(rows: NeededRows, shard: KeyRange, slices: number, wallMicros: number): void {
    if (this.#onlyBeginsSweep) return;
    const sinceMicros = this.#sweep === undefined ? this.#startByAge(wallMicros) : this.#sinceMicros;
    const budget = budgetOf(slices);
    if (this.log.copy().prune(rows, sinceMicros, budget) && !budget.isSpent)
      prefetchSweep(rows, shard, { from: this.#sweep?.from ?? noBytes, budget });
  }

  #sweepKeyed(batch: OverlayBatch, shard: KeyRange, sweep: Sweep, budget: Budget): void {
    const next = sweepKeyed(batch, shard, { from: sweep.from, budget }, (micros, bytes) => {
      if (micros <= this.#sinceMicros) return false;
      this.#oldestMicros = Math.min(this.#oldestMicros, micros);
      addToBucket(sweep.counted, micros, bytes);
      return true;
    });
    if (next !== undefined) this.#sweep = { ...sweep, from: next };
    else if (this.log.isEmpty) this.#endSweep(sweep.counted);
    else if (this.#isOverestimated) this.#sweep = { ...sweep, from: blocksRange(shard).start };
    else this.#endSweep(sweep.estimated);
  }

  #countLog(batch: OverlayBatch, shard: KeyRange, sweep: Sweep, budget: Budget): void {
    const count = (micros: number, bytes: number): void => addToBucket(sweep.counted, micros, bytes);
    const next = countLogged(batch, shard, { from: sweep.from, budget }, count);
    this.#sweep = next && { ...sweep, from: next };
    if (next !== undefined) return;
    for (const section of this.log.sections)
      for (const { micros, bytes } of section.openRecords()) count(micros, bytes.length);
    this.#endSweep(sweep.counted);
  }

  /** @param kept - the sizes of the versions that preceded the sweep, and remain */
  #endSweep(kept: Buckets): void {
    this.#sweep = undefined;
    this.#oldestMicros = Math.min(this.#oldestMicros, this.log.oldestRevision);
    this.#sizes.include(kept);
    this.#isOverestimated = false;
    const { untilMicros, bytes } = this.#merged;
    const left = { untilMicros, bytes: Math.min(bytes, bytesUpTo(kept, untilMicros)) };
    this.#merged = untilMicros > this.#sinceMicros ? left : noneMerged;
  }

  #startByAge(wallMicros: number): number {
    return this.isActive ? this.earliestMicros(wallMicros) : this.#sinceMicros;
  }

  /** The start rises in the entry that begins the sweep, and so before any version is deleted (R77). */
  #beginSweep(wallMicros: number): Sweep {
    const byAgeMicros = this.#startByAge(wallMicros);
    this.#sinceMicros = this.#sizes.shrink(byAgeMicros, never);
    // An overestimate would drop too much. This sweep corrects it, and the next one applies the limit.
    if (this.#isOverLimit && !this.#isOverestimated) {
      const bytesMax = (this.#limits?.keepBytes ?? never) * (1 - sweepShare);
      this.#sinceMicros = this.#sizes.shrink(byAgeMicros, bytesMax);
      this.#limitedMicros = this.#sinceMicros;
    }
    this.#oldestMicros = never;
    const estimated = this.#sizes.take();
    return { from: noBytes, estimated, counted: estimated.map((value, at) => (at % 2 === 0 ? value : 0)) };
  }

  /** A sweep in progress starts again, because its counts or its position are outdated. */
  #requestSweep(): void {
    if (!this.hasVersions) return;
    this.#sizes.include(this.#sweep?.estimated ?? []);
    this.#sweep = undefined;
    this.#oldestMicros = 0;
  }

  /** Notes that versions were deleted without the sweep. */
  noteRemoval(): void {
    if (!this.hasVersions || this.#isOverestimated) return;
    this.#isOverestimated = true;
    this.#changed();
  }

  /** Divides the log at some boundaries, by one slice. The leader continues while `log.isDividing`. */
  divideLog(batch: OverlayBatch, shard: KeyRange, boundaries: readonly Uint8Array[]): void {
    if (this.log.isEmpty) return;
    this.log.divide(batch, shard, boundaries);
    this.#changed();
  }

  /** The children of a split take over version rows, and so the window. Each starts with all the sizes. */
  split(tx: RowWriter, parent: KeyRange): RowsCopy {
    this.log.split(tx, parent.end);
    if (this.#sweep !== undefined) this.#requestSweep();
    this.noteRemoval();
    if (this.#limits !== undefined) this.#changed();
    const state = this.#encodeState();
    const open = this.#encodeOpenBucket();
    return (group, tx) => {
      if (state === undefined) return;
      tx.put("meta", stateRow(group, stateParts.versions), state);
      tx.put("meta", stateRow(group, stateParts.openVersionBucket), open);
    };
  }

  /** The merged shard has the newer limits, and the times for which both have all versions. */
  absorb(source: VersionTable, clockMicros: number): void {
    const own = this.#limits;
    const other = source.#limits;
    if (own === undefined && other === undefined) return;
    this.log.absorb(source.log);
    const areBothActive = this.isActive && source.isActive;
    this.#sinceMicros = areBothActive ? Math.max(this.#sinceMicros, source.#sinceMicros) : clockMicros;
    if ((other?.serial ?? -1) > (own?.serial ?? -1)) this.#limits = other;
    this.#oldestMicros = source.#sweep === undefined ? Math.min(this.#oldestMicros, source.#oldestMicros) : 0;
    if (this.#sweep !== undefined || !areBothActive) this.#requestSweep();
    this.#sizes.include(source.#allBuckets);
    if (own?.isCompact || other?.isCompact)
      this.#merged = { untilMicros: clockMicros, bytes: this.#sizes.bytes };
    this.#shortenedMicros = Math.max(this.#shortenedMicros, source.#shortenedMicros);
    this.#isOverestimated ||= source.#isOverestimated;
    this.#limitedMicros = Math.max(this.#limitedMicros, source.#limitedMicros);
    this.#changed();
  }

  checkpoint(tx: RowWriter): void {
    this.log.checkpoint(tx);
    if (this.#dirty === "none") return;
    const state = this.#dirty === "all" ? this.#encodeState() : undefined;
    this.#dirty = "none";
    this.#openBucketRow ??= stateRow(this.#group, stateParts.openVersionBucket);
    tx.put("meta", this.#openBucketRow, this.#encodeOpenBucket());
    if (state !== undefined) tx.put("meta", stateRow(this.#group, stateParts.versions), state);
    if (state !== undefined || this.#isOverLimit) this.onChange();
  }

  /** @throws ProtocolError */
  load(engine: Engine, shard: KeyRange | undefined): void {
    const f = loadPart(engine, this.#group, stateParts.versions);
    this.#limits = f && readHistoryLimits(f);
    this.#sinceMicros = f?.integer() ?? 0;
    this.#oldestMicros = f?.optional((r) => r.integer()) ?? never;
    this.#limitedMicros = f?.integer() ?? 0;
    this.#isOverestimated = f?.boolean() ?? false;
    const open = f && loadPart(engine, this.#group, stateParts.openVersionBucket);
    this.#sizes.load(f === undefined ? [] : readBuckets(f), open ? [open.integer(), open.integer()] : []);
    this.#sweep = f?.optional((r) => ({
      from: r.bytes().slice(),
      estimated: readBuckets(r),
      counted: readBuckets(r),
    }));
    if (f?.optional((r) => r.boolean()) && this.#limits) this.#limits = { ...this.#limits, isCompact: true };
    this.#shortenedMicros = f?.optional((r) => r.integer()) ?? 0;
    this.#merged = f?.optional((r) => ({ untilMicros: r.integer(), bytes: r.integer() })) ?? noneMerged;
    this.log.load(engine, this.hasVersions ? shard : undefined);
    this.#changed();
    this.#dirty = "none";
    this.onChange();
  }

  #changed(): void {
    this.isActive = this.#keepMicros > 0;
    this.#dirty = "all";
  }

  #encodeState(): Uint8Array | undefined {
    if (this.#limits === undefined) return undefined;
    const sweep = this.#sweep && [this.#sweep.from, this.#sweep.estimated, this.#sweep.counted];
    const { untilMicros, bytes } = this.#merged;
    // Below cluster version 10 these are unset, and all builds must write the same row (R38).
    const later = [this.#limits.isCompact === true, this.#shortenedMicros, untilMicros, bytes];
    return encode([
      stateFormat,
      ...historyLimitsFields(this.#limits),
      this.#sinceMicros,
      this.#oldestMicros === never ? null : this.#oldestMicros,
      this.#limitedMicros,
      this.#isOverestimated,
      this.#sizes.closed,
      ...(later.some(Boolean) ? [...(sweep ?? [null]), ...later] : (sweep ?? [])),
    ]);
  }

  #encodeOpenBucket(): Uint8Array {
    return encode([stateFormat, ...this.#sizes.open]);
  }
}
