import type { Batch, Engine } from "../engine.ts";
import type { Journal } from "./journal.ts";
import type { JournalLimits } from "./limits.ts";
import { type LogRow, writeLogKey } from "./log-rows.ts";
import type { Memtable } from "./memtable.ts";
import { fillBatch, RowWalk } from "./row-walk.ts";

/** Each step moves this many log entries, plus one per `bytesPerEntry` written. That is faster than the files fill. */
const entriesMin = 64;
const bytesPerEntry = 64;
/** Beyond this many state rows, they get the shorter lag, because a scan for one group's state visits all of them. */
const statesMax = 8192;

export interface WriteBehindEvents {
  readonly onError: (error: Error) => void;
  /** The base has synced the ordinary rows of all files numbered below `before`: a replay may skip them. */
  readonly settle: (before: number) => void;
}

/**
 * Writes rows from the journal to the base, a little after each sync, and retires files that are no longer needed.
 *
 * Two invariants make this crash-safe:
 * - Only rows that are durable in the journal are written, so the base never has a row that a crash removes from the
 *   journal.
 * - A file is retired only if each of its rows is synced in the base or superseded in the journal. The superseding
 *   change always survives the file: the record that retires the file comes after it, and recovery yields a prefix of
 *   the records.
 */
export class WriteBehind {
  readonly #journal: Journal;
  readonly #memtable: Memtable;
  readonly #base: Engine;
  readonly #limits: JournalLimits;
  readonly #events: WriteBehindEvents;
  readonly #rows: RowWalk;
  readonly #states: RowWalk;
  #stopped = false;
  /** The journal's durable position at the last step. */
  #durable: number;
  /** The log entries of the oldest file that are being moved to the base. */
  #moving: Iterator<LogRow> | undefined;
  /** True while a sync of the base is in flight. */
  #syncing = false;

  constructor(
    journal: Journal,
    memtable: Memtable,
    base: Engine,
    limits: JournalLimits,
    events: WriteBehindEvents,
  ) {
    this.#journal = journal;
    this.#memtable = memtable;
    this.#base = base;
    this.#limits = limits;
    this.#events = events;
    this.#durable = journal.durable;
    this.#rows = new RowWalk(journal.tail, memtable, memtable.rows, journal.head);
    this.#states = new RowWalk(journal.tail, memtable, memtable.states, journal.head);
  }

  /** The journal bytes that may hold rows, other than state rows, that have not reached the base. */
  get backlogBytes(): number {
    return this.#journal.head - this.#rows.position;
  }

  /** Runs after each journal sync, and does work in proportion to the newly durable bytes. */
  step(): void {
    const { durable, head } = this.#journal;
    const { lagBytes } = this.#limits;
    const { expediteTo, states } = this.#memtable;
    const newBytes = durable - this.#durable;
    this.#durable = durable;
    const stateLagBytes = states.size > statesMax ? lagBytes : this.#limits.stateLagBytes;
    this.#advance(
      this.#rows,
      Math.max(head - lagBytes, expediteTo),
      newBytes,
      expediteTo > this.#rows.position,
    );
    this.#advance(this.#states, head - stateLagBytes, newBytes, false);
    if (this.#stopped) return;
    this.#journal.tail.release(this.#inBaseTo);
    if (this.#moving !== undefined) this.#moveEntries(entriesMin + newBytes / bytesPerEntry);
    else if (!this.#syncing) this.#settleOrRetire();
  }

  /** Every ordinary row before this position is in the base or superseded. */
  get #inBaseTo(): number {
    return Math.min(this.#rows.position, this.#states.position);
  }

  /** Writes rows before `target` to the base, faster than new rows arrive. Unless expedited, it waits for a full slice. */
  #advance(walk: RowWalk, target: number, newBytes: number, isExpedited: boolean): void {
    const sliceBytes = Math.ceil(this.#limits.lagBytes / 4);
    const upTo = Math.min(this.#durable, target);
    const bytesMin = isExpedited ? 1 : sliceBytes;
    const limit = walk.position + 2 * newBytes + sliceBytes;
    while (!this.#stopped && walk.position < limit && upTo - walk.position >= bytesMin) {
      const slice = walk.take(Math.min(upTo, walk.position + sliceBytes));
      const rejection =
        slice.rows.length === 0 ? undefined : this.#write(fillBatch(this.#base.batch(), slice));
      if (rejection === undefined) continue;
      walk.putBack(slice);
      this.#stop(rejection);
    }
  }

  /** Settles the files whose rows are in the base, and starts to retire the oldest file if the journal is too large. */
  #settleOrRetire(): void {
    const journal = this.#journal;
    const { live } = journal;
    const passed = live.findLast(({ end }) => end !== undefined && end <= this.#inBaseTo);
    const oldest = live[0];
    if (passed === undefined || oldest === undefined) return;
    if (passed.id.number >= journal.settled) {
      this.#whenSynced(() => this.#events.settle(passed.id.number + 1));
      return;
    }
    const bytes = live.reduce((sum, { file }) => sum + file.bytes, 0);
    if (bytes > this.#limits.journalBytes) this.#moving = this.#memtable.logs.before(oldest.end ?? 0);
  }

  /**
   * Moves live log entries of the oldest file to the base: those of idle groups, and those that slow followers still
   * need.
   */
  #moveEntries(rowsMax: number): void {
    const { logs, reader } = this.#memtable;
    const batch = this.#base.batch();
    const moved: LogRow[] = [];
    for (let rows = 0; rows < rowsMax; rows++) {
      const next = this.#moving?.next();
      if (next === undefined || next.done === true) {
        this.#moving = undefined;
        break;
      }
      const row = next.value;
      if (logs.find(row) !== row.position) continue;
      batch.put("raft", writeLogKey(row), reader.value(row.position));
      logs.markInBase(row);
      moved.push(row);
    }
    const rejection = this.#write(batch);
    if (rejection !== undefined) {
      for (const row of moved) logs.put(row, row.position);
      return this.#stop(rejection);
    }
    if (this.#moving === undefined) this.#whenSynced(() => this.#journal.retireOldest());
  }

  /** Syncs the base, then calls `run`. */
  #whenSynced(run: () => void): void {
    this.#syncing = true;
    this.#base.write(this.#base.batch(), { sync: true }, (error) => {
      this.#syncing = false;
      if (error === undefined) run();
      else this.#stop(error);
    });
  }

  #stop(error: Error): void {
    this.#stopped = true;
    this.#events.onError(error);
  }

  /** @returns the error if the base rejected the batch synchronously */
  #write(batch: Batch): Error | undefined {
    if (batch.size === 0) return undefined;
    let rejection: Error | undefined;
    let hasReturned = false;
    this.#base.write(batch, { sync: false }, (error) => {
      if (hasReturned && error !== undefined) this.#stop(error);
      rejection = error;
    });
    hasReturned = true;
    return rejection;
  }
}
