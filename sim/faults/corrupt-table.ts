import { dataKey, equalBytes, type ShardDescriptor } from "#proto";
import type { Random } from "#runtime";
import {
  type Batch,
  type Engine,
  EngineWrapper,
  type Family,
  type Range,
  type RangeCursor,
  type Rows,
  type ScanOptions,
  StorageError,
} from "#storage";

export const corruption = "Corruption: block checksum mismatch";
/** The share of reads that need the corrupt block. */
const hitShare = 0.05;

/** A flipped bit in a table file. It belongs to a disk, so it outlasts the process. */
export interface CorruptTable {
  /** The damage has been found, and is recorded durably. */
  isRecorded: boolean;
  /** A compaction has met the block, after which RocksDB rejects all writes. */
  stopsWrites: boolean;
  /** If present, the block fails each cursor over this shard's keys, and no other read. */
  readonly coldShard: ShardDescriptor | undefined;
}

export interface CorruptibleParts {
  readonly table: () => CorruptTable | undefined;
  readonly random: Random;
  readonly onDamage: () => void;
  /** Called for each read of user rows. */
  readonly onDataRead: () => void;
}

/** Fails as RocksDB does on a corrupt table. It lies above the probes, whose reads find no damage. */
export class CorruptibleEngine extends EngineWrapper {
  readonly #parts: CorruptibleParts;

  constructor(inner: Engine, parts: CorruptibleParts) {
    super(inner);
    this.#parts = parts;
  }

  override get(family: Family, key: Uint8Array): Uint8Array | undefined {
    this.#read(family);
    return super.get(family, key);
  }

  override getMany(family: Family, keys: readonly Uint8Array[]): readonly (Uint8Array | undefined)[] {
    this.#read(family);
    return super.getMany(family, keys);
  }

  override scan(range: Range, options: ScanOptions): Rows {
    this.#read(range.family);
    return super.scan(range, options);
  }

  override cursor(ranges: readonly Range[], opened?: () => void): RangeCursor {
    const cursor = super.cursor(ranges, opened);
    return {
      next: (limit, maxBytes, done) => {
        this.#parts.onDataRead();
        cursor.next(limit, maxBytes, (page) => done(this.#failure(ranges) ?? page));
      },
      close: () => cursor.close(),
    };
  }

  override write(batch: Batch, options: { readonly sync: boolean }, done: (error?: Error) => void): void {
    if (this.#parts.table()?.stopsWrites === true) done(new StorageError("write_failed", corruption));
    else super.write(batch, options, done);
  }

  #read(family: Family): void {
    if (family === "data") this.#parts.onDataRead();
    const failure = this.#failure();
    if (failure !== undefined) throw failure;
  }

  #failure(cursorRanges: readonly Range[] = []): StorageError | undefined {
    const { random, onDamage } = this.#parts;
    const table = this.#parts.table();
    if (table === undefined) return undefined;
    const { coldShard } = table;
    const isHit = coldShard
      ? cursorRanges.some((range) => isKeysOf(coldShard, range))
      : random.chance(hitShare);
    if (!isHit) return undefined;
    onDamage();
    return new StorageError("read_failed", corruption);
  }
}

function isKeysOf(shard: ShardDescriptor, { family, start }: Range): boolean {
  return family === "data" && equalBytes(start, dataKey(shard.keyspace, shard.start));
}
