import type { Logger } from "#runtime";
import type { DiskSpace, Family } from "../contract/engine.ts";
import { diskIdOf, spaceOf } from "../disk/file-system.ts";
import { type MarginLimits, neededMarginBytes } from "../limits/free-space.ts";
import type { RocksDatabase } from "./rocks-database.ts";

interface SpaceOptions {
  readonly path: string;
  readonly writeBufferBytes: number;
  readonly marginLimits: MarginLimits | undefined;
  /** The estimated size of the live rows of a family. */
  readonly liveBytes: (family: Family) => number;
  readonly logger: Logger;
}

/**
 * Returns the function that reports a database's disk space, with the margin that its files need (R36). That
 * function warns once if the margin is limited to less.
 */
export function spaceReporter(db: RocksDatabase, options: SpaceOptions): () => DiskSpace {
  const { path, writeBufferBytes, marginLimits, liveBytes, logger } = options;
  const diskId = diskIdOf(path);
  let hasWarned = false;
  const liveBlobBytes = (family: Family): number => {
    const fileBytes = db.columns[family].property("rocksdb.live-blob-file-size");
    return fileBytes === 0 ? 0 : Math.min(fileBytes, liveBytes(family));
  };
  return () => {
    const space = spaceOf(path);
    if (!db.isOpen) return space;
    const tableBytes = db.sumOf("rocksdb.live-sst-files-size");
    const blobBytes = db.sumOf("rocksdb.live-blob-file-size");
    const userBlobBytes = liveBlobBytes("data") + liveBlobBytes("meta");
    const store = { tableBytes, blobBytes, userBlobBytes, writeBufferBytes };
    const neededBytes = neededMarginBytes(store, space.totalBytes);
    const marginBytes = neededMarginBytes(store, space.totalBytes, marginLimits);
    if (marginBytes < neededBytes && !hasWarned) {
      hasWarned = true;
      logger.warn(
        { neededBytes, marginBytes, freeBytes: space.freeBytes },
        "the free-space margin is smaller than compactions may need; enlarge the disk, and restart the node",
      );
    }
    return { ...space, marginBytes, diskId };
  };
}
