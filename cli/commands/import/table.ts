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

/** Turns the cells of a table into rows. A cell stays text, so that no number or date is misread. */
export class Table {
  readonly #layout: Layout;
  readonly #position: Position;
  readonly #notes: Notes;
  #names: readonly string[] | undefined;
  readonly #seen = new Set<string>();
  #seenLength = 0;
  #hasForgotten = false;
  #repeats: { count: number; readonly first: string } | undefined;
  #hasPaddedKey = false;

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
    const names = this.#names;
    if (names === undefined) {
      this.#setHeader(cells.map((cell) => cell.trim()));
      return undefined;
    }
    if (cells.length !== names.length)
      throw this.#position.error(
        `has ${plural(cells.length, "cell")}, but the table has ${plural(names.length, "column")}`,
      );
    // Concatenated files repeat their header.
    if (cells.every((cell, i) => cell.trim() === names[i])) {
      this.#notes.leaveOut("repeated_header");
      return undefined;
    }
    const { key: keyName, value: valueName } = this.#layout;
    const key = cells[names.indexOf(keyName)] ?? "";
    this.#checkKey(key);
    return this.#position.row(
      valueName === undefined
        ? { key, value: this.#objectOf(names, cells), content_type: "application/json" }
        : { key, value: cells[names.indexOf(valueName)], content_type: "text/plain; charset=utf-8" },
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
    const chosen = value === undefined ? [key] : [key, value];
    const missing = chosen.find((name) => !names.includes(name));
    if (missing !== undefined) {
      const listed = names
        .slice(0, listedMax)
        .map((name) => `"${excerpt(name)}"`)
        .join(", ");
      throw this.#position.error(
        `no column "${missing}" among ${listed}: the first row must be the header, unless --columns gives the names`,
      );
    }
    const used = new Set<string>();
    for (const name of names) {
      if (used.has(name)) throw this.#position.error(`two columns are named "${excerpt(name)}": rename one`);
      if (value === undefined ? name !== "" : chosen.includes(name)) used.add(name);
    }
    this.#names = names;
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

  #checkKey(key: string): void {
    if (key === "") throw this.#position.error(`the key column "${this.#layout.key}" is empty`);
    const describe = (): string => `${this.#position.describe()}: the key "${excerpt(key)}"`;
    if (!this.#hasPaddedKey && key !== key.trim()) {
      this.#hasPaddedKey = true;
      this.#notes.warn(`${describe()} keeps the white space around it, as every cell does`);
    }
    if (this.#seen.has(key)) {
      this.#repeats ??= { count: 0, first: `${describe()} is repeated` };
      this.#repeats.count += 1;
    } else if (this.#seen.size < seenKeysMax && this.#seenLength < seenLengthMax) {
      this.#seen.add(key);
      this.#seenLength += key.length;
    } else this.#hasForgotten = true;
  }
}
