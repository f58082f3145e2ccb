import { plural } from "#runtime";
import { excerpt, listNames, type Notes, type NumberedRow, type Position } from "./source.ts";

/** The first cell of a last row that is imported only if the user says that it is data. */
const totalsLabels = ["Total", "TOTAL", "Grand Total", "Sum"];

/** Where a table has its keys and values. */
export interface Layout {
  /** The name of a column. */
  readonly key: string;
  /** Undefined: the value is the row as a JSON object. */
  readonly value: string | undefined;
  /** Undefined: the first row is the header. */
  readonly names: readonly string[] | undefined;
  /** Undefined: the user has not said whether the last row is data. */
  readonly footerRows: number | undefined;
}

/** @returns the index of the column with this name, or else of the only one that differs in case; or -1 */
export function findColumn(header: readonly string[], name: string): number {
  const names = header.map((cell) => cell.trim());
  if (names.includes(name)) return names.indexOf(name);
  const folded = names.map((each) => each.toLowerCase());
  const first = folded.indexOf(name.toLowerCase());
  return first === folded.lastIndexOf(name.toLowerCase()) ? first : -1;
}

/** A cell as the name of a column. A joined file's byte order mark keeps the parser from removing quotes. */
const bare = (cell: string): string => cell.trim().replace(/^"(.*)"$/, "$1");
const fold = (cell: string): string => bare(cell).toLowerCase();

interface Header {
  readonly names: readonly string[];
  readonly foldedNames: ReadonlySet<string>;
  readonly keyAt: number;
  readonly valueAt: number | undefined;
}

interface Cells {
  readonly number: number;
  readonly cells: readonly string[];
}

/** Turns the cells of a table into rows. A cell stays text, so that no number or date is misread. */
export class Table {
  readonly #layout: Layout;
  readonly #position: Position;
  readonly #notes: Notes;
  #header: Header | undefined;
  /** The latest rows, which may turn out to be the footer. */
  readonly #held: Cells[] = [];
  #hasPadding = false;

  /** @throws TextError if the given names lack a chosen column */
  constructor(layout: Layout, position: Position, notes: Notes) {
    this.#layout = layout;
    this.#position = position;
    this.#notes = notes;
    if (layout.names !== undefined) this.#setHeader(layout.names);
  }

  /**
   * Takes the row at the current position.
   * @returns the next row that is known to precede the footer, if there is one
   * @throws TextError
   */
  add(cells: readonly string[]): NumberedRow | undefined {
    if (cells.every((cell) => cell.trim() === "")) return undefined;
    if (this.#header === undefined) {
      this.#setHeader(cells.map((cell) => cell.trim()));
      return undefined;
    }
    this.#held.push({ number: this.#position.number, cells });
    const next = this.#held.length > (this.#layout.footerRows ?? 1) ? this.#held.shift() : undefined;
    return next && this.#decode(this.#header, next, false);
  }

  /**
   * @returns the last row, unless it belongs to the footer
   * @throws TextError
   */
  end(): NumberedRow | undefined {
    const [last] = this.#held;
    if (last === undefined || this.#header === undefined) return undefined;
    if (this.#layout.footerRows === undefined) return this.#decode(this.#header, last, true);
    this.#notes.leaveOut("footer", this.#held.length);
    return undefined;
  }

  #decode(header: Header, row: Cells, isLast: boolean): NumberedRow | undefined {
    const { names, keyAt, valueAt } = header;
    const { number, cells } = row;
    if (this.#isRepeatedHeader(header, row)) {
      this.#notes.leaveOut("repeated_header");
      return undefined;
    }
    const label = cells[0]?.trim() ?? "";
    if (isLast && totalsLabels.includes(label))
      throw this.#position.error(
        `the last row starts with "${label}": pass --skip-footer 1 to leave it out, or --skip-footer 0 to import it`,
        number,
      );
    const advice = isLast ? "; if this last row is not data, pass --skip-footer 1" : "";
    if (cells.length !== names.length)
      throw this.#position.error(
        `has ${plural(cells.length, "cell")}, but the table has ${plural(names.length, "column")}${advice}`,
        number,
      );
    const key = cells[keyAt] ?? "";
    if (key === "")
      throw this.#position.error(`the key column "${this.#layout.key}" is empty${advice}`, number);
    if (key !== key.trim() && !this.#notes.allows("padded_keys"))
      throw this.#position.error(
        `the key "${excerpt(key)}" has white space around it: remove that, or pass --allow padded_keys to store it`,
        number,
      );
    this.#checkPadding(valueAt === undefined ? cells : [cells[valueAt] ?? ""], number);
    return this.#position.row(
      valueAt === undefined
        ? { key, value: this.#objectOf(names, row), content_type: "application/json" }
        : { key, value: cells[valueAt], content_type: "text/plain; charset=utf-8" },
      number,
    );
  }

  /**
   * Joined files repeat their header.
   * @throws TextError for a header with other columns, because the rows below it would be misread
   */
  #isRepeatedHeader({ names, foldedNames, keyAt }: Header, { number, cells }: Cells): boolean {
    const keyName = fold(names[keyAt] ?? "");
    const folded = cells.map(fold);
    if (!folded.includes(keyName)) return false;
    if (cells.length === names.length && cells.every((cell, i) => bare(cell) === names[i])) return true;
    const shared = foldedNames.intersection(new Set(folded));
    if (2 * shared.size <= cells.length || this.#notes.allows("column_names")) return false;
    throw this.#position.error(
      "has the names of columns, but differs from the header: import joined files one by one, or pass --allow column_names if this row is data",
      number,
    );
  }

  #setHeader(names: readonly string[]): void {
    const { key, value } = this.#layout;
    const keyAt = this.#column(names, key);
    const valueAt = value === undefined ? undefined : this.#column(names, value);
    const used = new Set<string>();
    for (const [i, name] of names.entries()) {
      if (used.has(name)) throw this.#position.error(`two columns are named "${excerpt(name)}": rename one`);
      if (value === undefined ? name !== "" : i === keyAt || i === valueAt) used.add(name);
    }
    this.#header = { names, foldedNames: new Set(names.map(fold)), keyAt, valueAt };
  }

  #column(names: readonly string[], name: string): number {
    const at = findColumn(names, name);
    if (at >= 0) return at;
    throw this.#position.error(
      `no column "${name}" among ${listNames(names)}: the first row must be the header, unless --columns gives the names`,
    );
  }

  #objectOf(names: readonly string[], { number, cells }: Cells): string {
    const fields: string[] = [];
    for (const [i, name] of names.entries()) {
      if (name !== "") fields.push(`${JSON.stringify(name)}:${JSON.stringify(cells[i])}`);
      else if (cells[i] !== "")
        throw this.#position.error(`column ${i + 1} has a value, but no name in the header`, number);
    }
    return `{${fields.join(",")}}`;
  }

  #checkPadding(cells: readonly string[], number: number): void {
    if (this.#hasPadding || cells.every((cell) => cell === cell.trim())) return;
    this.#hasPadding = true;
    this.#notes.warn(`${this.#position.describe(number)}: white space around a cell is stored with it`);
  }
}
