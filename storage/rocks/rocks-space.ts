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
  const marginOf = (space: DiskSpace): number => {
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
    return marginBytes;
  };
  let last = { freeBytes: -1, sequence: -1, marginBytes: 0 };
  return () => {
    const space = spaceOf(path);
    if (!db.isOpen) return space;
    const { freeBytes } = space;
    const { sequence } = db.chain;
    // The margin takes a dozen calls of the library, and only a write or a change of the files can move it.
    if (freeBytes !== last.freeBytes || sequence !== last.sequence)
      last = { freeBytes, sequence, marginBytes: marginOf(space) };
    return { ...space, marginBytes: last.marginBytes, diskId };
  };
}
