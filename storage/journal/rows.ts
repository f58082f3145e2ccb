import { crc32 } from "node:zlib";
import { invariant } from "#runtime";
import { type Batch, type Family, families } from "../contract/engine.ts";
import type { Page } from "./records.ts";

/**
 * The layout of a row in the journal: `[key bytes | kind << 29, 4][value bytes, 4][key][value]`,
 * little-endian. `kind` has two bits for the family and one for `deletion`.
 * @module
 */
export const rowHeaderBytes = 8;
const keyBytesMax = 2 ** 29 - 1;
const deletion = 4;

const codes: Readonly<Record<Family, number>> = { raft: 0, data: 1, history: 2, meta: 3 };

export function familyCode(family: Family): number {
  return codes[family];
}

/** Writes a row at `at` and returns its end offset. An undefined value means a delete. */
export function writeRow(
  { bytes, view }: Page,
  at: number,
  family: Family,
  key: Uint8Array,
  value: Uint8Array | undefined,
): number {
  const keyBytes = key.length;
  invariant(keyBytes <= keyBytesMax, "a key must be shorter than 512 MiB");
  const kind = value === undefined ? codes[family] + deletion : codes[family];
  view.setUint32(at, keyBytes + kind * 2 ** 29, true);
  const keyAt = at + rowHeaderBytes;
  // For short keys this loop is faster than a native copy.
  for (let i = 0; i < keyBytes; i++) bytes[keyAt + i] = key[i] as number;
  if (value === undefined) {
    view.setUint32(at + 4, 0, true);
    return keyAt + keyBytes;
  }
  view.setUint32(at + 4, value.length, true);
  bytes.set(value, keyAt + keyBytes);
  return keyAt + keyBytes + value.length;
}

/** Returns the row's kind; decode it with `familyOf` and `isDeletion`. */
export function kindAt({ view }: Page, at: number): number {
  return view.getUint32(at, true) >>> 29;
}

export function isDeletion(kind: number): boolean {
  return kind >= deletion;
}

export function familyOf(kind: number): Family {
  return families[kind & (deletion - 1)] as Family;
}

export function keyBytesAt({ view }: Page, at: number): number {
  return view.getUint32(at, true) & keyBytesMax;
}

/** The row's key, as `keyText` returns it. */
export function keyTextAt(page: Page, at: number): string {
  return page.bytes.toString("latin1", at + rowHeaderBytes, at + rowHeaderBytes + keyBytesAt(page, at));
}

/** The row's key, after one character that has the code of its family. */
export function familyKeyTextAt(page: Page, at: number): string {
  return String.fromCharCode(familyCode(familyOf(kindAt(page, at)))) + keyTextAt(page, at);
}

/** Adds the row's put or delete to `batch`. */
export function addRowTo(batch: Pick<Batch, "put" | "delete">, page: Page, at: number): void {
  const kind = kindAt(page, at);
  const valueAt = at + rowHeaderBytes + keyBytesAt(page, at);
  const key = page.bytes.subarray(at + rowHeaderBytes, valueAt);
  if (isDeletion(kind)) batch.delete(familyOf(kind), key);
  else batch.put(familyOf(kind), key, page.bytes.subarray(valueAt, rowEnd(page, at)));
}

/** The CRC-32 of the whole row, as a signed integer, which V8 stores without an allocation. */
export function checksumAt(page: Page, at: number): number {
  return crc32(page.bytes.subarray(at, rowEnd(page, at))) | 0;
}

function valueBytesAt({ view }: Page, at: number): number {
  return view.getUint32(at + 4, true);
}

export function rowEnd(page: Page, at: number): number {
  return at + rowHeaderBytes + keyBytesAt(page, at) + valueBytesAt(page, at);
}
