/**
 * Turns the readable rows of a damaged store into the rows of an export.
 * @module
 */
import { decodeKey, decodeValueRow, encodedKeyOf, type Partition, type ShardDescriptor } from "#proto";
import { headFields, jsonOfBytes } from "#router/http";
import { invariant } from "#runtime";
import { dataRange } from "#shard";
import { type Engine, salvageRange } from "#storage";

export interface SalvagedRow {
  /** The row as an export has it. */
  readonly fields: Readonly<Record<string, unknown>>;
  /** The key would end with its lease, so an export omits it. */
  readonly isLeased: boolean;
}

/** Yields the rows of a shard in pages, and `gap` for each range that cannot be read. */
export function* salvageRows(
  engine: Engine,
  shard: ShardDescriptor,
  partition: Partition,
): Generator<readonly SalvagedRow[] | "gap"> {
  const { end, ...range } = dataRange(shard);
  invariant(end !== undefined, "the rows of a keyspace have an upper bound");
  for (const part of salvageRange(engine, { ...range, end }))
    yield "gap" in part ? "gap" : decodeRows(part.rows, partition);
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
