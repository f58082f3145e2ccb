import type { Input, Timers } from "#backup";
import { parseSavedJson, TextError } from "#runtime";
import { decodeLines, type TextLine } from "#runtime/text";
import { asDocument } from "../../api/documents.ts";
import { plainRowOf } from "./plain-record.ts";
import type { NumberedRow, Source } from "./source.ts";
import { storeOf } from "./store-records.ts";

interface LineOptions {
  /** The user has named this format, so no line is taken for another store's. */
  readonly isDeclared: boolean;
  readonly skippedFields: readonly string[];
  readonly encoding: string | undefined;
}

/** Reads the lines of `kvorum export`. */
export function ndjsonSource(
  { name, chunks }: Input,
  { isDeclared, skippedFields, encoding }: LineOptions,
  clock: Timers,
): Source {
  function parse({ number, text }: TextLine): NumberedRow {
    if (/^\s*[[{]\s*$/.test(text))
      throw new TextError(name, number, "expected one complete object per line: convert the file with jq -c");
    const item = parseSavedJson(name, text, number);
    const row = plainRowOf(item, text, skippedFields, clock);
    if (typeof row !== "string") return { number, row };
    // For a line that `jq -c` has cut from another store's export, the usual remedies would store base64.
    const store = isDeclared ? undefined : storeOf(asDocument(item));
    if (store === undefined) throw new TextError(name, number, row);
    throw new TextError(
      name,
      number,
      `has the fields of an export that is in base64: pass --format ${store} to decode it, or --format kvorum if it is plain text`,
    );
  }

  async function* rows(): AsyncIterable<NumberedRow> {
    for await (const lines of decodeLines(name, chunks, encoding))
      for (const line of lines) yield parse(line);
  }
  return { name, unit: "line", rows: rows() };
}
