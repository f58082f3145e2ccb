import { decodeLegacySessionRow } from "#legacy";
import { type Attempt, type GroupId, ProtocolError, type ShardDescriptor } from "#proto";
import { pushed } from "#runtime";
import type { Engine, OverlayBatch } from "#storage";
import { legacySessionsRange } from "../../store/owned-rows.ts";
import { allRows } from "../../store/ranges.ts";
import { type RowsCopy, routerSessionsRange } from "../../store/state-rows.ts";
import { type Effect, effectOf, type RecordedWrite } from "./effect.ts";
import { decodePage, encodePage, hashOfKey, Page, pageRow, pageSequences } from "./page.ts";

/** An unacknowledged record is kept for 10 min after its deadline, in µs (R23, R24). */
export const keepMicros = 600_000_000;
/** Rows in the legacy format that are deleted with one batch of entries (R13). */
const clearedRowsMax = 256;

/** The writes of one router session to this shard. */
interface RouterSession {
  readonly name: string;
  /** The highest `lowestUnanswered` received. The callers of all lower sequence numbers have an outcome. */
  lowWatermark: number;
  /** The latest deadline of any recorded write, in µs. */
  latestMicros: number;
  /** Ascending and never empty. The page that changed last stores `lowWatermark` and `latestMicros`. */
  readonly pages: Page[];
}

/**
 * `applied`: a retry of a write that had this effect. `answered`: a late duplicate whose caller already has
 * an outcome; it must have no effect. `reused`: the session used this sequence number for another key.
 */
export type KnownWrite =
  | { readonly kind: "applied"; readonly effect: Effect }
  | { readonly kind: "answered" }
  | { readonly kind: "reused" };

const lateDuplicate: KnownWrite = { kind: "answered" };
const reused: KnownWrite = { kind: "reused" };

/**
 * Deduplicates the retries of routers (R22, R23; ADR 7). For each session it keeps a low watermark, below
 * which every write is acknowledged, and the records from there on.
 *
 * The state lives in memory, and `checkpoint` writes the changed pages. It depends only on the applied
 * entries, never on when rows were written or loaded (R38).
 */
export class RouterSessionTable {
  readonly #group: GroupId;
  readonly #sessions: Map<string, RouterSession> = new Map();
  #dirty: Page[] = [];
  /** Rows in the legacy format remain to be deleted. */
  #hasLegacyRows = false;

  constructor(group: GroupId) {
    this.#group = group;
  }

  /** Returns undefined if the write was not applied, or so long ago that its deadline now rejects it. */
  find({ session: name, sequence }: Attempt, keyHash: number): KnownWrite | undefined {
    const session = this.#sessions.get(name);
    if (session === undefined) return undefined;
    if (sequence < session.lowWatermark) return lateDuplicate;
    const recorded = pageOf(session, sequence)?.get(sequence);
    if (recorded === undefined) return undefined;
    return recorded.keyHash === keyHash ? { kind: "applied", effect: recorded.effect } : reused;
  }

  record(attempt: Attempt, keyHash: number, effect: Effect): void {
    const session = this.#upsertSession(attempt.session, attempt.lowestUnanswered, attempt.deadlineMicros);
    this.#store(session, attempt.sequence, { effect, keyHash });
    this.#dropAcknowledged(session);
  }

  /** Merges another shard's sessions: the higher low watermark of each, and all records from there on. */
  absorb(other: RouterSessionTable): void {
    for (const { name, lowWatermark, latestMicros, pages } of other.#sessions.values()) {
      const session = this.#upsertSession(name, lowWatermark, latestMicros);
      for (const page of pages)
        page.forEach((sequence, recorded) => {
          this.#store(session, sequence, recorded);
        });
      const newest = session.pages.at(-1);
      if (newest !== undefined) this.#update(session, newest);
      this.#dropAcknowledged(session);
    }
    this.#hasLegacyRows ||= other.#hasLegacyRows;
  }

  /**
   * Drops pages that are unchanged 10 min after their latest deadline. A session's last page has its highest
   * watermark and latest deadline, so once that is dropped, the deadline check rejects every duplicate.
   */
  prune(clockMicros: number): void {
    const isOld = (page: Page): boolean => page.latestMicros + keepMicros < clockMicros;
    for (const { name, pages } of this.#sessions.values()) {
      if (!pages.some(isOld)) continue;
      for (const page of pages) if (isOld(page)) this.#drop(page);
      const left = pages.filter((page) => !page.isDeleted);
      pages.splice(0, pages.length, ...left);
      if (left.length === 0) this.#sessions.delete(name);
    }
  }

