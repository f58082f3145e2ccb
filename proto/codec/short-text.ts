const cache: string[] = new Array<string>(64).fill("");

/**
 * Decodes the UTF-8 text from `start` to `end`, with a small intern cache. It suits a few strings that recur
 * often, such as content types: a cache hit costs a comparison and no allocation.
 */
export function shortText(bytes: Uint8Array, start: number, end: number): string {
  const slot = (end - start + 7 * (bytes[end - 1] ?? 0)) & 63;
  const candidate = cache[slot] ?? "";
  if (equalsAscii(candidate, bytes, start, end)) return candidate;
  const text = Buffer.from(bytes.buffer, bytes.byteOffset + start, end - start).toString("utf8");
  cache[slot] = text;
  return text;
}

/** Compares ASCII only; other strings never hit the cache. */
function equalsAscii(text: string, bytes: Uint8Array, start: number, end: number): boolean {
  if (text.length !== end - start) return false;
  for (let i = 0; i < text.length; i++) {
    const byte = bytes[start + i] ?? 0;
    if (byte >= 0x80 || text.charCodeAt(i) !== byte) return false;
  }
  return true;
}
