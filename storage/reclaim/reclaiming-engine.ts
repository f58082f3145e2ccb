import { metaTags, noBytes } from "#proto";
import type { Cancel, Clock, Logger } from "#runtime";
import {
  type Batch,
  byFamily,
  type Done,
  type Engine,
  type Erased,
  type Family,
  families,
  type Maintenance,
  type PackedPage,
  type Range,
  type RangeCursor,
  type Rows,
  type ScanOptions,
  type WriteOptions,
} from "../contract/engine.ts";
import { EngineWrapper } from "../contract/engine-wrapper.ts";
import { stopped } from "../contract/write-callbacks.ts";
import type { ReclaimLimits } from "../limits/reclaim.ts";
import { pressureOf } from "../limits/write-pressure.ts";
import { changesOf } from "../rows/op-batch.ts";
import { rangeOf, spanOf, spanOfPage } from "../rows/spans.ts";
import { Gaps } from "./gaps.ts";
import { decodeGarbage, encodeGarbage, type Garbage, GarbageMap, sumOf } from "./garbage-map.ts";
import { chooseSpan, firstSlice, hasBlobGarbage, isDraining, liveBytes } from "./plan.ts";

/** A tombstone counts as this much garbage. That exceeds its size, because it also slows scans. */
const tombstoneBytes = 128;
/** One in this many deletes records the tombstones of all of them. */
const tombstonesOneIn = 32;

interface ReclaimOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: ReclaimLimits;
}

interface FamilyState {
  readonly family: Family;
  readonly rowKey: Uint8Array;
  readonly map: GarbageMap;
  readonly gaps: Gaps;
  /** Taken from the map by the compaction in flight. It stays in the stored row until that completes. */
  taken: readonly Garbage[];
  deletes: number;
  unsavedBytes: number;
  isStored: boolean;
  /** When garbage was last added. */
  addedMs: number;
  /** The latest time for the next examination; undefined while nothing has changed since the last. */
  dueMs: number | undefined;
  /** The family's live bytes when `dueMs` was set. */
  liveBytesBefore: number;
  /** The blob garbage that the last compaction of the whole family left. */
  blobGarbageLeft: number;
}

/**
 * Keeps deleted rows from holding space and from slowing scans (ADR 36). RocksDB compacts only in response to
 * writes, so it would keep them indefinitely. Every deletion passes through this engine, which estimates the
 * garbage by key range from the size sample, without reading, and stores the estimate for restarts. It
 * compacts the ranges whose rows were deleted or replaced by much smaller ones. Until then, scans skip them.
 */
