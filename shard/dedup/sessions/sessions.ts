import type { Attempt, GroupId, ShardDescriptor } from "#proto";
import { pushed } from "#runtime";
import type { Engine, OverlayBatch } from "#storage";
import { formerAttemptsRange } from "../../store/owned-rows.ts";
import { allRows } from "../../store/ranges.ts";
import { attemptsRange, type RowsCopy } from "../../store/state-rows.ts";
import type { Effect } from "./effect.ts";
import { clearFormerRows, readFormerRow } from "./legacy-rows.ts";
import { decodePage, encodePage, Page, pageRow, pageSequences, type Recorded } from "./page.ts";

/** A record that nobody says is answered is kept this long past its deadline: 10 min, in µs (R23, R24). */
export const keepMicros = 600_000_000;

/** What one router did here under one session. */
interface Session {
  readonly name: string;
  /** The highest "lowest unanswered" heard of it: whoever sent anything below has told its caller an outcome. */
  mark: number;
  /** No attempt recorded for it had a later deadline, µs. */
  latestMicros: number;
  /** Ascending; never empty. The one that changed last says `mark` and `latestMicros`. */
  readonly pages: Page[];
}

/**
 * `applied`: this very attempt was, and this came of it. `answered`: its caller has been told an outcome, so it is
 * a late copy, which must have no effect. `reused`: the session gave this number to another key.
 */
export type Known =
  | { readonly kind: "applied"; readonly effect: Effect }
  | { readonly kind: "answered" }
  | { readonly kind: "reused" };

const answered: Known = { kind: "answered" };
const reused: Known = { kind: "reused" };

/**
 * The attempts of routers that were applied (R22, R23), as far as a copy of one may still come: of each session a
 * mark, below which all is answered, and the records from there on. Why that is enough: docs/adr/0007.
 *
 * They live in memory; `checkpoint` writes the pages that have changed. What is kept follows from the entries
 * applied, never from when rows were written or read (R38).
 */
export class Attempts {
  readonly #group: GroupId;
  readonly #sessions: Map<string, Session> = new Map();
  #changed: Page[] = [];
  /** Rows of the form before this one are still to be cleared. */
  #hasFormerRows = false;

  constructor(group: GroupId) {
    this.#group = group;
  }

  /** Undefined: it was not applied, or so long ago that its deadline refuses it. */
  find({ session: name, sequence }: Attempt, keyHash: number): Known | undefined {
    const session = this.#sessions.get(name);
    if (session === undefined) return undefined;
    if (sequence < session.mark) return answered;
    const recorded = pageOf(session, sequence)?.get(sequence);
    if (recorded === undefined) return undefined;
    return recorded.keyHash === keyHash ? { kind: "applied", effect: recorded.effect } : reused;
  }

  record(attempt: Attempt, keyHash: number, effect: Effect): void {
    const session = this.#hear(attempt.session, attempt.lowestUnanswered, attempt.deadlineMicros);
    this.#keep(session, attempt.sequence, { effect, keyHash });
    this.#dropAnswered(session);
  }

  /** What another shard knows is true here too: the higher mark, and all records from there on. */
  takeOver(other: Attempts): void {
    for (const { name, mark, latestMicros, pages } of other.#sessions.values()) {
      const session = this.#hear(name, mark, latestMicros);
      for (const page of pages)
        page.forEach((sequence, recorded) => {
          this.#keep(session, sequence, recorded);
        });
      const newest = session.pages.at(-1);
      if (newest !== undefined) this.#renew(session, newest);
      this.#dropAnswered(session);
    }
    this.#hasFormerRows ||= other.#hasFormerRows;
  }

  /**
   * Forgets what nobody has added to for 10 min past its deadline. A session's last page to go has its highest
   * mark and its latest deadline: what is forgotten with it is refused by its deadline.
   */
  forget(clockMicros: number): void {
    const isOld = (page: Page): boolean => page.latestMicros + keepMicros < clockMicros;
    for (const { name, pages } of this.#sessions.values()) {
      if (!pages.some(isOld)) continue;
      for (const page of pages) if (isOld(page)) this.#drop(page);
      const left = pages.filter((page) => !page.isGone);
      pages.splice(0, pages.length, ...left);
      if (left.length === 0) this.#sessions.delete(name);
    }
  }

