/**
 * Decides what a write through a schema stores: the schema's output, if a read returns that again (R98).
 * @module
 */
import { encodeAdvice, reject, stringify } from "./json-text.ts";
import { contentsOf } from "./structure.ts";

/** The steps of a `json` codec with a schema. */
export interface SchemaParts<T> {
  readonly schema: object;
  readonly dropsUnknown: boolean;
  readonly hasUpgrade: boolean;
  /** Applies `upgrade` and the schema to a stored JSON text. */
  read(encoded: string): Promise<Decoded<T>>;
  /** Applies the schema to the JSON text of a value to write. */
  check(encoded: string): Promise<T>;
  /** Applies the option `encode`, if there is one. */
  invert(value: T): unknown;
}

export interface Decoded<T> {
  /** The stored value after `upgrade`. */
  readonly stored: unknown;
  readonly value: T;
}

/** A JSON text to store, and the result of reading it. */
export interface StoredForm<T> {
  readonly encoded: string;
  readonly value: T;
}

/** A value to write. */
export interface Input {
  readonly value: unknown;
  /** The value after `encode`. */
  readonly form: unknown;
  /** The JSON text of `form`, which the schema validates. */
  readonly encoded: string;
}

/** @throws KvorumError `invalid_value` */
export function inputOf<T>(parts: SchemaParts<T>, value: T): Input {
  const form = parts.invert(value);
  return { value, form, encoded: stringify(form, true) };
}

/** @throws KvorumError `invalid_value` if the input is invalid, or a read would not return its output */
export async function storedFormOf<T>(parts: SchemaParts<T>, input: Input): Promise<StoredForm<T>> {
  const value = await parts.check(input.encoded);
  const { encoded } = inputOf(parts, value);
  // Without `upgrade`, the check was a read of the input.
  if (encoded === input.encoded && !parts.hasUpgrade) return { encoded, value };
  const read = await parts.read(encoded).catch((cause: Error) => {
    return reject(`the schema's output could not be read back: ${cause.message}; ${encodeAdvice}`, { cause });
  });
  if (contentsOf(read.value) !== contentsOf(value)) rejectUnstable(parts);
  return { encoded, value };
}

export function rejectUnstable<T>({ hasUpgrade }: SchemaParts<T>): never {
  return reject(
    `the schema${hasUpgrade ? " or upgrade" : ""} changes the schema's output, so a read would return ` +
      "another value; pass the schema's exact inverse to json as { encode }, and use the time or " +
      "randomness only in a default",
  );
}