  /** Writes the pages that have changed since the last call. */
  checkpoint(tx: OverlayBatch, shard: ShardDescriptor): void {
    if (this.#hasLegacyRows) this.#clearLegacy(tx, shard);
    if (this.#dirty.length === 0) return;
    for (const page of this.#dirty) {
      page.isDirty = false;
      if (page.isDeleted) tx.delete("meta", page.row);
      else tx.put("meta", page.row, encodePage(page));
    }
    this.#dirty = [];
  }

  /** Copies the current state for the children of a split. */
  copy(): RowsCopy {
    const known = [...this.#sessions.values()].flatMap(({ name, pages }) =>
      pages.map((page) => ({ name, number: page.number, value: encodePage(page) })),
    );
    return (group, tx) => {
      for (const { name, number, value } of known) tx.put("meta", pageRow(group, name, number), value);
    };
  }

  /**
   * @returns the highest recorded revision, or 0
   * @throws ProtocolError
   */
  load(engine: Engine, shard: ShardDescriptor | undefined): number {
    this.#sessions.clear();
    this.#dirty = [];
    let highest = 0;
    for (const [row, value] of allRows(engine, routerSessionsRange(this.#group))) {
      const { session: name, page } = decodePage(row, value);
      const session = this.#upsertSession(name, page.lowWatermark, page.latestMicros);
      session.pages.push(page);
      page.forEach((_, { effect }) => {
        highest = Math.max(highest, effect.revision);
      });
    }
    this.#hasLegacyRows = false;
    if (shard !== undefined) this.#loadLegacy(engine, shard);
    return highest;
  }

  #loadLegacy(engine: Engine, shard: ShardDescriptor): void {
    for (const [row, value] of allRows(engine, legacySessionsRange(shard))) {
      const old = decodeLegacySessionRow(row, value);
      const effect = effectOf(old.kind, old.revision, noLegacyResponse);
      const session = this.#upsertSession(old.session, 0, old.deadlineMicros);
      this.#store(session, old.sequence, { effect, keyHash: hashOfKey(old.keyspace, old.key) });
      this.#hasLegacyRows = true;
    }
  }

  /** Deletes one slice of the rows that `#loadLegacy` has turned into pages. */
  #clearLegacy(tx: OverlayBatch, shard: ShardDescriptor): void {
    const { rows, finished } = tx.scan(legacySessionsRange(shard), { limit: clearedRowsMax });
    for (let i = 0; i < rows.length; i += 2) tx.delete("meta", rows[i] as Uint8Array);
    this.#hasLegacyRows = !finished;
  }

  #upsertSession(name: string, lowWatermark: number, latestMicros: number): RouterSession {
    const known = this.#sessions.get(name);
    if (known === undefined) {
      const session = { name, lowWatermark, latestMicros, pages: [] };
      this.#sessions.set(name, session);
      return session;
    }
    if (lowWatermark > known.lowWatermark) known.lowWatermark = lowWatermark;
    if (latestMicros > known.latestMicros) known.latestMicros = latestMicros;
    return known;
  }

  #store(session: RouterSession, sequence: number, recorded: RecordedWrite): void {
    if (sequence < session.lowWatermark) return;
    const page = pageOf(session, sequence) ?? this.#addPage(session, Math.floor(sequence / pageSequences));
    page.set(sequence, recorded);
    this.#update(session, page);
  }

  #addPage({ name, pages }: RouterSession, number: number): Page {
    const page = new Page(pageRow(this.#group, name, number), number);
    pages.splice(pages.findLastIndex((other) => other.number < number) + 1, 0, page);
    return page;
  }

  #update(session: RouterSession, page: Page): void {
    page.update(session.lowWatermark, session.latestMicros);
    this.#setDirty(page);
  }

  /** The page with the newest watermark is kept, because it has a record at or above it. */
  #dropAcknowledged({ pages, lowWatermark }: RouterSession): void {
    let count = 0;
    for (const page of pages) {
      if ((page.number + 1) * pageSequences > lowWatermark) break;
      this.#drop(page);
      count += 1;
    }
    if (count > 0) pages.splice(0, count);
  }

  #drop(page: Page): void {
    page.isDeleted = true;
    this.#setDirty(page);
  }

  #setDirty(page: Page): void {
    if (page.isDirty) return;
    page.isDirty = true;
    this.#dirty = pushed(this.#dirty, page);
  }
}

function noLegacyResponse(): never {
  throw new ProtocolError("legacy session record: cannot hold a transaction");
}

function pageOf({ pages }: RouterSession, sequence: number): Page | undefined {
  const number = Math.floor(sequence / pageSequences);
  const last = pages.at(-1);
  return last?.number === number ? last : pages.findLast((page) => page.number === number);
}
