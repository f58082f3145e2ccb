/** What the readers of all formats share. @module */
import { InvalidRow, type JsonBytes, parseRow, type Row } from "#backup";
import { TextError } from "#runtime";
import type { Document } from "../../api/documents.ts";
import { type Setting, UsageError, type Values } from "../../args/setting.ts";
import { shellWord } from "../../output/shell.ts";
import { plainText } from "../../output/values.ts";
import type { Risk } from "./flags.ts";

/** Limit of a JSON record or a CSV row, in characters. The largest value has 11 Mi of them in base64. */
const recordLengthMax = 24 * 2 ** 20;
/** The names of columns or fields in one message. */
const listedMax = 20;

export interface NumberedRow {
  /** The position in the source, counted from 1 in the source's `unit`. */
  readonly number: number;
  readonly row: Row;
  /** An earlier row of the source has the same key. */
  readonly isRepeat?: boolean | undefined;
}

/** A numbered row in the form that a batch takes. */
export type BatchRow = Row & Omit<NumberedRow, "row">;

export function batchRowOf({ number, isRepeat, row }: NumberedRow): BatchRow {
  return { number, isRepeat, ...row };
}

export interface Source {
  /** The name in messages. It contains no password. */
  readonly name: string;
  /** Absent if the source has no order in which a user could find a position. */
  readonly unit?: "line" | "record" | "row";
  /** The content types are the reader's choice, so `--content-type` replaces them. */
  readonly hasDefaultTypes?: boolean;
  /** Decoded and valid rows. Iterating throws a TextError or a CommandError at the first bad one. */
  readonly rows: AsyncIterable<NumberedRow>;
}

/** Receives what the user must know besides the rows, and knows what the user has accepted. */
export interface Notes {
  log(text: string): void;
  warn(text: string): void;
  /**
   * Counts what is no data, or what the user has excluded.
   * @param reason - a field of `left_out` in the JSON output, so it must not change
   */
  leaveOut(reason: string, count?: number): void;
  /**
   * Counts keys that cannot be imported. The import fails unless `--skip` names their kind.
   * @param kind - a `reason` of `leaveOut`
   */
  cannotImport(kind: string, key: JsonBytes | undefined, count?: number): void;
  allows(risk: Risk): boolean;
}

/** The decoded text of a file. */
export interface TextInput {
  readonly name: string;
  /** The start of the text, for detection. `chunks` includes it. */
  readonly head: string;
  readonly chunks: AsyncIterable<string>;
}

/** A parser's position in a file, which names the current record in errors and limits its length. */
export class Position {
  #number: number;
  #length = 0;
  readonly #prefix: string;

  constructor(name: string, unit: "record" | "row", first = 1) {
    this.#prefix = `${name}, ${unit}`;
    this.#number = first;
  }

  get number(): number {
    return this.#number;
  }

  /** Ends the current record. */
  advance(): void {
    this.#number += 1;
    this.#length = 0;
  }

  /** Passes the text on until a record is too long, because a parser holds a whole record in memory. */
  async *limit(chunks: AsyncIterable<string>): AsyncIterable<string> {
    for await (const chunk of chunks) {
      if (this.#length > recordLengthMax)
        throw this.error(`longer than the limit of ${recordLengthMax / 2 ** 20} MiB`);
      this.#length += chunk.length;
      yield chunk;
    }
  }

  /**
   * @param fields - as in a line of `kvorum export`
   * @throws TextError if the cluster would reject them
   */
  row(fields: object, number: number = this.#number): NumberedRow {
    const row = parseRow(fields);
    if (row instanceof InvalidRow) throw this.error(row.message, number);
    return { number, row };
  }

  describe(number: number = this.#number): string {
    return `${this.#prefix} ${number}`;
  }

  error(cause: string, number?: number): TextError {
    return new TextError(this.describe(number), undefined, cause);
  }
}

/** Names a row in a message, as far as its source has positions. */
export function placeOf({ name, unit }: Source, number: number): string {
  return unit === undefined ? name : `${name}, ${unit} ${number}`;
}

/** Lists the first names of columns or fields for a message. */
export function listNames(names: readonly string[]): string {
  return names
    .slice(0, listedMax)
    .map((name) => `"${excerpt(name)}"`)
    .join(", ");
}

/**
 * The cause for a JSON record with fields that the import would drop, such as an expiry under another name.
 * @param skipped - the fields of `--skip-fields`
 * @returns undefined if it has none, or only null in them
 */
export function unknownFields(
  record: Document,
  known: readonly string[],
  skipped: readonly string[],
): string | undefined {
  const names = Object.keys(record).filter(
    (name) => !known.includes(name) && !skipped.includes(name) && record[name] !== null,
  );
  if (names.length === 0) return undefined;
  const unknown = `unknown field ${listNames(names)} (known: ${known.join(", ")})`;
  // Without a field such as `base64: true` or `encoding: "hex"`, the encoded text would be stored.
  if (names.some((name) => /base64|encod/i.test(name) || record[name] === "base64"))
    return `${unknown}: write each encoded value as "value":{"base64":"…"}, and then remove the field`;
  const flag = `--skip-fields ${[...skipped, ...names.slice(0, listedMax).map(excerpt)].map(shellWord).join(",")}`;
  return `${unknown}: rename it; or, if it affects neither the value nor its lifetime, pass ${flag}`;
}

/** Formats a key, a value or a name from the source for one line of a message. */
export function excerpt(text: unknown): string {
  const lengthMax = 64;
  const plain = plainText(text);
  return plain.length > lengthMax ? `${plain.slice(0, lengthMax)}…` : plain;
}

/** @throws UsageError if the command line has one of these flags, which would have no effect on `source` */
export function rejectFlags(values: Values, settings: readonly Setting<unknown>[], source: string): void {
  const given = settings.find((setting) => values.source(setting) === "flag");
  if (given !== undefined) throw new UsageError(`--${given.flag} does not apply to ${source}`);
}
