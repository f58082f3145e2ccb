import { TextError } from "./saved-text.ts";

/**
 * Parses JSON that a person saved. Unlike `JSON.parse`, the error always has a position and never quotes the
 * text, which may hold a token.
 * @param firstLine - the number of the text's first line in the file
 * @throws TextError
 */
export function parseSavedJson(file: string, text: string, firstLine = 1): unknown {
  try {
    return JSON.parse(text);
  } catch {
    if (text.trim() === "") throw new TextError(file, undefined, "not JSON: it is empty");
    const at = errorOffset(text);
    const lines = text.slice(0, at).split("\n");
    const column = (lines.at(-1) ?? "").length + 1;
    const cause = causeOf(text.slice(0, at), text.slice(at));
    throw new TextError(file, firstLine + lines.length - 1, `not JSON at column ${column}: ${cause}`);
  }
}

/**
 * The length of the longest prefix that can be continued to valid JSON. V8 omits the position from some
 * errors.
 */
function errorOffset(text: string): number {
  let good = 0;
  let bad = text.length + 1;
  while (bad - good > 1) {
    const middle = (good + bad) >>> 1;
    if (failure(text.slice(0, middle)) === "invalid") bad = middle;
    else good = middle;
  }
  return good;
}

/** A SyntaxError has its position only in its text. The result shapes a message, never what is accepted. */
function failure(text: string): "incomplete" | "invalid" | undefined {
  try {
    JSON.parse(text);
    return undefined;
  } catch (error) {
    const message = error instanceof Error ? error.message : "";
    const position = Number(/ at position (\d+)(?: \(.*\))?$/.exec(message)?.[1]);
    return message === "Unexpected end of JSON input" || position >= text.length ? "incomplete" : "invalid";
  }
}

function causeOf(before: string, rest: string): string {
  if (rest === "") return "it ends before the value is complete";
  if (failure(before) === undefined && !/^(?:\/[/*]|#)/.test(rest)) return "text follows the complete value";
  if (/\\(?:u[\da-f]{0,3})?$/i.test(before.slice(-5))) return "write a backslash in a string as \\\\";
  if (/^(?:\/[/*]|#)/.test(rest)) return "JSON has no comments";
  if (/^[}\]]/.test(rest) && before.trimEnd().endsWith(",")) return "remove the comma before the bracket";
  if (/^['‘’“”„]/.test(rest)) return 'strings need straight double quotes (")';
  if (rest.startsWith("\n")) return "the line ends inside a string or a word";
  if (/^[^\x20-\x7e]/.test(rest)) {
    const code = (rest.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0");
    return `unexpected character U+${code}`;
  }
  return "unexpected character; check the quotes, commas and colons before it";
}
