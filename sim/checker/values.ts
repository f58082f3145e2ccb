import type { StoredValue } from "#proto";

/**
 * Converts a history's values to stored bytes with a content type, and back. Counter values are formatted by
 * the shard.
 * @module
 */
const types = ["text/plain", "application/json", "", "image/png;q=0", "x/é"] as const;
const counterType = "text/plain";

/** The digits after the colon give the length of the stored value in bytes. */
const form = /^v\d+(?:-\d+)?:\d+$/;

export function bytesOfValue(value: string): Uint8Array {
  const length = Number(value.slice(value.indexOf(":") + 1));
  const bytes = Buffer.alloc(Math.max(length, value.length), 0x2e);
  bytes.write(value, "latin1");
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Derives the content type from the value, so that a reader can verify that both come from one write. */
export function typeOfValue(value: string): string {
  return types[Number.parseInt(value.slice(1), 10) % types.length] ?? "";
}

/** @returns the value that was put or, if the stored row is corrupt, a description that matches no put */
export function valueIn({ value: bytes, contentType }: StoredValue): string {
  const value = valueOfBytes(bytes);
  const type = isCount(value) ? counterType : typeOfValue(value);
  return contentType === type ? value : `${value} as ${contentType}`;
}

/** Like `valueIn`, for callers that do not know the content type. */
export function valueOfBytes(bytes: Uint8Array): string {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
  const end = text.indexOf(".");
  const value = end < 0 ? text : text.slice(0, end);
  const isWhole = isCount(value) || (form.test(value) && Buffer.compare(bytesOfValue(value), bytes) === 0);
  return isWhole ? value : `damaged value of ${bytes.length} bytes: ${text.slice(0, 20)}`;
}

/** Whether `value` is a counter value: decimal text. */
export function isCount(value: string): boolean {
  return /^-?\d+$/.test(value);
}
