/** Defines which values are declared as JSON, and which of them a client can parse. @module */

const jsonType = /^[^;]*[/+]json\s*(?:;|$)/i;

/** Whether the media type ends in `/json` or `+json`. Its parameters, such as `charset`, have no effect. */
export function isJsonType(contentType: string): boolean {
  return jsonType.test(contentType);
}

/** Whether the bytes are one JSON text in UTF-8. A byte order mark may precede it, as RFC 8259 allows. */
export function isJson(value: Uint8Array): boolean {
  try {
    JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(value));
    return true;
  } catch {
    return false;
  }
}
