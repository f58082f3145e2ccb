import { type Cancel, type Clock, invariant } from "#runtime";
import type { Batch, Engine, Family, WritePressure } from "../contract/engine.ts";
import type { JournalLimits } from "../limits/journal.ts";
import { pressureOf } from "../limits/write-pressure.ts";
import { HotRows } from "./hot-rows.ts";
import type { Journal } from "./journal.ts";
import { type LogRow, writeLogKey } from "./log-rows.ts";
import type { Memtable } from "./memtable.ts";
import { copyValue } from "./row-reader.ts";
import { fillBatch, RowWalk } from "./row-walk.ts";

/** The journal leaves the rest of a small disk to the data, and to the margin of its compactions (R36). */
const diskShareMax = 1 / 16;

/** A step moves this many log entries, plus one per `bytesPerEntry` written: faster than files fill. */
const entriesMin = 64;
const bytesPerEntry = 64;
/** More state rows than this get the shorter lag, because a scan for one group's state visits them all. */
const statesMax = 8192;

/** User rows wait for at most this share of the journal, so that files can be reused in time (R36). */
const hotShareMax = 1 / 4;

/** While a goal waits, a step moves at least this many log entries, unless they exceed `goalBytesMax`. */
const goalEntries = 1024;
const goalBytesMax = 2 ** 20;

/** A stalled base is checked at this interval. */
const stallPollMs = 20;
/** The limit for the backlog of a stall, as a multiple of `stateLagBytes`: at most 16 MiB. */
const backlogInLags = 4;
/** The least pause between steps while rows are held back, when a step may achieve nothing. */
const heldStepMs = 1;

/** A request to write rows to the base without the usual lag. */
interface Goal {
  /** Whether state rows are included. */
  readonly withStates: boolean;
  /** Files numbered below this are retired. Needs `withStates`. */
  readonly retireBefore: number;
  /** Files numbered below this are settled. Needs `withStates`. */
  readonly settleBefore?: number;
  readonly done: () => void;
}

interface WriteBehindOptions {
  readonly limits: JournalLimits;
  readonly clock: Clock;
  readonly onError: (error: Error) => void;
}

/**
 * Writes rows from the journal to the base, a little after each sync, and retires files that are no longer
 * needed. It pauses while the base is stalled, and the journal continues to sync (R102).
 *
 * Two invariants make this crash-safe:
 * - Only rows that are durable in the journal are written, so the base never has a row that a crash removes
 *   from the journal.
 * - A file is retired only if each of its rows is synced in the base or superseded in the journal. The
 *   superseding change always survives the file: the record that retires the file comes after it, and
 *   recovery yields a prefix of the records.
 */
export class WriteBehind {
  readonly #journal: Journal;
  readonly #memtable: Memtable;
  readonly #base: Engine;
  readonly #limits: JournalLimits;
  readonly #onError: (error: Error) => void;
  readonly #rows: RowWalk;
  readonly #userRows: RowWalk;
  readonly #hot: HotRows;
  readonly #states: RowWalk;
  readonly #clock: Clock;
  /** The open goals, oldest first. Each covers the rows before its position. */
  readonly #goals: (Goal & { readonly position: number })[] = [];
  /** The positions at which the base's unopened cursors and running erases were requested, oldest first. */
  readonly #holds: number[] = [];
  #cancelStep: Cancel | undefined;
  /** The limit of the journal's size, and the newest file when it was chosen. */
  #cap = { bytes: 0, file: -1 };
  #stopped = false;
  /** The journal's durable position at the last step. */
  #durable: number;
  /** The log entries of the oldest file that are being moved to the base. */
  #moving: Iterator<LogRow> | undefined;
  /** True while a sync of the base is in flight. */
  #syncing = false;
  /** True from a stall of the base until the rows that it held up are written. */
  #isBehind = false;

  constructor(journal: Journal, memtable: Memtable, base: Engine, options: WriteBehindOptions) {
    this.#journal = journal;
    this.#memtable = memtable;
    this.#base = base;
    this.#limits = options.limits;
    this.#clock = options.clock;
    this.#onError = options.onError;
    this.#durable = journal.durable;
    this.#rows = new RowWalk(journal.tail, memtable, memtable.rows, journal.head);
    this.#userRows = new RowWalk(journal.tail, memtable, memtable.userRows, journal.head);
    this.#hot = new HotRows(memtable.userRows);
    this.#states = new RowWalk(journal.tail, memtable, memtable.states, journal.head);
  }

  /** The journal bytes that may hold rows of a family, except state rows, that have not reached the base. */
  backlogBytes(family: Family): number {
    return this.#journal.head - (family === "data" ? this.#userRows : this.#rows).position;
  }

