/** Decodes a record with the fields of `kvorum export`, from NDJSON or a JSON array. @module */
import { exceedsTtlLimit, InvalidRow, parseRow, type Row, rowFields, type Timers } from "#backup";
import { asDocument, type Document } from "../../api/documents.ts";
import { withJsonValue } from "./json-value.ts";
import { excerpt, missingField, unknownFields } from "./source.ts";

/**
 * @param text - the JSON that `item` was parsed from
 * @returns the row, or the cause for which the record is none
 */
export function plainRowOf(
  item: unknown,
  text: string,
  skippedFields: readonly string[],
  clock: Timers,
): Row | string {
  const record = asDocument(item);
  const row = parseRow(withJsonValue(record, text) ?? item);
  if (row instanceof InvalidRow) return causeOf(row, record);
  if (exceedsTtlLimit(row, clock)) return '"expires" is more than 3650 days ahead';
  return unknownFields(record, rowFields, skippedFields) ?? row;
}

/** The cause of an invalid record, with a remedy if it has no key or no value. */
function causeOf({ missing, message }: InvalidRow, item: Document): string {
  if (missing !== undefined) return missingField(missing, item);
  if (item["value"] !== null) return message;
  return `"value" of the key "${excerpt(item["key"])}" is null: remove it, or write "value":"null","content_type":"application/json"`;
}
