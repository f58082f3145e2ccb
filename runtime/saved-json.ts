import { TextError } from "./text-error.ts";

const advice = "check its quotes, commas, backslashes and brackets, and remove any comment or code fence";

/**
 * Parses JSON that a person saved. Unlike that of `JSON.parse`, the error never quotes the text, which may
 * hold a token.
 * @param line - the text's line, if it is one line of a longer file
 * @throws TextError
 */
export function parseSavedJson(file: string, text: string, line?: number): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    if (text.trim() === "") throw new TextError(file, line, "not JSON: it is empty");
    // V8 has the position only in the message, and not in every one.
    const position = / at position (\d+)(?: \(.*\))?$/.exec(String(error))?.[1];
    if (position === undefined) throw new TextError(file, line, `not JSON: ${advice}`);
    const lines = text.slice(0, Number(position)).split("\n");
    const column = (lines.at(-1) ?? "").length + 1;
    throw new TextError(file, line ?? lines.length, `not JSON at column ${column}: ${advice}`);
  }
}
