import { TextError } from "#runtime";
import type { Notes } from "./source.ts";

export const lineBreak: RegExp = /\r\n?|\n/;
const namedRowsMax = 10;

/**
 * Notices rows that have become part of one cell, because a cell starts with a stray quote and a later one
 * has another. The result is valid CSV, so only its shape shows the mistake: several of its lines have as
 * many cells as a row. In TSV that is an error, because its cells rarely contain tabs, and many programs do
 * not quote it. In CSV it is a warning, because an address with a comma and a line break has that shape too.
 */
export class QuoteCheck {
  readonly #name: string;
  readonly #delimiter: string;
  readonly #notes: Notes;
  #line: number;
  /** The number of cells in the first row that is not empty. */
  #width: number | undefined;
  /** The rows that look like several, and their lines. */
  readonly #joined = { rows: 0, lines: 0 };

  constructor(name: string, delimiter: string, firstLine: number, notes: Notes) {
    this.#name = name;
    this.#delimiter = delimiter;
    this.#line = firstLine;
    this.#notes = notes;
  }

  /**
   * Must receive every row of the parser, in order.
   * @throws TextError
   */
  check(cells: readonly string[]): void {
    const first = this.#line;
    if (this.#width === undefined && cells.some((cell) => cell.trim() !== "")) this.#width = cells.length;
    const lines = cells.join(this.#delimiter).split(lineBreak);
    this.#line += lines.length;
    if (lines.length === 1) return;
    const rows = lines.filter((line) => line.split(this.#delimiter).length >= (this.#width ?? 0));
    if (rows.length < 2) return;
    const cause =
      `quotes join lines ${first}-${this.#line - 1} into one row, although they look like several: ` +
      "pass --quoting none if quotes are text, or --quoting rfc4180 if they enclose cells";
    if (this.#delimiter === "\t") throw new TextError(this.#name, first, cause);
    this.#joined.rows += 1;
    this.#joined.lines += lines.length;
    if (this.#joined.rows <= namedRowsMax) this.#notes.warn(`${this.#name}, line ${first}: ${cause}`);
  }

  /** Reports the total, if the warnings have not named every row. */
  end(): void {
    const { rows, lines } = this.#joined;
    if (rows > namedRowsMax)
      this.#notes.warn(`${this.#name}: in all, quotes join ${lines} lines into ${rows} such rows`);
  }
}