export class ReclaimingEngine extends EngineWrapper {
  override readonly maintenance: Maintenance = {
    ...this.inner.maintenance,
    reclamation: () => {
      const spans = Object.values(this.#states).flatMap(({ map, taken }) => [...map.spans, ...taken]);
      return { garbageBytes: sumOf(spans), compactions: this.#compactions };
    },
    compact: (range, done) => this.#enqueue(() => this.#run(range, false, done)),
  };
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #limits: ReclaimLimits;
  readonly #states: Readonly<Record<Family, FamilyState>>;
  /** The numbers of the open cursors, oldest first. */
  readonly #cursors: Set<number> = new Set();
  #cursorsOpened = 0;
  /** Compactions run one at a time. The first is in flight. */
  readonly #queue: (() => void)[] = [];
  #compactions = 0;
  #timer: Cancel | undefined;
  /** After a compaction, the next automatic one waits for as long as it took. */
  #restUntilMs = 0;
  #lacksSpace = false;
  #stopped = false;

  constructor(engine: Engine, { clock, logger, limits }: ReclaimOptions) {
    super(engine);
    this.#clock = clock;
    this.#logger = logger;
    this.#limits = limits;
    this.#states = byFamily((family) => this.#load(family));
    for (const state of Object.values(this.#states)) {
      // The stored bytes include the deleted rows, so this is an upper estimate.
      for (const span of state.map.spans) state.gaps.seed(span, span.bytes / tombstoneBytes);
      if (state.isStored) this.#examineLater(state);
    }
  }

  override scan(range: Range, options: ScanOptions): Rows {
    return this.#states[range.family].gaps.scan(this.inner, range, options);
  }

  override write(batch: Batch, options: WriteOptions, done: Done): void {
    const { families: of, keys, values, size } = changesOf(batch);
    for (let i = 0; i < size; i++) this.#account(of[i] as Family, keys[i] as Uint8Array, values[i]);
    // A restart forgets at most this much, because the estimate is written together with the deletes.
    for (const family of families) {
      const state = this.#states[family];
      if (state.unsavedBytes >= this.#limits.garbageBytesMin) this.#addRow(batch, state);
    }
    this.#writeToBase(batch, options, done);
  }

  override cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    const cursor = this.inner.cursor(ranges, opened);
    const number = this.#cursorsOpened++;
    this.#cursors.add(number);
    return {
      next: (limit, maxBytes, done) => cursor.next(limit, maxBytes, done),
      close: () => {
        cursor.close();
        if (!this.#cursors.delete(number)) return;
        for (const state of Object.values(this.#states))
          if (state.map.spans.some(({ cursors }) => cursors > number)) this.#examineLater(state);
      },
    };
  }

  override close(): Promise<void> {
    this.#stop();
    return this.inner.close();
  }

  protected override ingested(page: PackedPage): void {
    this.#states[page.family].gaps.filled(spanOfPage(page));
  }

  protected override erased({ keys, rest, sampledBytes }: Erased, range: Range): void {
    if (keys.size === 0) return;
    const state = this.#states[keys.family];
    for (let row = 0; row < keys.size; row++) state.gaps.deleted(keys.key(row));
    const bytes = sampledBytes + keys.size * tombstoneBytes;
    // The span includes the first key of the rest, so that the map joins the spans of consecutive erases.
    this.#addGarbage(state, range.start, rest?.start ?? keys.key(keys.size - 1), bytes);
    if (state.unsavedBytes >= this.#limits.garbageBytesMin) this.#save(state);
  }

  #writeToBase(batch: Batch, options: WriteOptions, done: Done): void {
    this.#updateGaps(batch);
    this.inner.write(batch, options, done);
  }

  /** Every batch passes here, so a known gap never hides a row. */
  #updateGaps(batch: Batch): void {
    const { families: of, keys, values, size } = changesOf(batch);
    for (let i = 0; i < size; i++) {
      const { gaps } = this.#states[of[i] as Family];
      if (values[i] === undefined) gaps.deleted(keys[i] as Uint8Array);
      else gaps.written(keys[i] as Uint8Array);
    }
  }

  #load(family: Family): FamilyState {
    const rowKey = Uint8Array.of(metaTags.storageGarbage, families.indexOf(family));
    const map = new GarbageMap((span) => this.maintenance.sampledBytes(rangeOf(family, span)));
    const row = this.inner.get("meta", rowKey);
    for (const garbage of row === undefined ? [] : decodeGarbage(row)) map.add(garbage);
    const counts = {
      deletes: 0,
      unsavedBytes: 0,
      blobGarbageLeft: 0,
      liveBytesBefore: 0,
      addedMs: this.#clock.nowMs(),
    };
    const isStored = row !== undefined;
    return { family, rowKey, map, gaps: new Gaps(), taken: [], isStored, dueMs: undefined, ...counts };
  }

  /** Other overwrites are left to RocksDB, whose own compactions keep pace with the bytes written. */
  #account(family: Family, key: Uint8Array, value: Uint8Array | undefined): void {
    const old = this.maintenance.sampledRow(family, key);
    if (value !== undefined && (old === undefined || old.bytes <= 2 * (key.length + value.length))) return;
    const state = this.#states[family];
    let bytes = old === undefined ? 0 : old.bytes * old.oneIn;
    if (value === undefined && ++state.deletes % tombstonesOneIn === 0)
      bytes += tombstonesOneIn * tombstoneBytes;
    if (bytes > 0) this.#addGarbage(state, key, key, bytes);
  }

  #addGarbage(state: FamilyState, first: Uint8Array, last: Uint8Array, bytes: number): void {
    state.map.addRows(first, last, bytes, this.#cursorsOpened);
    state.unsavedBytes += bytes;
    state.addedMs = this.#clock.nowMs();
    this.#examineLater(state);
  }

  #addRow(batch: Batch, state: FamilyState): void {
    const spans = [...state.map.spans, ...state.taken];
    const isWorthStoring = sumOf(spans) >= this.#limits.garbageBytesMin;
    if (isWorthStoring) batch.put("meta", state.rowKey, encodeGarbage(spans));
    else if (state.isStored) batch.delete("meta", state.rowKey);
    state.isStored = isWorthStoring;
    state.unsavedBytes = 0;
  }

  #save(state: FamilyState): void {
    if (pressureOf(this.inner).bytesPerS === 0) {
      // A stalled base gets the row with its next write (R102).
      state.unsavedBytes = this.#limits.garbageBytesMin;
      return;
    }
    const batch = this.inner.batch();
    this.#addRow(batch, state);
    if (batch.size > 0) this.#writeToBase(batch, { sync: false }, (error) => error && this.#stop());
  }

  #examineLater(state: FamilyState): void {
    if (state.dueMs === undefined) {
      state.dueMs = this.#clock.nowMs() + this.#limits.intervalMs;
      state.liveBytesBefore = liveBytes(this.inner, [state.family]);
    }
    if (this.#stopped) return;
    this.#timer ??= this.#clock.after(this.#limits.pauseMs / 3, () => {
      this.#timer = undefined;
      this.#tick();
    });
  }

  #tick(): void {
    const nowMs = this.#clock.nowMs();
    for (const state of Object.values(this.#states)) {
      if (state.dueMs === undefined) continue;
      const isDue = nowMs >= Math.min(state.dueMs, state.addedMs + this.#limits.pauseMs);
      const isFree = !this.#stopped && this.#queue.length === 0 && nowMs >= this.#restUntilMs;
      if (isDue && isFree) this.#examine(state);
      else this.#examineLater(state);
    }
  }

  #examine(state: FamilyState): void {
    const { family, map } = state;
    state.dueMs = undefined;
    const isPaused = this.#clock.nowMs() >= state.addedMs + this.#limits.pauseMs;
    if (!isPaused && isDraining(this.inner, family, state.liveBytesBefore, this.#limits))
      return this.#examineLater(state);
    const oldestCursor = this.#oldestCursor;
    const unpinned = map.spans.filter(({ cursors }) => cursors <= oldestCursor);
    const span = chooseSpan(this.inner, family, unpinned, this.#limits);
    const isForBlobs =
      span === undefined &&
      hasBlobGarbage(this.inner, family, this.#limits) &&
      this.maintenance.blobBytes(family).garbage > 2 * state.blobGarbageLeft;
    if (span === undefined && !isForBlobs) return;
    const range = span === undefined ? { family, start: noBytes } : rangeOf(family, span);
    const startMs = this.#clock.nowMs();
    this.#enqueue(() =>
      this.#run(range, true, (error) => {
        if (error !== undefined) return;
        const nowMs = this.#clock.nowMs();
        this.#restUntilMs = nowMs + (this.#lacksSpace ? this.#limits.pauseMs : nowMs - startMs);
        if (isForBlobs && !this.#lacksSpace)
          state.blobGarbageLeft = this.maintenance.blobBytes(family).garbage;
      }),
    );
  }

  get #oldestCursor(): number {
    return this.#cursors.values().next().value ?? this.#cursorsOpened;
  }

  #enqueue(start: () => void): void {
    if (this.#queue.push(start) === 1) start();
  }

  /** @param inSlices - false if the caller has already divided its range, and checked the free space */
  #run(range: Range, inSlices: boolean, done: Done): void {
    const state = this.#states[range.family];
    state.taken = state.map.take(spanOf(range), this.#oldestCursor);
    const end = (isComplete: boolean, error?: Error): void => {
      if (error !== undefined) this.#stop();
      if (!isComplete) for (const garbage of state.taken) state.map.add(garbage);
      state.taken = [];
      if (isComplete) this.#save(state);
      this.#examineLater(state);
      done(error);
      this.#queue.shift();
      this.#queue[0]?.();
    };
    const next = (rest: Range | undefined): void => {
      if (this.#stopped) return end(false, stopped());
      if (rest === undefined) return end(true);
      const slice = inSlices ? firstSlice(this.inner, rest, this.#limits) : undefined;
      if (slice !== undefined && !this.#fits(slice.missingBytes)) return end(false);
      const compacted = slice?.range ?? rest;
      const forgetTombstones = state.gaps.compacting(spanOf(compacted));
      this.inner.maintenance.compact(compacted, (error) => {
        forgetTombstones();
        if (error !== undefined) return end(false, error);
        this.#compactions += 1;
        next(slice?.rest);
      });
    };
    next(range);
  }

  #fits(missingBytes: number): boolean {
    if (missingBytes > 0 && !this.#lacksSpace)
      this.#logger.warn(
        { missingBytes },
        "deleted data cannot be compacted until the disk has more free space",
      );
    this.#lacksSpace = missingBytes > 0;
    return !this.#lacksSpace;
  }

  /** After an error the base rejects all writes, which stops the node (R8). */
  #stop(): void {
    this.#stopped = true;
    this.#timer?.();
  }
}