  /** Writes the rows of what has changed since the last call. */
  checkpoint(tx: OverlayBatch, shard: ShardDescriptor): void {
    if (this.#hasFormerRows) this.#hasFormerRows = clearFormerRows(tx, formerAttemptsRange(shard));
    if (this.#changed.length === 0) return;
    for (const page of this.#changed) {
      page.isChanged = false;
      if (page.isGone) tx.delete("meta", page.row);
      else tx.put("meta", page.row, encodePage(page));
    }
    this.#changed = [];
  }

  /** All that is known now, for shards that begin with it. */
  copy(): RowsCopy {
    const known = [...this.#sessions.values()].flatMap(({ name, pages }) =>
      pages.map((page) => ({ name, number: page.number, value: encodePage(page) })),
    );
    return (group, tx) => {
      for (const { name, number, value } of known) tx.put("meta", pageRow(group, name, number), value);
    };
  }

  /** @returns the highest revision on record; 0 where there is none @throws ProtocolError */
  load(engine: Engine, shard: ShardDescriptor | undefined): number {
    this.#sessions.clear();
    this.#changed = [];
    let highest = 0;
    for (const [row, value] of allRows(engine, attemptsRange(this.#group))) {
      const { session: name, page } = decodePage(row, value);
      const session = this.#hear(name, page.mark, page.latestMicros);
      session.pages.push(page);
      page.forEach((_, { effect }) => {
        highest = Math.max(highest, effect.revision);
      });
    }
    this.#hasFormerRows = false;
    if (shard !== undefined) this.#loadFormer(engine, shard);
    return highest;
  }

  #loadFormer(engine: Engine, shard: ShardDescriptor): void {
    for (const [row, value] of allRows(engine, formerAttemptsRange(shard))) {
      const { session, sequence, deadlineMicros, recorded } = readFormerRow(row, value);
      this.#keep(this.#hear(session, 0, deadlineMicros), sequence, recorded);
      this.#hasFormerRows = true;
    }
  }

  #hear(name: string, mark: number, latestMicros: number): Session {
    const known = this.#sessions.get(name);
    if (known === undefined) {
      const session = { name, mark, latestMicros, pages: [] };
      this.#sessions.set(name, session);
      return session;
    }
    if (mark > known.mark) known.mark = mark;
    if (latestMicros > known.latestMicros) known.latestMicros = latestMicros;
    return known;
  }

  #keep(session: Session, sequence: number, recorded: Recorded): void {
    if (sequence < session.mark) return;
    const page = pageOf(session, sequence) ?? this.#addPage(session, Math.floor(sequence / pageSequences));
    page.set(sequence, recorded);
    this.#renew(session, page);
  }

  #addPage({ name, pages }: Session, number: number): Page {
    const page = new Page(pageRow(this.#group, name, number), number);
    let at = pages.length;
    while (at > 0 && (pages[at - 1]?.number ?? 0) > number) at -= 1;
    pages.splice(at, 0, page);
    return page;
  }

  #renew(session: Session, page: Page): void {
    page.renew(session.mark, session.latestMicros);
    this.#change(page);
  }

  /** The page with the newest mark stays: it has a record at that mark or above. */
  #dropAnswered({ pages, mark }: Session): void {
    let count = 0;
    for (const page of pages) {
      if ((page.number + 1) * pageSequences > mark) break;
      this.#drop(page);
      count += 1;
    }
    if (count > 0) pages.splice(0, count);
  }

  #drop(page: Page): void {
    page.isGone = true;
    this.#change(page);
  }

  #change(page: Page): void {
    if (page.isChanged) return;
    page.isChanged = true;
    this.#changed = pushed(this.#changed, page);
  }
}

function pageOf({ pages }: Session, sequence: number): Page | undefined {
  const number = Math.floor(sequence / pageSequences);
  const last = pages.at(-1);
  return last?.number === number ? last : pages.findLast((page) => page.number === number);
}
