import type { ShardDescriptor } from "#proto";

interface Size {
  readonly bytes: number;
  readonly keys: number;
}

/** What of a shard's state machine tells its size, and whether that may have changed. */
interface Measurable {
  readonly descriptor: ShardDescriptor | undefined;
  readonly appliedBytes: number;
  approximateSize(): Size;
}

/** So many bytes of entries cost far more than a measurement. */
const worthBytes = 64 * 1024;
/**
 * Of all other shards of a node one is measured in so long. Unchanged ones too: an estimate may lack what was on its way
 * to RocksDB.
 */
const apartMs = 50;

/**
 * A shard's size as last measured. A small one is counted row by row: done for each report, a node with hundreds of them
 * spends more on that than on applying their writes.
 */
export class ShardSize {
  readonly #machine: Measurable;
  #last: (Omit<Measurable, "approximateSize"> & { readonly size: Size; readonly atMs: number }) | undefined;

  constructor(machine: Measurable) {
    this.#machine = machine;
  }

  /** @param shards - how many this node reports on */
  get(nowMs: number, shards: number): Size {
    const { descriptor, appliedBytes } = this.#machine;
    const last = this.#last;
    // A split, a merge and a snapshot bring another descriptor.
    if (last !== undefined && last.descriptor === descriptor) {
      const newBytes = appliedBytes - last.appliedBytes;
      const mayWait = newBytes < worthBytes && nowMs - last.atMs < shards * apartMs;
      if (mayWait) return last.size;
    }
    const size = this.#machine.approximateSize();
    this.#last = { descriptor, appliedBytes, size, atMs: nowMs };
    return size;
  }
}
