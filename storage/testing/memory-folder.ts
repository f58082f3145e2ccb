import type { Random } from "#runtime";

/**
 * How much unsynced data survives a crash. `random` is a power loss, and `none` is the worst-case power loss.
 * With `all`, only the process died and the page cache survives.
 */
export type Keep = "random" | "none" | "all";

/** The unit that a disk writes atomically. */
const sectorBytes = 512;

interface Write {
  readonly number: number;
  readonly position: number;
  readonly bytes: Buffer;
}

/** A file on a simulated disk. It tracks both the visible content and the synced content. */
export class MemoryFile {
  #content: Buffer;
  #synced: Buffer;
  /** Oldest first. */
  #unsynced: Write[] = [];
  #writes = 0;

  constructor(bytes: number) {
    this.#content = Buffer.alloc(bytes);
    this.#synced = Buffer.alloc(bytes);
  }

  get content(): Buffer {
    return this.#content;
  }

  /** The number of writes so far, to be passed to `sync`. */
  get writes(): number {
    return this.#writes;
  }

  write(position: number, bytes: Uint8Array): void {
    this.#writes += 1;
    const write = { number: this.#writes, position, bytes: Buffer.from(bytes) };
    this.#unsynced.push(write);
    this.#content = written(this.#content, write.position, write.bytes);
  }

  /** Makes the first `count` writes durable. */
  sync(count: number): void {
    while ((this.#unsynced[0]?.number ?? Number.POSITIVE_INFINITY) <= count) {
      const { position, bytes } = this.#unsynced.shift() as Write;
      this.#synced = written(this.#synced, position, bytes);
    }
  }

  /**
   * After a power loss, each unsynced write is independently kept, lost or torn, because a disk may reorder
   * writes.
   */
  crash(random: Random, keep: Keep): void {
    if (keep === "all") return;
    for (const { position, bytes } of this.#unsynced.splice(0)) {
      const fate = keep === "none" ? "lost" : (["lost", "whole", "torn"] as const)[random.below(3)];
      if (fate === "lost") continue;
      for (let from = 0; from < bytes.length;) {
        const to = Math.min(bytes.length, from + sectorBytes - ((position + from) % sectorBytes));
        if (fate === "whole" || random.chance(0.5)) {
          this.#synced = written(this.#synced, position + from, bytes.subarray(from, to));
        }
        from = to;
      }
    }
    this.#content = Buffer.from(this.#synced);
  }
}

function written(content: Buffer, position: number, bytes: Buffer): Buffer {
  const missing = position + bytes.length - content.length;
  const whole = missing > 0 ? Buffer.concat([content, Buffer.alloc(missing)]) : content;
  whole.set(bytes, position);
  return whole;
}

/** The files of a simulated disk, by name. */
export class MemoryFolder {
  readonly files: Map<string, MemoryFile> = new Map();
  /** Pending changes of directory entries. After a power loss, each has either happened or not. */
  readonly #changes: Set<() => void> = new Set();

  get bytes(): number {
    let bytes = 0;
    for (const { content } of this.files.values()) bytes += content.length;
    return bytes;
  }

  /**
   * Starts a change of directory entries. The returned function completes it, unless a crash has already
   * decided it.
   */
  change(apply: () => void): () => void {
    this.#changes.add(apply);
    return () => {
      if (this.#changes.delete(apply)) apply();
    };
  }

  crash(random: Random, keep: Keep): void {
    for (const apply of this.#changes)
      if (keep === "all" || (keep === "random" && random.chance(0.5))) apply();
    this.#changes.clear();
    for (const file of this.files.values()) file.crash(random, keep);
  }
}
