import type { Input, Timers } from "#backup";
import { parseSavedJson, TextError } from "#runtime";
import { decodeLines, type TextLine } from "#runtime/text";
import { asDocument, type Document } from "../../api/documents.ts";
import { plainRowOf } from "./plain-record.ts";
import type { NumberedRow, Source } from "./source.ts";
import { decodeBase64, storeOf } from "./store-records.ts";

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
  let isPlain = isDeclared;

  /** `jq -c` turns another store's export into lines that are valid here too, but mean other bytes. */
  function rejectAmbiguous(item: Document, number: number): void {
    const store = storeOf(item);
    if (store === undefined) return;
    const value = item["value"] ?? item["Value"] ?? "";
    const encoded = store === "etcd" ? [item["key"], value] : [value];
    // One field that is not base64 shows that the file was decoded, or never came from that store.
    isPlain = encoded.some((field) => decodeBase64(field) === undefined);
    const readsTheSame = store === "consul" && item["value"] === "";
    if (isPlain || readsTheSame) return;
    throw new TextError(
      name,
      number,
      `looks like an export of ${store === "consul" ? "Consul" : store}, which is in base64: pass --format ${store} to decode it, or --format kvorum to store the text as it is`,
    );
  }

  function parse({ number, text }: TextLine): NumberedRow {
    if (/^\s*[[{]\s*$/.test(text))
      throw new TextError(name, number, "expected one complete object per line: convert the file with jq -c");
    const item = parseSavedJson(name, text, number);
    if (!isPlain) rejectAmbiguous(asDocument(item), number);
    const row = plainRowOf(item, text, skippedFields, clock);
    if (typeof row === "string") throw new TextError(name, number, row);
    return { number, row };
  }

  async function* rows(): AsyncIterable<NumberedRow> {
    for await (const lines of decodeLines(name, chunks, encoding))
      for (const line of lines) yield parse(line);
  }
  return { name, unit: "line", rows: rows() };
}
