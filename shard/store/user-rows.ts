import { dataKey, encodedKeyOf, expiryOfRow, revisionOfRow, valueBytesOfRow } from "#proto";
import type { Engine, RangeCursor } from "#storage";
import { dataRange, type KeyRange } from "./owned-rows.ts";

/**
 * Point reads and dumps of user rows. Keys are encoded keys. A returned row is opaque to the caller,
 * which sends it to the router as it is. Reads omit rows whose TTL ends at or before the expiry watermark
 * (R26).
 * @module
 */

/** An encoded key, and its value row. */
export interface StoredRow {
  readonly key: Uint8Array;
  readonly row: Uint8Array;
}

export interface KeyRead {
  /** The key's stored row; undefined if the key is absent. */
  readonly row: Uint8Array | undefined;
  /** Wall clock in ms since 1970; infinite if the key is absent or has no TTL. */
  readonly expiresMs: number;
  /** Also counts a row that the watermark hides. */
  readonly bytesRead: number;
}

/** @throws ProtocolError */
export function readKey(
  engine: Pick<Engine, "get">,
  keyspace: number,
  key: Uint8Array,
  watermarkMs: number,
): KeyRead {
  const row = engine.get("data", dataKey(keyspace, key));
  const expiresMs = expiryOfRow(row);
  const bytesRead = row?.length ?? 0;
  if (expiresMs > watermarkMs) return { row, expiresMs, bytesRead };
  return { row: undefined, expiresMs: Number.POSITIVE_INFINITY, bytesRead };
}

/**
 * When the stored value's TTL ends, hidden or not; infinite without a TTL or value.
 * @throws ProtocolError
 */
export function storedExpiryMs(rows: Pick<Engine, "get">, keyspace: number, key: Uint8Array): number {
  return expiryOfRow(rows.get("data", dataKey(keyspace, key)));
}

/**
 * The stored value's revision, hidden or not; 0 without a value.
 * @throws ProtocolError
 */
export function storedRevision(rows: Pick<Engine, "get">, keyspace: number, key: Uint8Array): number {
  return revisionOfRow(rows.get("data", dataKey(keyspace, key)));
}

/**
 * The length of the stored value and the end of its TTL, hidden or not; 0 and infinite without a value.
 * @throws ProtocolError
 */
export function storedValueSize(
  rows: Pick<Engine, "get">,
  keyspace: number,
  key: Uint8Array,
): { readonly bytes: number; readonly expiresMs: number } {
  const row = rows.get("data", transientDataKey(keyspace, key));
  return { bytes: row === undefined ? 0 : valueBytesOfRow(row), expiresMs: expiryOfRow(row) };
}

/** One reusable buffer for each length of a short key. */
const transientKeys: (Buffer | undefined)[] = Array.from({ length: 256 }, () => undefined);

/** Like `dataKey`, but valid only until the next call. It saves an allocation on every replica. */
function transientDataKey(keyspace: number, key: Uint8Array): Uint8Array {
  if (key.length >= transientKeys.length) return dataKey(keyspace, key);
  const row = transientKeys[key.length] ?? Buffer.alloc(4 + key.length);
  transientKeys[key.length] = row;
  row.writeUInt32BE(keyspace, 0);
  row.set(key, 4);
  return row;
}

/** Whether the key has a row, hidden or not. */
export function isStored(rows: Pick<Engine, "get">, keyspace: number, key: Uint8Array): boolean {
  return rows.get("data", dataKey(keyspace, key)) !== undefined;
}

/** The first stored keys of a range, hidden or not. */
export function storedKeys(
  engine: Pick<Engine, "scan">,
  range: KeyRange,
  limits: { readonly limit: number; readonly maxBytes: number },
): { readonly keys: readonly Uint8Array[]; readonly finished: boolean } {
  const { rows, finished } = engine.scan(dataRange(range), limits);
  return { keys: rows.filter((_, i) => i % 2 === 0).map(encodedKeyOf), finished };
}

/** Iterates over a range of keys as it was when the cursor was created. */
export class DumpCursor {
  readonly #cursor: RangeCursor;
  readonly #watermarkMs: number;

  constructor(engine: Engine, keys: KeyRange, watermarkMs: number) {
    this.#cursor = engine.cursor([dataRange(keys)]);
    this.#watermarkMs = watermarkMs;
  }

  /**
   * An error of the disk is thrown from the event loop, and stops the node (R8).
   * @param done - receives alternating keys and rows, possibly none; undefined at the end
   */
  next(rowsMax: number, bytesMax: number, done: (rows: Uint8Array[] | undefined) => void): void {
    this.#cursor.next(rowsMax, bytesMax, (page) => {
      if (page instanceof Error) throw page;
      done(page === "end" ? undefined : this.#liveRows(page.rows));
    });
  }

  #liveRows(stored: readonly Uint8Array[]): Uint8Array[] {
    const rows: Uint8Array[] = [];
    for (let i = 0; i < stored.length; i += 2) {
      const key = stored[i] as Uint8Array;
      const row = stored[i + 1] as Uint8Array;
      if (expiryOfRow(row) > this.#watermarkMs) rows.push(encodedKeyOf(key), row);
    }
    return rows;
  }

  close(): void {
    this.#cursor.close();
  }
}
