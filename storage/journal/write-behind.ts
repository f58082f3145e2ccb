import type { Batch, Engine } from "../engine.ts";
import type { Journal } from "./journal.ts";
import type { JournalLimits } from "./limits.ts";
import { type LogRow, writeLogKey } from "./log-rows.ts";
import type { Memtable } from "./memtable.ts";
import { filled, RowWalk } from "./row-walk.ts";

/** Entries moved to the base with each write, and one more for so many bytes written: faster than files fill. */
const entriesMin = 64;
const bytesPerEntry = 64;
/** Of more states the oldest go sooner: a scan for one group's looks at all. */
const statesMax = 8192;

export interface WriteBehindEvents {
  readonly onError: (error: Error) => void;
  /** The base has synced the ordinary rows of all files numbered below `before`: a replay may skip them. */
  readonly settle: (before: number) => void;
}

/**
 * Brings rows from the journal to the base, a little with every write, and gives up files that nobody needs.
 *
 * Two things must never be. A row in the base that a crash takes from the journal: so only what is durable there
 * goes. And a file given up that a crash would need: a row can be missed when the base has it synced, or when the
 * journal has a newer change of its key. That change is there whenever the file is not: the record that gives the file
 * up comes behind it, and is found only with all before it.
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
  /** As of the last step. */
  #durable: number;
  /** Entries of the oldest file on their way to the base. */
  #moving: Iterator<LogRow> | undefined;
  /** The base syncs what it was given. */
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

  /** Bytes of the journal in which rows other than states may wait. */
  get backlogBytes(): number {
    return this.#journal.head - this.#rows.position;
  }

  /** More of the journal is durable: does work that grows with how much. */
  step(): void {
    const { durable, head } = this.#journal;
    const { lagBytes } = this.#limits;
    const { hurriedTo, states } = this.#memtable;
    const newBytes = durable - this.#durable;
    this.#durable = durable;
    const stateLagBytes = states.size > statesMax ? lagBytes : this.#limits.stateLagBytes;
    this.#advance(
      this.#rows,
      Math.max(head - lagBytes, hurriedTo),
      newBytes,
      hurriedTo > this.#rows.position,
    );
    this.#advance(this.#states, head - stateLagBytes, newBytes, false);
    if (this.#stopped) return;
    this.#journal.tail.release(this.#inBaseTo);
    if (this.#moving !== undefined) this.#move(entriesMin + newBytes / bytesPerEntry);
    else if (!this.#syncing) this.#tend();
  }

  /** Before this position every ordinary row is in the base, or replaced. */
  get #inBaseTo(): number {
    return Math.min(this.#rows.position, this.#states.position);
  }

  /** Brings rows before `wanted` to the base, faster than new ones came; in whole slices unless it is hurried. */
  #advance(walk: RowWalk, wanted: number, newBytes: number, isHurried: boolean): void {
    const sliceBytes = Math.ceil(this.#limits.lagBytes / 4);
    const upTo = Math.min(this.#durable, wanted);
    const worth = isHurried ? 1 : sliceBytes;
    const enough = walk.position + 2 * newBytes + sliceBytes;
    while (!this.#stopped && walk.position < enough && upTo - walk.position >= worth) {
      const slice = walk.take(Math.min(upTo, walk.position + sliceBytes));
      const refused = slice.rows.length === 0 ? undefined : this.#write(filled(this.#base.batch(), slice));
      if (refused === undefined) continue;
      walk.putBack(slice);
      this.#stop(refused);
    }
  }

  /** Settles files that the base has the rows of; gives up the oldest of too many. */
  #tend(): void {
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

  /** Brings entries of the oldest file to the base: a quiet group's, and what slow followers still need. */
  #move(rowsMax: number): void {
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
      logs.inBase(row);
      moved.push(row);
    }
    const refused = this.#write(batch);
    if (refused !== undefined) {
      for (const row of moved) logs.put(row, row.position);
      return this.#stop(refused);
    }
    if (this.#moving === undefined) this.#whenSynced(() => this.#journal.giveUpOldest());
  }

  /** Runs `run` when the base has synced what it was given. */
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

  /** @returns why the base did not take it */
  #write(batch: Batch): Error | undefined {
    if (batch.size === 0) return undefined;
    let refused: Error | undefined;
    let taken = false;
    this.#base.write(batch, { sync: false }, (error) => {
      if (taken && error !== undefined) this.#stop(error);
      refused = error;
    });
    taken = true;
    return refused;
  }
}
