/** Keeps a value that is declared as JSON, but is none, from replacing one that clients can read. @module */
import { bytesOf } from "../../output/values.ts";

const decoder = new TextDecoder("utf-8", { fatal: true });

export function isJsonType(type: string | undefined): boolean {
  return /^[^;]*[/+]json\s*(?:;|$)/i.test(type ?? "");
}

/**
 * Whether the client can parse the value, which it can after a byte order mark too.
 * @param value - bytes, or text or base64 as in the API's JSON
 */
export function isJson(value: unknown): boolean {
  try {
    JSON.parse(decoder.decode(bytesOf(value)));
    return true;
  } catch {
    return false;
  }
}
