import type { ShardDescriptor } from "#proto";
import type { StoredSize as Size } from "../store/stored-sizes.ts";

/** The parts of a state machine that give its size and show whether that may have changed. */
interface Measurable {
  readonly descriptor: ShardDescriptor | undefined;
  readonly appliedBytes: number;
  approximateSize(): Size;
}

/** After this many applied bytes the size is measured again; applying them cost far more than measuring. */
const remeasureBytes = 64 * 1024;
/**
 * Otherwise a node measures one shard per interval. That includes unchanged shards, because an estimate may
 * have missed rows that had not reached RocksDB.
 */
const intervalMs = 50;

/**
 * Caches a shard's size. A small shard is counted row by row, and doing that for every report would cost a
 * node with hundreds of shards more than applying their writes.
 */
export class ShardSize {
  readonly #machine: Measurable;
  #last: (Omit<Measurable, "approximateSize"> & { readonly size: Size; readonly atMs: number }) | undefined;

  constructor(machine: Measurable) {
    this.#machine = machine;
  }

  /**
   * @param shards - the number of shards that this node reports on
   * @param isLimited - measures after any write: a few bytes of deletes can make room under a size limit
   */
  get(nowMs: number, shards: number, isLimited = false): Size {
    const { descriptor, appliedBytes } = this.#machine;
    const last = this.#last;
    // A split, a merge or a snapshot replaces the descriptor.
    if (last !== undefined && last.descriptor === descriptor) {
      const newBytes = appliedBytes - last.appliedBytes;
      const mayWait = newBytes < (isLimited ? 1 : remeasureBytes) && nowMs - last.atMs < shards * intervalMs;
      if (mayWait) return last.size;
    }
    const size = this.#machine.approximateSize();
    this.#last = { descriptor, appliedBytes, size, atMs: nowMs };
    return size;
  }
}
