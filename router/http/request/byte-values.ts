import { isUtf8 } from "node:buffer";

/**
 * Bytes as requests hold keys and values: text, `{"base64":"…"}`, or in MessagePack bytes themselves.
 * @returns undefined when it is none of these
 */
export function bytesIn(value: unknown): Uint8Array | undefined {
  // Half of a surrogate pair has no UTF-8: it would become other bytes.
  if (typeof value === "string") return /\p{Surrogate}/u.test(value) ? undefined : Buffer.from(value, "utf8");
  if (value instanceof Uint8Array) return value;
  if (typeof value !== "object" || value === null || Object.keys(value).length !== 1) return undefined;
  const base64 = textIn((value as { readonly base64?: unknown }).base64);
  if (base64 === undefined || !/^[A-Za-z0-9+/]*={0,2}$/.test(base64)) return undefined;
  // One digit more than whole bytes: some are missing.
  if (base64.replace(/=+$/, "").length % 4 === 1) return undefined;
  return Buffer.from(base64, "base64");
}

/** Text as requests hold it: in MessagePack it comes as its bytes. @returns undefined when it is none */
export function textIn(value: unknown): string | undefined {
  if (!(value instanceof Uint8Array)) return typeof value === "string" ? value : undefined;
  return isUtf8(value) ? Buffer.from(value).toString("utf8") : undefined;
}

/** Bytes as JSON answers hold them: text where they are UTF-8. */
export function jsonOfBytes(bytes: Uint8Array): string | { readonly base64: string } {
  const buffer = bufferOf(bytes);
  return isUtf8(buffer) ? buffer.toString("utf8") : base64OfBytes(bytes);
}

export function base64OfBytes(bytes: Uint8Array): { readonly base64: string } {
  return { base64: bufferOf(bytes).toString("base64") };
}

/** The same bytes, not copied. */
export function bufferOf(bytes: Uint8Array): Buffer {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}

const stringLengthMax = 16 * 1024;

/**
 * Encodes a long string that is about to wait in memory (R41). The heap grows to a multiple of the strings that it holds,
 * and a socket would keep an encoded copy as well.
 */
export function chunkOf(body: Uint8Array | string): Uint8Array | string {
  return typeof body === "string" && body.length > stringLengthMax ? Buffer.from(body) : body;
}
