import { badParameter, decodeBytes, decodeText, Query } from "#router/http";

/**
 * The query of another system's request. As there, what nobody knows is passed over; of a parameter that is given several
 * times the first counts.
 */
export class Parameters {
  readonly #raw = new Map<string, string>();
  /** How long the client waits: `timeout`, as in the API. */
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
    return decodeText(raw, true) ?? fail(name, "must be percent-encoded UTF-8");
  }

  /** A whole number, not negative. @throws Problem bad_parameter */
  whole(name: string): number | undefined {
    const text = this.text(name);
    if (text === undefined) return undefined;
    const number = /^\d{1,16}$/.test(text) ? Number(text) : Number.NaN;
    return Number.isSafeInteger(number) ? number : fail(name, "must be a non-negative integer");
  }
}

function fail(name: string, why: string): never {
  throw badParameter(name, why);
}
