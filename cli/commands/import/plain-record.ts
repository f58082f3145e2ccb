/** Decodes a record with the fields of `kvorum export`, from NDJSON or a JSON array. @module */
import { exceedsTtlLimit, InvalidRow, parseRow, type Row, rowFields, type Timers } from "#backup";
import { asDocument, type Document } from "../../api/documents.ts";
import { withJsonValue } from "./json-value.ts";
import { excerpt, listNames, unknownFields } from "./source.ts";

/**
 * @param text - the JSON that `item` was parsed from
 * @param filter - the start of the jq filter that yields the records of the file
 * @returns the row, or the cause for which the record is none
 */
export function plainRowOf(
  item: unknown,
  text: string,
  skippedFields: readonly string[],
  clock: Timers,
  filter = "",
): Row | string {
  const record = asDocument(item);
  const row = parseRow(withJsonValue(record, text) ?? item);
  if (row instanceof InvalidRow) return causeOf(row, record, filter);
  if (exceedsTtlLimit(row, clock)) return '"expires" is more than 3650 days ahead';
  return unknownFields(record, rowFields, skippedFields) ?? row;
}

/** The cause of an invalid record, with a remedy if it has no key or no value. */
function causeOf({ missing, message }: InvalidRow, item: Document, filter: string): string {
  if (missing !== undefined) {
    const fields = Object.keys(item);
    const found = fields.length === 0 ? "" : ` among ${listNames(fields)}`;
    const id = missing === "key" ? "id" : "key";
    return `${message}${found}: to store each whole record under its "${id}", convert the file with jq -c '${filter}{key: (.${id} | tostring), value: .}'`;
  }
  if (item["value"] !== null) return message;
  return `"value" of the key "${excerpt(item["key"])}" is null: remove it, or write "value":"null","content_type":"application/json"`;
}
