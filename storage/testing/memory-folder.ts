import type { Random } from "#runtime";

/**
 * What a crash leaves of the unsynced. `random`: power loss. `none`: the unluckiest power loss. `all`: only the process
 * died, and the page cache with what it wrote lives on.
 */
export type Keep = "random" | "none" | "all";

/** What a disk writes whole or not at all. */
const sectorBytes = 512;

interface Write {
  readonly number: number;
  readonly position: number;
  readonly bytes: Buffer;
}

/** A file on a simulated disk: as reads see it, and as a power loss leaves it. */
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

  /** Writes so far; `sync` takes this number. */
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

  /** After power loss each unsynced write is there, or not, or in part: a disk keeps no order. */
  crash(random: Random, keep: Keep): void {
    if (keep === "all") return;
    for (const { position, bytes } of this.#unsynced.splice(0)) {
      const fate = keep === "none" ? "lost" : (["lost", "whole", "torn"] as const)[random.below(3)];
      if (fate === "lost") continue;
      for (let from = 0; from < bytes.length; ) {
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
  /** Names that are changing: after power loss the change is there or not. */
  readonly #changes: Set<() => void> = new Set();

  get bytes(): number {
    let bytes = 0;
    for (const { content } of this.files.values()) bytes += content.length;
    return bytes;
  }

  /** Begins a change of names; the function returned completes it, unless a crash did or undid it. */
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
