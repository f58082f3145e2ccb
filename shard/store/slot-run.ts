import { keyText, type Rows } from "#storage";

/** The offset of the user's key in a row key of a hash keyspace: after the keyspace id and the slot. */
export const userKeyAt = 6;

/** The rows that a page has read from one slot so far, in scan order. It has at least one. */
export class SlotRun implements Rows {
  readonly rows: Uint8Array[] = [];
  finished = false;
  /** The user key of the last row, with one character per byte. */
  last = "";
  /** The reads after the first. */
  extensions = -1;
  /** The user keys of the rows, in the same form. */
  readonly #keys: string[] = [];
  #counted = 0;

  constructor(first: Rows) {
    this.extend(first);
  }

  extend({ rows, finished }: Rows): void {
    for (let i = 0; i < rows.length; i += 2) {
      const key = rows[i] as Uint8Array;
      this.last = keyText(key).slice(userKeyAt);
      this.#keys.push(this.last);
      this.rows.push(key, rows[i + 1] as Uint8Array);
    }
    this.finished = finished;
    this.extensions += 1;
  }

  /** Adds to `total` the leading rows that satisfy `holds`, except those that earlier calls have added. */
  countWhile(holds: (key: string) => boolean, total: { rows: number; bytes: number }): void {
    for (; this.#counted < this.#keys.length && holds(this.#keys[this.#counted] as string); this.#counted++) {
      total.rows += 1;
      total.bytes += (this.rows[2 * this.#counted + 1] as Uint8Array).length;
    }
  }
}
