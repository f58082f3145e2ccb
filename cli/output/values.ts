import { asDocument, type Document } from "../api/documents.ts";
import { describeProblem } from "../exit-codes.ts";

/** Formats the result of one operation on a key. */
export function resultText(result: Document): string {
  const { error, value, deleted, expires, revision } = result;
  if (error !== undefined) return describeProblem(asDocument(error));
  if (typeof deleted === "boolean") return deleted ? "deleted" : "was absent";
  if (value === null) return "absent";
  if (value !== undefined) return plainText(value);
  return expires === undefined ? `revision ${revision}` : `expires ${expires}`;
}

const escapes: Readonly<Record<string, string>> = { "\n": "\\n", "\r": "\\r", "\t": "\\t" };

/** Formats a key or value as one line: control characters are escaped, and binary data is shown as base64. */
export function plainText(value: unknown): string {
  if (typeof value === "string") {
    return value.replace(/\p{Cc}/gu, (control) => escapes[control] ?? `\\x${hexOf(control)}`);
  }
  const { base64 } = asDocument(value);
  return typeof base64 === "string" ? `base64:${base64}` : String(value);
}

function hexOf(control: string): string {
  return control.charCodeAt(0).toString(16).padStart(2, "0");
}

/** Decodes a key or value from its JSON form: a string or `{"base64":"…"}`. */
export function bytesOf(value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return value;
  const { base64 } = asDocument(value);
  return typeof base64 === "string" ? Buffer.from(base64, "base64") : Buffer.from(String(value));
}
