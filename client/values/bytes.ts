import { badParameter } from "../base/errors.ts";
import { toHex } from "../base/hex.ts";
import type { Key } from "../base/types.ts";

const encoder = new TextEncoder();
/** A leading byte order mark is part of the data. */
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/**
 * In the string form of a key, a byte that is not part of valid UTF-8 is this code unit plus the byte (as in
 * PEP 383).
 */
const escapeBase = 0xdc00;
/** Every engine accepts this many arguments in a call. */
const argumentsMax = 8_192;

/** The JSON representation of bytes. */
export type JsonBytes = string | { readonly base64: string };

/**
 * Whether the string has a UTF-8 form. An unpaired surrogate has none: `TextEncoder` and `fetch` replace it
 * silently.
 */
export function isWellFormed(text: string): boolean {
  return !/\p{Surrogate}/u.test(text);
}

/** @returns undefined if the bytes are not valid UTF-8 */
export function utf8Of(bytes: Uint8Array): string | undefined {
  try {
    return decoder.decode(bytes);
  } catch {
    return undefined;
  }
}

/** The string form of a key. Distinct keys have distinct strings, and `toBytes` is the inverse. */
export function textOf(key: Key): string {
  if (typeof key === "string") return key;
  let text = utf8Of(key);
  if (text !== undefined) return text;
  text = "";
  for (let at = 0; at < key.length;) {
    const byte = key[at] ?? 0;
    const length = byte < 0xc2 ? 1 : byte < 0xe0 ? 2 : byte < 0xf0 ? 3 : 4;
    const char = utf8Of(key.subarray(at, at + length));
    text += char ?? String.fromCharCode(escapeBase + byte);
    at += char === undefined ? 1 : length;
  }
  return text;
}

/** @throws KvorumError `bad_parameter` for a string that `textOf` never returns */
export function toBytes(key: Key): Uint8Array {
  if (typeof key !== "string") return key;
  if (isWellFormed(key)) return encoder.encode(key);
  const bytes = Uint8Array.from(
    [...key].flatMap((char) =>
      isWellFormed(char) ? [...encoder.encode(char)] : char.charCodeAt(0) - escapeBase,
    ),
  );
  if (textOf(bytes) === key) return bytes;
  throw badParameter(`the key ${JSON.stringify(key)} has an unpaired surrogate`);
}

/**
 * Percent-encodes a key. Encoded parts can be concatenated.
 * @throws KvorumError `bad_parameter`
 */
export function escapeKey(key: Key): string {
  if (typeof key === "string" && isWellFormed(key)) return encodeURIComponent(key);
  return Array.from(toBytes(key), (byte) => `%${toHex(byte, 2)}`).join("");
}

/** @throws KvorumError `bad_parameter` */
export function toJson(data: Key): JsonBytes {
  if (typeof data === "string" && isWellFormed(data)) return data;
  return { base64: btoa(binaryOf(data)) };
}

/**
 * A string with one character for each byte.
 * @throws KvorumError `bad_parameter`
 */
export function binaryOf(data: Key): string {
  if (typeof data === "string" && /^[ -~]*$/.test(data)) return data;
  const bytes = toBytes(data);
  let binary = "";
  for (let at = 0; at < bytes.length; at += argumentsMax)
    binary += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + argumentsMax));
  return binary;
}

export function fromJson(bytes: JsonBytes): Uint8Array {
  if (typeof bytes === "string") return encoder.encode(bytes);
  const binary = atob(bytes.base64);
  const decoded = new Uint8Array(binary.length);
  for (let at = 0; at < binary.length; at++) decoded[at] = binary.charCodeAt(at);
  return decoded;
}
