import { keyAfter } from "#proto";
import type { Range } from "#storage";
import type { RowSource } from "./ranges.ts";

/** Counts the rows that a command visits, so that its end does not depend on the engine's pages (R38). */
export class Budget {
  visitedRows = 0;
  #rows: number;
  #bytes: number;
  readonly #endsWithPage: boolean;

  /**
   * @param endsWithPage - for reads only: a walk also ends where its source cuts a page short. A source of
   * earlier rows does that when it has read too many versions (R13).
   */
  constructor(
    rows: number,
    bytes: number,
    { endsWithPage = false }: { readonly endsWithPage?: boolean } = {},
  ) {
    this.#endsWithPage = endsWithPage;
    this.#rows = rows;
    this.#bytes = bytes;
  }

  get isSpent(): boolean {
    return this.#rows <= 0 || this.#bytes <= 0;
  }

  /** A budget with what is left of this one. */
  copy(): Budget {
    return new Budget(this.#rows, this.#bytes, { endsWithPage: this.#endsWithPage });
  }

  /** Counts a row of this size. */
  spendRow(bytes: number): void {
    this.visitedRows += 1;
    this.#rows -= 1;
    this.#bytes -= bytes;
  }

  /** Counts a seek as some rows. */
  spendSeek(): void {
    this.#rows -= 8;
  }

  /** Counts bytes that a visit has read beside its row. */
  spendBytes(bytes: number): void {
    this.#bytes -= bytes;
  }

  /**
   * Visits rows until the budget is spent.
   * @returns the last one, or undefined if the range ended first
   */
  walk(
    batch: RowSource,
    range: Range,
    visit: (row: Uint8Array, value: Uint8Array) => void,
    reverse = false,
  ): Uint8Array | undefined {
    for (let rest = range; ;) {
      const { rows, finished } = batch.scan(rest, { limit: this.#rows, maxBytes: this.#bytes, reverse });
      for (let i = 0; i < rows.length; i += 2) {
        const row = rows[i] as Uint8Array;
        const value = rows[i + 1] as Uint8Array;
        visit(row, value);
        this.spendRow(row.length + value.length);
        if (this.isSpent) return row;
      }
      const last = rows.at(-2);
      if (finished || last === undefined) return undefined;
      if (this.#endsWithPage) return last;
      rest = reverse ? { ...rest, end: last } : { ...rest, start: keyAfter(last) };
    }
  }
}
