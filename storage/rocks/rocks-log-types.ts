import { closeSync, openSync, readdirSync, readSync } from "node:fs";
import { join } from "node:path";
import { markDamage, StorageError } from "../contract/errors.ts";

/** A log has blocks, and each block has records of `u32 checksum | u16 length | u8 type | content`. */
const blockBytes = 32 * 1024;
const headerBytes = 7;
/** The types of the records in a reused log. This database reuses none. */
const reusedTypes: readonly number[] = [5, 6, 7, 8, 11, 131];

/**
 * Rejects a MANIFEST or WAL in which damage has given a record the type of a reused log. RocksDB examines the
 * type before the checksum, and can then loop forever (R104).
 * @throws StorageError `open_failed`, which is damage
 */
export function checkRecordTypes(path: string): void {
  for (const name of readdirSync(path)) {
    if (!/^(MANIFEST-\d+|\d+\.log)$/.test(name) || !hasReusedType(join(path, name))) continue;
    const error = new StorageError("open_failed", `${join(path, name)} has a record of an invalid type`);
    markDamage(error, error.message);
    throw error;
  }
}

function hasReusedType(path: string): boolean {
  const buffer = Buffer.allocUnsafe(blockBytes);
  let file: number | undefined;
  try {
    file = openSync(path, "r");
    for (let offset = 0; ; offset += blockBytes) {
      const block = buffer.subarray(0, readSync(file, buffer, 0, blockBytes, offset));
      for (let at = 0; at + headerBytes <= block.length; at += headerBytes + block.readUInt16LE(at + 4)) {
        const type = block.readUInt8(at + 6);
        if (reusedTypes.includes(type)) return true;
        // RocksDB skips the rest of a block after zeros.
        if (type === 0) break;
      }
      if (block.length < blockBytes) return false;
    }
  } catch {
    // RocksDB meets the same error if it needs the file.
    return false;
  } finally {
    if (file !== undefined) closeSync(file);
  }
}
