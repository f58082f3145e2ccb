/**
 * Follows the cursor of `POST /v1/undo`, and adds up its pages, for the client and for the command.
 * @module
 */
import type { ApiType } from "#proto";

/** What a run needs of a page. */
type CountedPage = Pick<ApiType<"UndoPage">, "counts" | "written" | "first" | "earliest" | "cursor">;

/**
 * One undo or dry run. Only the pages that arrive are added. A page that is repeated with the same cursor and
 * action counts the keys of its lost attempts too, so the sums of a finished run are exact (R139).
 */
export class UndoRun<Page extends CountedPage> {
  /** The commit time of the first selected change. */
  first: number | undefined;
  /** The start of the window. */
  earliest = 0;
  last: Page | undefined;
  /** The keys of each result. */
  readonly counts: Record<string, number> = {};
  /** The keys that the pages which arrived have reverted. */
  written = 0;
  readonly #send: (cursor: string | undefined) => Promise<Page>;

  /** @param send - requests a page, and repeats it as often as its caller allows */
  constructor(send: (cursor: string | undefined) => Promise<Page>) {
    this.#send = send;
  }

  get isFinished(): boolean {
    return this.last !== undefined && !this.last.cursor;
  }

  /**
   * A lower bound of the keys that an unfinished run has reverted. `counts` lacks those that pages have
   * written beyond their cursors, and `written` lacks those of lost attempts.
   */
  get reverted(): number {
    const { restored = 0, deleted = 0 } = this.counts;
    return Math.max(this.written, restored + deleted);
  }

  async next(): Promise<Page> {
    const page = await this.#send(this.last?.cursor ?? undefined);
    const { counts, written, first = this.first, earliest } = page;
    this.last = page;
    this.written += written;
    this.first = first && Math.min(this.first ?? first, first);
    this.earliest = Math.max(this.earliest, earliest);
    for (const [result, keys] of Object.entries(counts))
      this.counts[result] = (this.counts[result] ?? 0) + keys;
    return page;
  }
}
