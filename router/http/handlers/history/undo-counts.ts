/**
 * Decides how many keys each request of an undo adds to the audit log (R84).
 * @module
 */
import { setNewest } from "#runtime";

/** The undos that a server remembers. The least recently continued one is forgotten. */
const undosMax = 1_000;

export interface ServedPage {
  /** The cursor of the request; undefined for a first page. */
  readonly cursor: string | undefined;
  /** The keys that the request has written. */
  readonly written: number;
  /** The keys that it reports as reverted, including those that earlier requests have written. */
  readonly reported: number;
  /** A shard has not responded to a write in time. */
  readonly isInDoubt: boolean;
}

interface Sums {
  readonly written: number;
  /** The keys that the pages before `last` have reported. */
  readonly reportedBefore: number;
  readonly last: ServedPage;
  readonly hasDoubt: boolean;
  readonly audited: number;
}

/**
 * A request counts the keys that it has written, because its repeat reports them again, perhaps on another
 * server. A write without a response shows only in a later report, so after one, the reports count too.
 */
export class UndoCounts {
  readonly #undos = new Map<string, Sums>();

  /**
   * @param name - identifies the undo
   * @returns the keys that no earlier request has counted
   */
  add(name: string, page: ServedPage): number {
    const sums = this.#undos.get(name);
    const written = (sums?.written ?? 0) + page.written;
    const reportedBefore = reportedBeforePage(sums, page);
    const hasDoubt = sums?.hasDoubt === true || page.isInDoubt;
    const before = sums?.audited ?? 0;
    const audited = Math.max(before, written, hasDoubt ? reportedBefore + page.reported : 0);
    setNewest(this.#undos, name, { written, reportedBefore, last: page, hasDoubt, audited }, undosMax);
    return audited - before;
  }
}

/** The report of a repeated page replaces the earlier one. */
function reportedBeforePage(sums: Sums | undefined, { cursor }: ServedPage): number {
  if (sums === undefined || cursor === undefined) return 0;
  return sums.reportedBefore + (cursor === sums.last.cursor ? 0 : sums.last.reported);
}
