import { parseDurationMs, ttlMsMax } from "#proto";
import { Problem } from "../api/problem.ts";
import { bytesIn, textIn } from "./byte-values.ts";
import { checkKey } from "./data-request.ts";
import { readLeaseId } from "./lease-id.ts";

/** Whether the value is a JSON object or a MessagePack map. */
export function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null && !Array.isArray(value) && !ArrayBuffer.isView(value);
}

/** Reads the fields of one operation or condition. Each method throws a `Problem` that names the field. */
export class OperationFields {
  readonly #fields: Readonly<Record<string, unknown>>;

  constructor(value: unknown, known: readonly string[]) {
    if (!isObject(value)) throw new Problem("bad_request", "expected an object of fields");
    for (const name of Object.keys(value))
      if (!known.includes(name)) bad(name, `unknown; expected one of ${known.join(", ")}`);
    this.#fields = value;
  }

  has(name: string): boolean {
    return this.#fields[name] !== undefined;
  }

  key(): Uint8Array {
    const key = this.bytes("key");
    checkKey(key);
    return key;
  }

  bytes(name: string): Uint8Array {
    return bytesIn(this.#fields[name]) ?? bad(name, 'must be text or {"base64":"…"}');
  }

  boolean(name: string): boolean {
    const value = this.#fields[name];
    return typeof value === "boolean" ? value : bad(name, "must be true or false");
  }

  integer(name: string, min = 0): number {
    const value = this.#fields[name];
    if (typeof value === "number" && Number.isSafeInteger(value) && value >= min) return value;
    return bad(name, `must be an integer from ${min} to ${Number.MAX_SAFE_INTEGER}`);
  }

  lease(): string {
    return readLeaseId(textIn(this.#fields["lease"]), 'field "lease"');
  }

  ttlMs(): number {
    const text = textIn(this.#fields["ttl"]);
    const ms = text === undefined ? undefined : parseDurationMs(text);
    if (ms !== undefined && ms > 0 && ms <= ttlMsMax) return ms;
    return bad("ttl", "must be a positive integer with a unit (ms, s, m, h or d), at most 3650d");
  }

  /** Only characters that are valid in a header are allowed, because a GET returns this as `Content-Type`. */
  contentType(bytesMax: number): string {
    const text = textIn(this.#fields["content_type"]);
    const fits = text !== undefined && text.length <= bytesMax && /^[\t\x20-\x7e]*$/.test(text);
    return fits ? text : bad("content_type", `must be a content type of at most ${bytesMax} characters`);
  }
}

function bad(name: string, why: string): never {
  throw new Problem("bad_parameter", `field ${JSON.stringify(name.slice(0, 128))}: ${why}`);
}
