/**
 * Turns the readable rows of a damaged store into the rows of an export, and names all others (R118).
 * @module
 */
import {
  compareBytes,
  dataKey,
  decodeKey,
  decodeValueRow,
  encodedKeyOf,
  type KeyspaceDescriptor,
  noBytes,
  type Partition,
  type ShardDescriptor,
} from "#proto";
import { headFields, jsonOfBytes } from "#router/http";
import { invariant } from "#runtime";
import { dataRange } from "#shard";
import type { DamagedStore, Range } from "#storage";

export type SalvagedKeys = Pick<ShardDescriptor, "keyspace" | "start" | "end">;

export interface SalvagedRow {
  /** The row as an export has it. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The key would end with its lease, so an export omits it. */
  readonly isLeased: boolean;
}

/** A page of rows, or the error of a range that cannot be read. */
export type SalvagedPage = { readonly rows: readonly SalvagedRow[] } | { readonly error: string };

export function* salvageRows(
  store: DamagedStore,
  keys: SalvagedKeys,
  partition: Partition,
): Generator<SalvagedPage> {
  const { end, ...range } = dataRange(keys);
  invariant(end !== undefined, "the rows of a keyspace have an upper bound");
  for (const part of store.salvage({ ...range, end }))
    yield "gap" in part ? { error: part.reason } : { rows: decodeRows(part.rows, partition) };
}

/** @param rows - alternating keys and values */
function decodeRows(rows: readonly Uint8Array[], partition: Partition): SalvagedRow[] {
  const decoded: SalvagedRow[] = [];
  for (let at = 0; at < rows.length; at += 2) {
    const key = decodeKey(encodedKeyOf(rows[at] as Uint8Array), partition);
    const { value, lease, outlivesLease, contentType, ...head } = decodeValueRow(rows[at + 1] as Uint8Array);
    const metadata = headFields(contentType === "" ? head : { ...head, contentType });
    decoded.push({
      fields: { key: jsonOfBytes(key), value: jsonOfBytes(value), ...metadata },
      isLeased: lease !== undefined && outlivesLease !== true,
    });
  }
  return decoded;
}

/** Whether a range of the `data` family overlaps a keyspace. */
export function touchesKeyspace({ family, start, end }: Range, id: KeyspaceDescriptor["id"]): boolean {
  if (family !== "data" || compareBytes(start, dataKey(id + 1, noBytes)) >= 0) return false;
  return end === undefined || compareBytes(end, dataKey(id, noBytes)) > 0;
}

/** The ids of the keyspaces that have a readable key. This needs none of the node's metadata. */
export function storedKeyspaceIds(store: DamagedStore): readonly number[] {
  const end = dataKey(2 ** 32 - 1, noBytes);
  const firstFrom = (id: number): number | undefined => {
    for (const part of store.salvage({ family: "data", start: dataKey(id, noBytes), end }))
      if ("rows" in part) return Buffer.from(part.rows[0] as Uint8Array).readUInt32BE();
    return undefined;
  };
  const ids: number[] = [];
  for (let id = firstFrom(0); id !== undefined; id = firstFrom(id + 1)) ids.push(id);
  return ids;
}
