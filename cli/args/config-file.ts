import { isDocument } from "#proto/responses";
import { parseSavedJson, TextError } from "#runtime";
import { decodeText } from "#runtime/text";
import { type ConfigFile, UsageError } from "./setting.ts";

/**
 * Parses the file of `--config`.
 * @throws UsageError unless it holds a JSON object
 */
export function parseConfigFile(path: string, bytes: Uint8Array): ConfigFile {
  try {
    const text = decodeText(path, bytes);
    const keys = parseSavedJson(path, text);
    if (!isDocument(keys)) throw new UsageError(`${path}: expected a JSON object`);
    return { path, keys, lines: linesOfKeys(text) };
  } catch (error) {
    throw error instanceof TextError ? new UsageError(error.message) : error;
  }
}

/** Finds each top-level key's line in valid JSON. Of repeated keys the last counts, as in `JSON.parse`. */
function linesOfKeys(text: string): ReadonlyMap<string, number> {
  const lines = new Map<string, number>();
  let line = 1;
  let depth = 0;
  for (const [token, key] of text.matchAll(
    /("[^"\\]*(?:\\.[^"\\]*)*")(?=\s*:)|"[^"\\]*(?:\\.[^"\\]*)*"|[{}\n]/g,
  )) {
    if (token === "\n") line += 1;
    else if (token === "{") depth += 1;
    else if (token === "}") depth -= 1;
    else if (key !== undefined && depth === 1) lines.set(JSON.parse(key), line);
  }
  return lines;
}
