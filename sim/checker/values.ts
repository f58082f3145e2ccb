import type { StoredValue } from "#proto";

/**
 * What clients store: a value of the history as bytes and a content type, and back. Counters' values are what shards
 * make of them.
 * @module
 */
const types = ["text/plain", "application/json", "", "image/png;q=0", "x/é"] as const;
const counterType = "text/plain";

/** The digits behind the colon say how long the stored bytes are. */
const form = /^v\d+(?:-\d+)?:\d+$/;

export function bytesOfValue(value: string): Uint8Array {
  const length = Number(value.slice(value.indexOf(":") + 1));
  const bytes = Buffer.alloc(Math.max(length, value.length), 0x2e);
  bytes.write(value, "latin1");
  return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
}

/** Follows from the value, so that whoever reads one sees whether both are of one write. */
export function typeOfValue(value: string): string {
  return types[Number.parseInt(value.slice(1), 10) % types.length] ?? "";
}

/** @returns the value as put, or a text that no put has where what is stored is not that of any */
export function valueIn({ value: bytes, contentType }: StoredValue): string {
  const value = valueOfBytes(bytes);
  const type = isCount(value) ? counterType : typeOfValue(value);
  return contentType === type ? value : `${value} as ${contentType}`;
}

/** As `valueIn`, where the content type is not told. */
export function valueOfBytes(bytes: Uint8Array): string {
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
  const end = text.indexOf(".");
  const value = end < 0 ? text : text.slice(0, end);
  const isWhole = isCount(value) || (form.test(value) && Buffer.compare(bytesOfValue(value), bytes) === 0);
  return isWhole ? value : `damaged value of ${bytes.length} bytes: ${text.slice(0, 20)}`;
}

/** Decimal text is a counter's. */
export function isCount(value: string): boolean {
  return /^-?\d+$/.test(value);
}
