import { plural } from "#runtime";
import { excerpt, type Notes, type NumberedRow, type Position } from "./source.ts";

/** Limits of the first keys, which are remembered in order to notice a key column that is not unique. */
const seenKeysMax = 250_000;
const seenLengthMax = 16 * 2 ** 20;
/** The names of columns that an error lists. */
const listedMax = 20;

/** Names of columns. */
export interface Layout {
  readonly key: string;
  /** Undefined: the value is the row as a JSON object. */
  readonly value: string | undefined;
  /** Undefined: the first row is the header. */
  readonly names: readonly string[] | undefined;
}

/** @returns the index of the column with this name, or else of the only one that differs in case; or -1 */
export function findColumn(header: readonly string[], name: string): number {
  const names = header.map((cell) => cell.trim());
  if (names.includes(name)) return names.indexOf(name);
  const folded = names.map((each) => each.toLowerCase());
  const first = folded.indexOf(name.toLowerCase());
  return first === folded.lastIndexOf(name.toLowerCase()) ? first : -1;
}

interface Header {
  readonly names: readonly string[];
  readonly keyAt: number;
  readonly valueAt: number | undefined;
}

/** Turns the cells of a table into rows. A cell stays text, so that no number or date is misread. */
export class Table {
  readonly #layout: Layout;
  readonly #position: Position;
  readonly #notes: Notes;
  #header: Header | undefined;
  readonly #seen = new Set<string>();
  #seenLength = 0;
  #hasForgotten = false;
  #repeats: { count: number; readonly first: string } | undefined;
  #hasPadding = false;

  /** @throws TextError if the given names lack a chosen column */
  constructor(layout: Layout, position: Position, notes: Notes) {
    this.#layout = layout;
    this.#position = position;
    this.#notes = notes;
    if (layout.names !== undefined) this.#setHeader(layout.names);
  }

  /**
   * @returns undefined for a header or an empty row
   * @throws TextError
   */
  decode(cells: readonly string[]): NumberedRow | undefined {
    if (cells.every((cell) => cell.trim() === "")) return undefined;
    if (this.#header === undefined) {
      this.#setHeader(cells.map((cell) => cell.trim()));
      return undefined;
    }
    const { names, keyAt, valueAt } = this.#header;
    if (cells.length !== names.length)
      throw this.#position.error(
        `has ${plural(cells.length, "cell")}, but the table has ${plural(names.length, "column")}`,
      );
    // Concatenated files repeat their header.
    if (cells.every((cell, i) => cell.trim() === names[i])) {
      this.#notes.leaveOut("repeated_header");
      return undefined;
    }
    const key = cells[keyAt] ?? "";
    this.#checkPadding(valueAt === undefined ? cells : [key, cells[valueAt] ?? ""]);
    this.#checkKey(key);
    return this.#position.row(
      valueAt === undefined
        ? { key, value: this.#objectOf(names, cells), content_type: "application/json" }
        : { key, value: cells[valueAt], content_type: "text/plain; charset=utf-8" },
    );
  }

  /** Reports the repeated keys. */
  end(): void {
    if (this.#repeats === undefined) return;
    const { count, first } = this.#repeats;
    const rows = `${this.#hasForgotten ? "at least " : ""}${plural(count, "row")}`;
    this.#notes.warn(`${first}; the last row of a key stays, which replaces ${rows} in all`);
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
    this.#header = { names, keyAt, valueAt };
  }

  #column(names: readonly string[], name: string): number {
    const at = findColumn(names, name);
    if (at >= 0) return at;
    const listed = names.slice(0, listedMax).map((each) => `"${excerpt(each)}"`);
    throw this.#position.error(
      `no column "${name}" among ${listed.join(", ")}: the first row must be the header, unless --columns gives the names`,
    );
  }

  #objectOf(names: readonly string[], cells: readonly string[]): string {
    const fields: string[] = [];
    for (const [i, name] of names.entries()) {
      if (name !== "") fields.push(`${JSON.stringify(name)}:${JSON.stringify(cells[i])}`);
      else if (cells[i] !== "")
        throw this.#position.error(`column ${i + 1} has a value, but no name in the header`);
    }
    return `{${fields.join(",")}}`;
  }

  #checkPadding(cells: readonly string[]): void {
    if (this.#hasPadding || cells.every((cell) => cell === cell.trim())) return;
    this.#hasPadding = true;
    this.#notes.warn(`${this.#position.describe()}: white space around a cell is stored with it`);
  }

  #checkKey(key: string): void {
    if (key === "") throw this.#position.error(`the key column "${this.#layout.key}" is empty`);
    if (this.#seen.has(key)) {
      this.#repeats ??= {
        count: 0,
        first: `${this.#position.describe()}: the key "${excerpt(key)}" is repeated`,
      };
      this.#repeats.count += 1;
    } else if (this.#seen.size < seenKeysMax && this.#seenLength < seenLengthMax) {
      this.#seen.add(key);
      this.#seenLength += key.length;
    } else this.#hasForgotten = true;
  }
}
