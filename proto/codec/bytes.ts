export const noBytes: Uint8Array = new Uint8Array(0);

/** Leading bytes that are compared in JavaScript. A native call costs about as much as this many. */
const inlineCompareBytes = 24;

/** Up to this length, a string is cheaper to build without a `Buffer` and a native call. */
const inlineTextBytes = 32;

/** Compares in the storage engine's bytewise order. Returns a negative number, zero or a positive number. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  const end = Math.min(length, inlineCompareBytes);
  for (let i = 0; i < end; i++) {
    const difference = (a[i] ?? 0) - (b[i] ?? 0);
    if (difference !== 0) return difference;
  }
  return end === length ? a.length - b.length : Buffer.compare(a, b);
}

export function equalBytes(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && compareBytes(a, b) === 0;
}

export function concatBytes(...parts: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat(parts);
}

export function hexOf(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("hex");
}

/** Reads a big-endian number of `size` bytes. Bytes beyond the end read as zeros. */
export function uintAt(bytes: Uint8Array, at: number, size: number): number {
  let value = 0;
  for (let i = 0; i < size; i++) value = value * 256 + (bytes[at + i] ?? 0);
  return value;
}

/** The smallest key that sorts after `key`. */
export function keyAfter(key: Uint8Array): Uint8Array {
  return Buffer.concat([key, Buffer.of(0)]);
}

/** Converts bytes to a string losslessly, for use as a `Map` key. */
export function latin1Of(bytes: Uint8Array): string {
  if (bytes.length <= inlineTextBytes) return Reflect.apply(String.fromCharCode, undefined, bytes);
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

/** The smallest key above every key that starts with `prefix`; undefined if there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array | undefined {
  let length = prefix.length;
  while (length > 0 && prefix[length - 1] === 0xff) length -= 1;
  if (length === 0) return undefined;
  const end = Uint8Array.prototype.slice.call(prefix, 0, length);
  end[length - 1] = (end[length - 1] ?? 0) + 1;
  return end;
}
