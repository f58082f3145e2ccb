import {
  type ClientWrite,
  compareBytes,
  encode,
  type GroupId,
  type IdempotencyRejection,
  keyAfter,
} from "#proto";
import type { Engine } from "#storage";
import { allRows } from "../../store/ranges.ts";
import { loadPart, type RowsCopy, type RowWriter, stateParts, stateRow } from "../../store/state-rows.ts";
import type { Effect } from "../sessions/effect.ts";
import { aheadMsMax, type EntryTime, TimeWatermark } from "../time-watermark.ts";
import { type ClientPage, clientPageRow, decodeClientPage, encodeClientPage } from "./page.ts";
import { ClientSession } from "./session.ts";

/**
 * A shard's limits for client sessions. A write beyond them is recorded in an idempotency row instead. They
 * decide what replicas store, so a change needs a new cluster version (R38).
 */
export const clientLimits = {
  sessions: 256,
  records: 8_192,
  recordsPerSession: 2_048,
  responseBytes: 128,
  /** A session is deleted this long after the start of its latest write. */
  idleMs: 600_000,
  /** How far the start of a write may be ahead of the leader's wall clock. */
  aheadMs: aheadMsMax as number,
} as const;

const format = 1;

/**
 * Deduplicates the retries of clients, through whichever routers they arrive (R59; ADR 25). For each session
 * it keeps a low watermark and the records from there on, in memory; `checkpoint` writes the changed pages.
 *
 * A session is deleted only together with raising the watermark `#forgotten` to the start of its latest
 * write, and a write up to that time is never evaluated. No session is evicted for another, so clients cannot
 * affect each other's guarantee.
 */
export class ClientSessionTable {
  readonly #group: GroupId;
  readonly #sessions: Map<string, ClientSession> = new Map();
  readonly #changed: Set<ClientPage> = new Set();
  /** The number of records in all sessions. */
  #records = 0;
  /** The latest start of a write in a deleted session. */
  readonly #forgotten = new TimeWatermark();
  /** The time of the entry that is being applied. */
  #time: EntryTime | undefined;
  /** Writes that started earlier may have an idempotency row: the table had no place for their session. */
  #rowsBeforeMs = 0;
  #areTimesChanged = false;

  constructor(group: GroupId) {
    this.#group = group;
  }

