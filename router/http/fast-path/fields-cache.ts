import type { RequestFields } from "../server/exchange.ts";

/** Matches, up to its value, the header that differs in every write that has it. */
const varyingHeader = /\r\n(idempotency-key|kvorum-session): *(?=[!-~]+\r\n)/i;

/**
 * The last headers of a connection, as bytes and parsed. Clients usually repeat them, except for the value
 * that identifies a write, which keeps its length.
 */
export class FieldsCache<Fields extends RequestFields> {
  readonly #bytes: Buffer;
  readonly #fields: Fields;
  /** The name of the header that varies; empty if none does. */
  readonly #varyingName: string;
  readonly #varyingStart: number;
  readonly #varyingEnd: number;

  /** @param bytes - from the end of the request line to the end of the blank line; they are copied */
  constructor(bytes: Buffer, fields: Fields) {
    this.#bytes = Buffer.from(bytes);
    this.#fields = fields;
    const text = bytes.toString("latin1");
    const match = varyingHeader.exec(text);
    this.#varyingName = match?.[1]?.toLowerCase() ?? "";
    this.#varyingStart = match === null ? text.length : match.index + match[0].length;
    this.#varyingEnd = match === null ? text.length : text.indexOf("\r", this.#varyingStart);
  }

  get length(): number {
    return this.#bytes.length;
  }

  /** Returns the headers at `at`, or undefined if they must be parsed. */
  match(bytes: Buffer, at: number): Fields | undefined {
    const known = this.#bytes;
    const { length } = known;
    const start = this.#varyingStart;
    const end = this.#varyingEnd;
    if (at + length > bytes.length) return undefined;
    for (let i = 0; i < start; i++) if (bytes[at + i] !== known[i]) return undefined;
    if (start === end) return this.#fields;
    for (let i = end; i < length; i++) if (bytes[at + i] !== known[i]) return undefined;
    // Visible characters cannot change where a line ends, or need trimming.
    for (let i = at + start; i < at + end; i++) {
      const byte = bytes[i] as number;
      if (byte <= 0x20 || byte >= 0x7f) return undefined;
    }
    const headers = { ...this.#fields.headers };
    headers[this.#varyingName] = bytes.toString("latin1", at + start, at + end);
    return { ...this.#fields, headers };
  }
}
