/** What the readers of all formats share. @module */
import { parseRow, type Row } from "#backup";
import { TextError } from "#runtime";
import { type Setting, UsageError, type Values } from "../../args/setting.ts";
import { plainText } from "../../output/values.ts";

/** Limit of a JSON record or a CSV row, in characters. The largest value has 11 Mi of them in base64. */
const recordLengthMax = 24 * 2 ** 20;

export interface NumberedRow {
  /** The position in the source, counted from 1 in the source's `unit`. */
  readonly number: number;
  readonly row: Row;
}

export interface Source {
  /** The name in messages. It contains no password. */
  readonly name: string;
  /** Absent if the source has no order in which a user could find a position. */
  readonly unit?: "line" | "record" | "row";
  /** Decoded and valid rows. Iterating throws a TextError or a CommandError at the first bad one. */
  readonly rows: AsyncIterable<NumberedRow>;
}

/** Receives what the user must know besides the rows. */
export interface Notes {
  warn(text: string): void;
  /** @param reason - a field of `left_out` in the JSON output, so it must not change */
  leaveOut(reason: string, count?: number): void;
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
  #number = 1;
  #length = 0;
  readonly #prefix: string;

  constructor(name: string, unit: "record" | "row") {
    this.#prefix = `${name}, ${unit}`;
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
  row(fields: object): NumberedRow {
    const row = parseRow(fields);
    if (typeof row === "string") throw this.error(row);
    return { number: this.#number, row };
  }

  describe(number: number = this.#number): string {
    return `${this.#prefix} ${number}`;
  }

  error(cause: string, number?: number): TextError {
    return new TextError(this.describe(number), undefined, cause);
  }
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
