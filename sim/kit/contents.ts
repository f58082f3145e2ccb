import { createHash } from "node:crypto";
import { hexOf, type StoredValue } from "#proto";
import { textIn } from "#router/http";
import { isCount } from "../checker/values.ts";

const textMax = 60;

/** Returns a readable name that is unique to the key. */
export function nameOfKey(keyspace: string, key: Uint8Array): string {
  return `${keyspace === "default" ? "" : `${keyspace}: `}${textIn(key) ?? `bytes ${hexOf(key)}`}`;
}

/**
 * Returns a short, printable description that is unique to the stored value. Counter values are returned
 * unchanged.
 */
export function contentOf({ value, contentType }: Pick<StoredValue, "value" | "contentType">): string {
  const text = textIn(value);
  if (text !== undefined && isCount(text)) return text;
  const isShort = text !== undefined && text.length <= textMax;
  const hash = createHash("sha256").update(value).digest("hex").slice(0, 16);
  const named = isShort
    ? JSON.stringify(text)
    : `${value.length} bytes ${hash} ${JSON.stringify(text?.slice(0, 20) ?? "")}`;
  return `${named} as ${contentType}`;
}
