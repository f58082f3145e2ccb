import { TextError } from "#runtime";

export const lineBreak: RegExp = /\r\n?|\n/;
const digits = /^\s*\d+\s*$/;
/** A number with separators in prose. One that starts a line may be a key and a cell instead. */
const amount = /(?<=[\p{Sc} ])\d{1,3}(,\d{3})+\b/gu;

/**
 * Rejects rows that have become part of one cell, because a cell starts with a stray quote and a later one
 * ends with another. The result is valid CSV, so only its shape shows the mistake: its lines look like rows.
 * The lines of an address, a letter or indented JSON do not, although they contain commas.
 */
export class QuoteCheck {
  readonly #name: string;
  readonly #delimiter: string;
  #line: number;
  /** The number of cells in the first row that is not empty. */
  #width: number | undefined;
  /** A cell has started with a space, so a space after a delimiter is no sign of prose. */
  #isPadded: boolean;
  /** All keys so far are numbers. */
  #hasNumericKeys = true;

  constructor(name: string, delimiter: string, isPadded: boolean, firstLine: number) {
    this.#name = name;
    this.#delimiter = delimiter;
    this.#isPadded = isPadded;
    this.#line = firstLine;
  }

  /**
   * Must receive every row of the parser, in order.
   * @param keyAt - the index of the key column; undefined up to and including the header
   * @throws TextError
   */
  check(cells: readonly string[], keyAt: number | undefined): void {
    const first = this.#line;
    const lines = cells.join(this.#delimiter).split(lineBreak);
    this.#line += lines.length;
    if (cells.every((cell) => cell.trim() === "")) return;
    this.#width ??= cells.length;
    this.#isPadded ||= cells.some((cell) => cell.startsWith(" "));
    if (keyAt !== undefined) this.#hasNumericKeys &&= digits.test(cells[keyAt] ?? "");
    if (lines.length === 1 || !this.#areRows(lines, this.#width, keyAt)) return;
    throw new TextError(
      this.#name,
      first,
      `quotes join lines ${first}-${this.#line - 1} into one row, although they look like several: ` +
        "pass --quoting none if quotes are text, or --quoting rfc4180 if they enclose cells",
    );
  }

  #areRows(lines: readonly string[], width: number, keyAt: number | undefined): boolean {
    // A cell rarely contains a tab.
    if (this.#delimiter === "\t") return lines.filter((line) => line.split("\t").length >= width).length > 1;
    const rows = lines.map((line) => this.#cellsOf(line));
    const isRow = (cells: readonly string[] = []): boolean =>
      cells.length >= width &&
      (keyAt === undefined || !this.#hasNumericKeys || digits.test(cells[keyAt] ?? ""));
    // A line that only ends with a comma is no evidence.
    const filled = rows.filter((cells) => cells.filter((cell) => cell.trim() !== "").length > 1);
    const last = rows.at(-1) ?? [];
    if (isRow(rows[0]) && isRow(last) && (width > 2 || filled.includes(last))) return true;
    // The first or the last row may be malformed too.
    return filled.filter((cells) => cells.length === width).length > 2;
  }

  /** The cells of a line if quotes were text. In prose, a space follows a comma, or it is in an amount. */
  #cellsOf(line: string): readonly string[] {
    const cells: string[] = [];
    for (const piece of line.replaceAll(amount, "0").split(this.#delimiter)) {
      const isProse = cells.length > 0 && !this.#isPadded && piece.startsWith(" ");
      cells.push(isProse ? cells.pop() + this.#delimiter + piece : piece);
    }
    return cells;
  }
}