  get size(): { readonly sessions: number; readonly records: number } {
    return { sessions: this.#sessions.size, records: this.#records };
  }

  beginEntry(time: EntryTime | undefined, isFrozen: boolean): void {
    this.#time = time;
    if (time !== undefined && !isFrozen && this.#forgotten.follow(time.wallMicros))
      this.#areTimesChanged = true;
  }

  /** Returns the recorded effect of the write, or the reason why the session excludes it, or undefined. */
  find({ session: name, sequence }: ClientWrite, keyHash: number): Effect | IdempotencyRejection | undefined {
    const session = this.#sessions.get(name);
    if (session === undefined) return undefined;
    if (sequence < session.lowWatermark) return "expired";
    const record = session.find(sequence);
    if (record === undefined) return undefined;
    return record.keyHash === keyHash ? record.effect : "conflict";
  }

  /** Whether `record` may have declined an earlier attempt of the write. */
  mayHaveRow({ session, sequence, startedMs }: ClientWrite): boolean {
    return startedMs < this.#rowsBeforeMs || sequence < (this.#sessions.get(session)?.rowsBelow ?? 0);
  }

  /** Returns the reason why a write without a record must not be evaluated, if any. */
  checkStart({ startedMs }: ClientWrite, wallMs: number): IdempotencyRejection | undefined {
    if (startedMs <= this.#forgotten.ms) return "expired";
    const nowMs = this.#time === undefined ? wallMs : this.#time.wallMicros / 1_000;
    if (startedMs <= nowMs + clientLimits.aheadMs) return undefined;
    return this.#forgotten.mayCover(startedMs) ? "expired" : "ahead";
  }

  /** @returns false if a limit is reached; the caller must then store an idempotency row */
  record(write: ClientWrite, keyHash: number, effect: Effect, wallMs: number): boolean {
    const { sequence, lowestUnanswered, startedMs } = write;
    const session = this.#sessions.get(write.session) ?? this.#admit(write, wallMs);
    if (session === undefined) return false;
    const others = this.#records - session.size;
    session.advance(lowestUnanswered, startedMs, 0);
    const fits =
      session.size < Math.min(clientLimits.recordsPerSession, clientLimits.records - others) &&
      (effect.kind !== "evaluated" || effect.response.length <= clientLimits.responseBytes);
    if (fits) session.add({ sequence, effect, keyHash });
    else session.advance(0, 0, sequence + 1);
    this.#records = others + session.size;
    return fits;
  }

  #admit({ session, startedMs }: ClientWrite, wallMs: number): ClientSession | undefined {
    if (this.#sessions.size >= clientLimits.sessions) this.prune(wallMs);
    if (this.#sessions.size < clientLimits.sessions) return this.#add(session);
    // Rounded up to a second, so that few writes change the row.
    this.#raiseTimes(0, 1_000 * Math.floor(startedMs / 1_000 + 1));
    return undefined;
  }

  /** Deletes the sessions that are idle at `clockMs`, and by the entry's steady time too (R113). */
  prune(clockMs: number): void {
    const nowMs = this.#time === undefined ? clockMs : Math.min(clockMs, this.#time.steadyMicros / 1_000);
    for (const [name, session] of this.#sessions) {
      if (session.latestMs + clientLimits.idleMs >= nowMs) continue;
      this.#raiseTimes(session.latestMs, 0);
      this.#records -= session.size;
      session.deletePages();
      this.#sessions.delete(name);
    }
  }

  /** Merges another shard's table: the higher of each number, and all unacknowledged records. */
  absorb(other: ClientSessionTable): void {
    const before = this.#encodeTimes();
    this.#forgotten.absorb(other.#forgotten, this.#time);
    this.#rowsBeforeMs = Math.max(this.#rowsBeforeMs, other.#rowsBeforeMs);
    if (compareBytes(before, this.#encodeTimes()) !== 0) this.#areTimesChanged = true;
    for (const [name, { lowWatermark, latestMs, rowsBelow, pages }] of other.#sessions) {
      const session = this.#sessions.get(name) ?? this.#add(name);
      this.#records -= session.size;
      session.advance(lowWatermark, latestMs, rowsBelow);
      for (const record of pages.flatMap(({ records }) => records))
        if (record.sequence >= session.lowWatermark && session.find(record.sequence) === undefined)
          session.add(record);
      this.#records += session.size;
    }
  }

  /** Writes what has changed since the last call, in order: a deleted session may have been created again. */
  checkpoint(tx: RowWriter): void {
    if (this.#areTimesChanged) tx.put("meta", stateRow(this.#group, stateParts.clients), this.#encodeTimes());
    this.#areTimesChanged = false;
    if (this.#changed.size === 0) return;
    for (const page of this.#changed) {
      if (page.isDeleted) tx.delete("meta", page.row);
      else tx.put("meta", page.row, encodeClientPage(page));
    }
    this.#changed.clear();
  }

  /** Copies the current state for the children of a split. */
  copy(): RowsCopy {
    const times = this.#forgotten.isSet || this.#rowsBeforeMs > 0 ? this.#encodeTimes() : undefined;
    const known = [...this.#sessions].flatMap(([name, { pages }]) =>
      pages.map((page) => ({ name, number: page.number, value: encodeClientPage(page) })),
    );
    return (group, tx) => {
      if (times !== undefined) tx.put("meta", stateRow(group, stateParts.clients), times);
      for (const { name, number, value } of known) tx.put("meta", clientPageRow(group, name, number), value);
    };
  }

  /** @throws ProtocolError */
  load(engine: Engine): void {
    const times = loadPart(engine, this.#group, stateParts.clients);
    const forgottenMs = times?.integer() ?? 0;
    this.#rowsBeforeMs = times?.integer() ?? 0;
    this.#forgotten.load(forgottenMs, times);
    this.#areTimesChanged = false;
    this.#sessions.clear();
    this.#changed.clear();
    this.#records = 0;
    const start = keyAfter(stateRow(this.#group, stateParts.clients));
    const end = stateRow(this.#group, stateParts.clients + 1);
    for (const [row, value] of allRows(engine, { family: "meta", start, end })) {
      const { session, page } = decodeClientPage(row, value);
      (this.#sessions.get(session) ?? this.#add(session)).load(page);
      this.#records += page.records.length;
    }
  }

  #add(name: string): ClientSession {
    const session = new ClientSession(this.#group, name, this.#changed);
    this.#sessions.set(name, session);
    return session;
  }

  #raiseTimes(forgottenMs: number, rowsBeforeMs: number): void {
    if (forgottenMs <= this.#forgotten.ms && rowsBeforeMs <= this.#rowsBeforeMs) return;
    this.#forgotten.raise(forgottenMs);
    this.#rowsBeforeMs = Math.max(this.#rowsBeforeMs, rowsBeforeMs);
    this.#areTimesChanged = true;
  }

  #encodeTimes(): Uint8Array {
    const suspension = this.#forgotten.suspension();
    return encode([format, this.#forgotten.ms, this.#rowsBeforeMs, ...(suspension ? [suspension] : [])]);
  }
}
