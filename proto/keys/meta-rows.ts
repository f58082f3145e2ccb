import { writeSorted } from "../codec/numbers.ts";
import type { GroupId } from "../ids.ts";

/**
 * The first byte of a key in the `meta` family identifies the owning module. All tags are listed here so that
 * they cannot collide. The `raft` family belongs to the Raft host, and `data` to the shards.
 */
export const metaTags = {
  node: 0x01,
  hostReplica: 0x02,
  hostApplied: 0x03,
  hostInstalling: 0x04,
  hostStaging: 0x05,
  hostLeftover: 0x06,
  nodeLineage: 0x07,
  storageGarbage: 0x08,
  nodeIsNew: 0x09,
  hostSplits: 0x0a,
  nodeClock: 0x0b,
  shardState: 0x10,
  shardDedup: 0x11,
  shardIdempotency: 0x12,
  shardExpiry: 0x13,
  shardUndo: 0x14,
  shardVersions: 0x15,
  shardUsedKeys: 0x16,
  shardVersionBlocks: 0x17,
  shardVersionSections: 0x18,
  placement: 0x20,
} as const;

/** `[tag][group, 8 bytes big-endian]` */
export function groupRow(tag: number, group: GroupId): Uint8Array {
  const row = Buffer.allocUnsafe(9);
  row[0] = tag;
  writeSorted(row, 1, group);
  return row;
}

/** The group of a `groupRow`. */
export function groupOfRow(row: Uint8Array): GroupId {
  return Number(Buffer.from(row.buffer, row.byteOffset, row.byteLength).readBigUInt64BE(1));
}

/** `[tag][keyspace, 4 bytes big-endian]` followed by `rest` */
export function keyspaceRow(tag: number, keyspace: number, rest: Uint8Array): Uint8Array {
  const row = Buffer.allocUnsafe(5 + rest.length);
  row[0] = tag;
  row.writeUInt32BE(keyspace, 1);
  row.set(rest, 5);
  return row;
}
