import { badParameter, decodeBytes, decodeText, Query } from "#router/http";

/**
 * The query parameters of a request to a compatibility API. As in the original systems, unknown parameters
 * are ignored and the first occurrence of a repeated parameter wins.
 */
export class Parameters {
  readonly #raw = new Map<string, string>();
  /** The `timeout` parameter, as in the main API. */
  readonly timeoutMs: number;

  /** @throws Problem bad_parameter */
  constructor(query: string) {
    for (const part of query.split("&")) {
      const [, rawName = "", value = ""] = /^([^=]*)=?(.*)$/s.exec(part) ?? [];
      const name = decodeText(rawName, true);
      if (name !== undefined && !this.#raw.has(name)) this.#raw.set(name, value);
    }
    const timeout = this.#raw.get("timeout");
    this.timeoutMs = Query.parse(timeout === undefined ? "" : `timeout=${timeout}`, ["timeout"]).timeoutMs();
  }

  has(name: string): boolean {
    return this.#raw.has(name);
  }

  /** @throws Problem bad_parameter */
  bytes(name: string): Uint8Array | undefined {
    const raw = this.#raw.get(name);
    if (raw === undefined) return undefined;
    const bytes = decodeBytes(raw, true);
    if (bytes !== undefined) return bytes;
    throw badParameter(name, "% must be followed by two hex digits");
  }

  /** @throws Problem bad_parameter */
  text(name: string): string | undefined {
    const raw = this.#raw.get(name);
    if (raw === undefined) return undefined;
    const text = decodeText(raw, true);
    if (text !== undefined) return text;
    throw badParameter(name, "must be percent-encoded UTF-8");
  }
}
