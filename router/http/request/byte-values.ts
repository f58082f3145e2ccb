import { isUtf8 } from "node:buffer";

/**
 * Decodes a key or value from a request body: a string, `{"base64":"…"}`, or MessagePack binary.
 * @returns undefined for anything else
 */
export function bytesIn(value: unknown): Uint8Array | undefined {
  // A lone surrogate has no UTF-8 encoding, and would silently turn into different bytes.
  if (typeof value === "string") return /\p{Surrogate}/u.test(value) ? undefined : Buffer.from(value, "utf8");
  if (value instanceof Uint8Array) return value;
  if (typeof value !== "object" || value === null || Object.keys(value).length !== 1) return undefined;
  const base64 = textIn((value as { readonly base64?: unknown }).base64);
  if (base64 === undefined || !/^[A-Za-z0-9+/]*={0,2}$/.test(base64)) return undefined;
  // A single leftover digit cannot encode a byte, so the text is truncated.
  if (base64.replace(/=+$/, "").length % 4 === 1) return undefined;
  return Buffer.from(base64, "base64");
}

/** Decodes a string of a request body, which MessagePack yields as bytes. Undefined if it is not text. */
export function textIn(value: unknown): string | undefined {
  if (!(value instanceof Uint8Array)) return typeof value === "string" ? value : undefined;
  return isUtf8(value) ? Buffer.from(value).toString("utf8") : undefined;
}

/** Encodes bytes for a JSON response: as a string if they are valid UTF-8, otherwise as base64. */
export function jsonOfBytes(bytes: Uint8Array): string | { readonly base64: string } {
  const buffer = bufferOf(bytes);
  return isUtf8(buffer) ? buffer.toString("utf8") : base64OfBytes(bytes);
}

export function base64OfBytes(bytes: Uint8Array): { readonly base64: string } {
  return { base64: bufferOf(bytes).toString("base64") };
}

export function base64Text(bytes: Uint8Array): string {
  return `{"base64":"${bufferOf(bytes).toString("base64")}"}`;
}

/** A `Buffer` view of the bytes, without a copy. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return bytes instanceof Buffer ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

const stringLengthMax = 16 * 1024;

/**
 * Encodes a long string that is about to wait in memory (R41). The heap grows to a multiple of the strings
 * that it holds, and a socket would keep an encoded copy as well.
 */
export function chunkOf(body: Uint8Array | string): Uint8Array | string {
  return typeof body === "string" && body.length > stringLengthMax ? Buffer.from(body) : body;
}
