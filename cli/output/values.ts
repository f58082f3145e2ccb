import { plainText } from "#proto/responses";
import { asDocument, type Document } from "../api/documents.ts";
import { describeProblem } from "../exit-codes.ts";

export { bytesOf, plainText } from "#proto/responses";

/** Formats the result of one operation on a key. */
export function resultText(result: Document): string {
  const { error, value, deleted, expires, revision } = result;
  if (error !== undefined) return describeProblem(asDocument(error));
  if (typeof deleted === "boolean") return deleted ? "deleted" : "was absent";
  if (value === null) return "absent";
  if (value !== undefined) return plainText(value);
  return expires === undefined ? `revision ${revision}` : `expires ${expires}`;
}
