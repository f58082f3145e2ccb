/**
 * Shows and edits values without changing a byte that the user did not change.
 * @module
 */
import { isWellFormed, utf8Of } from "#client/internal";
import { isJsonType } from "#client/shared";

export type Format = "json" | "text" | "hex";

/** A browser needs seconds to lay out more. */
export const shownBytesMax = 128 * 1024;
const indentDepthMax = 32;

/**
 * The formats that show a value faithfully, best first. A text field would hide control characters and turn
 * CR LF into LF, so such a value is not text.
 */
export function formatsOf(value: Uint8Array, contentType: string): readonly [Format, ...Format[]] {
  const text = utf8Of(value);
  if (text === undefined || /[^\P{Cc}\t\n]/u.test(text)) return ["hex"];
  if (value.length > shownBytesMax || jsonError(text) !== undefined) return ["text", "hex"];
  if (isJsonType(contentType)) return ["json", "text", "hex"];
  // Text that happens to be JSON can be read indented, but is edited as text.
  return /^\s*[[{]/.test(text) ? ["text", "json", "hex"] : ["text", "hex"];
}

/** A warning about a value that has the content type of JSON, and is none. */
export function jsonWarningOf(value: Uint8Array, contentType: string): string | undefined {
  const error = isJsonType(contentType) ? jsonError(new TextDecoder().decode(value)) : undefined;
  return error && `This is not valid JSON, so a client that reads it as JSON fails: ${error}`;
}

/** At most `shownBytesMax` of a value. */
export function viewOf(value: Uint8Array, format: Format): string {
  const shown = value.subarray(0, shownBytesMax);
  if (format === "hex") return hexDump(shown);
  const text = new TextDecoder("utf-8", { ignoreBOM: true }).decode(shown, { stream: true });
  return format === "json" ? indentJson(text) : text;
}

/** The content of the editor. JSON keeps its stored layout. */
export function draftOf(value: Uint8Array, format: Format): string {
  return format === "hex" ? rowsOf(value).map(hexOf).join("\n") : (utf8Of(value) ?? "");
}

/** @returns the bytes to store, or a message that says what is wrong with the draft */
export function encodeDraft(draft: string, format: Format): Uint8Array | string {
  if (format === "hex") return parseHex(draft) ?? "Hex needs two of the digits 0–9 and a–f for each byte.";
  if (!isWellFormed(draft)) return "The text has an unpaired surrogate.";
  const error = format === "json" ? jsonError(draft) : undefined;
  return error === undefined ? new TextEncoder().encode(draft) : `This is not valid JSON: ${error}`;
}

export function parseHex(text: string): Uint8Array | undefined {
  const digits = text.replace(/\s+/g, "");
  if (digits.length % 2 !== 0 || /[^0-9a-f]/i.test(digits)) return undefined;
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

function jsonError(text: string): string | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/**
 * Changes only the white space of valid JSON. Parsing it would round large numbers and drop repeated names.
 */
function indentJson(text: string): string {
  let depth = 0;
  const line = (): string => `\n${"  ".repeat(Math.min(depth, indentDepthMax))}`;
  return text.replace(/"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|\s+/g, (token) => {
    if (token.startsWith('"')) return token;
    if (token === "{" || token === "[") depth += 1;
    if (token === "}" || token === "]") depth -= 1;
    if (token === "{" || token === "[" || token === ",") return token + line();
    if (token === "}" || token === "]") return line() + token;
    return token === ":" ? ": " : token.replace(/\s/g, "");
  });
}

function hexDump(value: Uint8Array): string {
  const charOf = (byte: number): string => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : ".");
  return rowsOf(value)
    .map(
      (row, i) =>
        `${(i * 16).toString(16).padStart(6, "0")}  ${hexOf(row).padEnd(47)}  ${Array.from(row, charOf).join("")}`,
    )
    .join("\n");
}

function rowsOf(value: Uint8Array): Uint8Array[] {
  return Array.from({ length: Math.ceil(value.length / 16) }, (_, i) => value.subarray(i * 16, (i + 1) * 16));
}

function hexOf(row: Uint8Array): string {
  return Array.from(row, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
}

type Ending = { readonly expires?: Date; readonly lease?: string } | null;

/**
 * Whether overwriting `current` stores permanently a key that had a TTL or a lease when editing began. Null
 * is absent.
 */
export function becomesPermanent(base: Ending, current: Ending): boolean {
  const ends = (entry: Ending): boolean => (entry?.expires ?? entry?.lease) !== undefined;
  return ends(base) && !ends(current);
}