  /** The pressure of the base, with the backlog that its stall has caused. */
  get pressure(): WritePressure {
    const pressure = pressureOf(this.#base);
    if (!this.#isBehind) return pressure;
    // User rows are written first, so the other rows are behind whenever they are, apart from their lag.
    const backlogBytes = this.#journal.head - this.#rows.position;
    const isFull = backlogBytes >= backlogInLags * this.#limits.stateLagBytes;
    return { ...pressure, backlogBytes, isFull, bytesPerS: isFull ? 0 : pressure.bytesPerS };
  }

  /** Works towards `goal` for the rows before `position`, even without writes. `stop` abandons it. */
  catchUp(goal: Goal, position: number = this.#journal.head): void {
    this.#goals.push({ ...goal, position });
    this.#continue();
  }

  /**
   * Keeps the rows that are written from now on out of the base, until the returned function is called. A
   * snapshot of the base from that time, with the memtable's present changes, is then the present state (R4).
   */
  holdLaterRows(): () => void {
    const position = this.#journal.head;
    this.#holds.push(position);
    return () => void this.#holds.splice(this.#holds.indexOf(position), 1);
  }

  /** Ends the long lag of the rows that a scan of `family` has had to merge. */
  noteScan(family: Family): void {
    if (family === "data") this.#hot.noteScan(this.#journal.head);
  }

  stop(): void {
    this.#stopped = true;
    this.#cancelStep?.();
  }

  /** Runs after each journal sync, and does work in proportion to the newly durable bytes. */
  step(): void {
    if (this.#stopped) return;
    const [goal] = this.#goals;
    const { durable, head } = this.#journal;
    const { lagBytes } = this.#limits;
    const { states, deletions, userDeletions } = this.#memtable;
    const newBytes = durable - this.#durable;
    this.#durable = durable;
    const stateLagBytes = states.size > statesMax ? lagBytes : this.#limits.stateLagBytes;
    const goalTo = goal?.position ?? 0;
    const userRowsTo = Math.max(userDeletions.expediteTo(this.#userRows.position) ?? 0, goalTo);
    const rowsTo = Math.max(deletions.expediteTo(this.#rows.position) ?? 0, goalTo);
    const statesTo = goal?.withStates === true ? goal.position : 0;
    const hotLagBytes = Math.min(this.#limits.hotLagBytes, hotShareMax * this.#bytesMax());
    const heldFrom = Math.max(head - hotLagBytes, this.#hot.heldFrom());
    this.#advance(this.#userRows, Math.min(head - lagBytes, heldFrom), userRowsTo, newBytes);
    this.#advance(this.#rows, head - lagBytes, rowsTo, newBytes);
    this.#advance(this.#states, head - stateLagBytes, statesTo, newBytes);
    if (this.#stopped) return;
    this.#journal.tail.release(this.#inBaseTo);
    if (this.#mayWrite()) {
      if (durable - this.#rows.position <= 2 * lagBytes) this.#isBehind = false;
      if (this.#moving !== undefined) this.#moveEntries(entriesMin + newBytes / bytesPerEntry);
      else if (!this.#syncing) this.#settleOrRetire();
    }
    this.#continue();
  }

  /** Must precede each write to the base, even an empty one. */
  #mayWrite(): boolean {
    const isStalled = pressureOf(this.#base).bytesPerS === 0;
    this.#isBehind ||= isStalled;
    return !isStalled;
  }

  #stepAfter(delayMs: number): void {
    if (this.#stopped) return;
    const pauseMs = Math.max(delayMs, this.#holds.length > 0 ? heldStepMs : 0);
    this.#cancelStep ??= this.#clock.after(pauseMs, () => {
      this.#cancelStep = undefined;
      this.step();
    });
  }

  /** Completes the goals that are reached, and arranges the next step for the others. */
  #continue(): void {
    const journal = this.#journal;
    // A goal starts a flush or compaction, which would wait out the stall on a thread that syncs need.
    if (!this.#mayWrite()) return this.#stepAfter(stallPollMs);
    const { deletions, userDeletions } = this.#memtable;
    const runEnds = [
      deletions.expediteTo(this.#rows.position),
      userDeletions.expediteTo(this.#userRows.position),
    ];
    if (this.#isBehind || runEnds.some((end) => end !== undefined && end <= journal.durable))
      this.#stepAfter(0);
    while (!this.#stopped && this.#isFirstGoalReached()) this.#goals.shift()?.done();
    const [goal] = this.#goals;
    if (goal === undefined || this.#stopped) return;
    if (journal.durable < goal.position || journal.awaitsRecord) {
      if (journal.isIdle) journal.flush();
    } else if (!this.#syncing) this.#stepAfter(0);
  }

  #isFirstGoalReached(): boolean {
    const [goal] = this.#goals;
    if (goal === undefined) return false;
    const rowsInBaseTo = Math.min(this.#rows.position, this.#userRows.position);
    if ((goal.withStates ? this.#inBaseTo : rowsInBaseTo) < goal.position) return false;
    const { live, awaitsRecord, settled } = this.#journal;
    const { settleBefore = 0 } = goal;
    if (live.some(({ id }) => id.number >= settled && id.number < settleBefore)) return false;
    return (
      goal.retireBefore === 0 || (!awaitsRecord && live.every(({ id }) => id.number >= goal.retireBefore))
    );
  }

  /** Every ordinary row before this position is in the base or superseded. */
  get #inBaseTo(): number {
    return Math.min(this.#rows.position, this.#userRows.position, this.#states.position);
  }

  /**
   * Writes rows before `target` to the base, faster than new rows arrive. Beyond `expediteTo`, it waits for a
   * full slice.
   */
  #advance(walk: RowWalk, target: number, expediteTo: number, newBytes: number): void {
    const sliceBytes = Math.ceil(this.#limits.lagBytes / 4);
    const upTo = Math.min(this.#durable, Math.max(target, expediteTo), this.#holds[0] ?? this.#durable);
    const bytesMin = expediteTo > walk.position ? 1 : sliceBytes;
    const limit = walk.position + 2 * newBytes + sliceBytes;
    while (!this.#stopped && walk.position < limit && upTo - walk.position >= bytesMin && this.#mayWrite()) {
      const slice = walk.take(Math.min(upTo, walk.position + sliceBytes));
      invariant(walk.position <= this.#journal.durable, "only synced rows reach the base (R14)");
      const rejection = this.#write(fillBatch(this.#base.batch(), slice));
      if (rejection === undefined) continue;
      walk.putBack(slice);
      this.#fail(rejection);
    }
  }

  /** Settles the files whose rows are in the base, and retires the oldest if the journal is too large. */
  #settleOrRetire(): void {
    const journal = this.#journal;
    const { live } = journal;
    const passed = live.findLast(({ end }) => end !== undefined && end <= this.#inBaseTo);
    const oldest = live[0];
    if (passed === undefined || oldest?.end === undefined) return;
    if (passed.id.number >= journal.settled) {
      this.#whenSynced(() => journal.settle(passed.id.number + 1));
      return;
    }
    const isDue =
      journal.liveBytes > this.#bytesMax() || oldest.id.number < (this.#goals[0]?.retireBefore ?? 0);
    // The newest file stays, because the number of the next one follows from it.
    if (isDue && live.length > 1) this.#moving = this.#memtable.logs.before(oldest.end);
  }

  /**
   * The journal's size limit. On a disk that has no space for the journal to grow to its usual limit, files
   * are reused as early as possible, because failing to create one stops the node (R36). The disk is checked
   * once per file.
   */
  #bytesMax(): number {
    const { journalBytes, fileBytes } = this.#limits;
    const file = this.#journal.newestNumber;
    if (file !== this.#cap.file) {
      const { freeBytes, totalBytes } = this.#base.diskSpace();
      const usualBytes = Math.min(journalBytes, Math.max(fileBytes, diskShareMax * totalBytes));
      const canGrow = freeBytes >= usualBytes - this.#journal.liveBytes + fileBytes;
      this.#cap = { bytes: canGrow ? usualBytes : fileBytes, file };
    }
    return this.#cap.bytes;
  }

  /**
   * Moves live log entries of the oldest file to the base: those of idle groups, and those that slow
   * followers still need.
   */
  #moveEntries(rowsMax: number): void {
    const { logs, reader } = this.#memtable;
    const batch = this.#base.batch();
    const moved: LogRow[] = [];
    const hasGoal = this.#goals.length > 0;
    for (
      let rows = 0;
      rows < rowsMax || (hasGoal && rows < goalEntries && batch.bytes < goalBytesMax);
      rows++
    ) {
      const next = this.#moving?.next();
      if (next === undefined || next.done === true) {
        this.#moving = undefined;
        break;
      }
      const row = next.value;
      if (logs.find(row)?.position !== row.position) continue;
      invariant(row.position < this.#journal.durable, "only synced log entries reach the base (R14)");
      try {
        batch.put("raft", writeLogKey(row), copyValue(reader.findEntry(row)));
      } catch (error) {
        // The file must not be retired without this entry.
        return this.#fail(error as Error);
      }
      moved.push(row);
    }
    const rejection = this.#write(batch);
    if (rejection !== undefined) return this.#fail(rejection);
    for (const row of moved) logs.markInBase(row);
    // After a stall the file is examined again, and then has no entries left.
    if (this.#moving === undefined && this.#mayWrite()) this.#whenSynced(() => this.#journal.retireOldest());
  }

  /** Syncs the base, then calls `run`. */
  #whenSynced(run: () => void): void {
    invariant(!this.#syncing, "one sync of the base at a time decides what is settled or retired");
    this.#syncing = true;
    this.#base.write(this.#base.batch(), { sync: true }, (error) => {
      this.#syncing = false;
      if (error !== undefined) return this.#fail(error);
      run();
      this.#continue();
    });
  }

  #fail(error: Error): void {
    this.stop();
    this.#onError(error);
  }

  /** @returns the error if the base rejected the batch synchronously */
  #write(batch: Batch): Error | undefined {
    if (batch.size === 0) return undefined;
    let rejection: Error | undefined;
    let hasReturned = false;
    this.#base.write(batch, { sync: false }, (error) => {
      if (hasReturned && error !== undefined) this.#fail(error);
      rejection = error;
    });
    hasReturned = true;
    return rejection;
  }
}
