import { type Code, keyBytesMax, parseDurationMs } from "#proto";

const durationMsMax = 365 * 86_400_000;

/** Rejects an admin request with an API error code. */
export class AdminError extends Error {
  readonly code: Code;
  readonly extra: Readonly<Record<string, unknown>> | undefined;

  constructor(code: Code, detail: string, extra?: Readonly<Record<string, unknown>>) {
    super(detail);
    this.code = code;
    this.extra = extra;
  }
}

/**
 * Validates the parameters of one request. An unknown parameter or a wrong type throws an `AdminError` that
 * names it.
 */
export class Parameters {
  readonly #left: Map<string, unknown>;

  constructor(parameters: Readonly<Record<string, unknown>>) {
    this.#left = new Map(Object.entries(parameters).filter(([, value]) => value != null));
  }

  has(name: string): boolean {
    return this.#left.has(name);
  }

  take(name: string): unknown {
    const value = this.#left.get(name);
    this.#left.delete(name);
    return value;
  }

  text(name: string): string | undefined {
    const value = this.take(name);
    if (value === undefined || typeof value === "string") return value;
    throw new AdminError("bad_parameter", `${name}: must be a string`);
  }

  /** Reads an integer in [min, max], given as a number or as a decimal string. */
  integer(name: string, min: number, max: number = Number.MAX_SAFE_INTEGER): number | undefined {
    const value = this.take(name);
    if (value === undefined) return undefined;
    const number = typeof value === "string" && /^\d{1,16}$/.test(value) ? Number(value) : value;
    if (typeof number === "number" && Number.isSafeInteger(number) && number >= min && number <= max) {
      return number;
    }
    const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
    throw new AdminError("bad_parameter", `${name}: must be an integer ${range}`);
  }

  choice<T extends string>(name: string, choices: readonly T[]): T | undefined {
    const value = this.text(name);
    const found = choices.find((choice) => choice === value);
    if (value === undefined || found !== undefined) return found;
    throw new AdminError("bad_parameter", `${name}: must be one of ${choices.join(", ")}`);
  }

  requiredText(name: string): string {
    const value = this.text(name);
    if (value === undefined) throw new AdminError("bad_parameter", `${name}: missing`);
    return value;
  }

  boolean(name: string): boolean | undefined {
    const value = this.take(name);
    if (value === undefined || typeof value === "boolean") return value;
    if (value === "true" || value === "false") return value === "true";
    throw new AdminError("bad_parameter", `${name}: must be true or false`);
  }

  /** Reads a duration such as `30m`. */
  durationMs(name: string): number | undefined {
    const value = this.text(name);
    if (value === undefined) return undefined;
    const ms = parseDurationMs(value) ?? 0;
    if (ms > 0 && ms <= durationMsMax) return ms;
    throw new AdminError(
      "bad_parameter",
      `${name}: must be a duration such as 30s, 30m or 12h, at most 365d`,
    );
  }

  /** Reads a user key, given as a string, as bytes, or as `{base64}`. */
  key(name: string): Uint8Array | undefined {
    const value = this.take(name);
    if (value === undefined) return undefined;
    const bytes = keyBytes(value);
    if (bytes === undefined) throw new AdminError("bad_parameter", `${name}: must be a key`);
    if (bytes.length === 0) throw new AdminError("key_empty", "the key is empty");
    if (bytes.length > keyBytesMax)
      throw new AdminError(
        "key_too_large",
        `the key is ${bytes.length} bytes long; the limit is ${keyBytesMax}`,
      );
    return bytes;
  }

  end(): void {
    for (const name of this.#left.keys()) throw new AdminError("bad_parameter", `${name}: unknown parameter`);
  }
}

function keyBytes(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array) return value;
  if (typeof value === "string") return Buffer.from(value, "utf8");
  if (typeof value !== "object" || value === null) return undefined;
  const text: unknown = Reflect.get(value, "base64");
  if (typeof text !== "string" || Object.keys(value).length !== 1) return undefined;
  const bytes = Buffer.from(text, "base64");
  // Buffer.from silently skips invalid characters, so the input is valid only if it survives a round trip.
  return bytes.toString("base64").replace(/=+$/, "") === text.replace(/=+$/, "") ? bytes : undefined;
}
