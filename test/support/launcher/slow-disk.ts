import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./root.ts";

export interface DiskDelays {
  /** Added to each read of a table or blob file, or once per 256 KiB of a sequential reader. */
  readonly readMs: number;
  readonly syncMs: number;
}

/** The reads of table and blob files, summed over the processes that use the disk. */
export interface TableReads {
  readonly mainThread: number;
  readonly otherThreads: number;
  /** How often `readMs` was due, on any thread. */
  readonly waits: number;
}

/** Offsets in the control file. They must match slow-disk.c. */
const offsets = { readMicros: 0, syncMicros: 8, mainThread: 16, otherThreads: 24, waits: 32, end: 40 };

/**
 * A disk with adjustable delays, which counts table reads. It works for programs that read and sync through
 * the C library, as Node, RocksDB and MongoDB do. It needs Linux and `cc`.
 */
export class SlowDisk {
  /** A process that has these variables uses the disk, as do its children. */
  readonly environment: Readonly<Record<string, string>>;
  readonly #controlPath: string;

  /** Compiles the library into `folder`, which no other disk may share. The delays start at zero. */
  constructor(folder: string) {
    mkdirSync(folder, { recursive: true });
    const library = join(folder, "slow-disk.so");
    const source = join(root, "test/support/launcher/slow-disk.c");
    execFileSync("cc", ["-shared", "-fPIC", "-O2", "-Wall", "-Werror", "-o", library, source]);
    this.#controlPath = join(folder, "slow-disk.control");
    writeFileSync(this.#controlPath, Buffer.alloc(offsets.end));
    this.environment = { LD_PRELOAD: library, SLOW_DISK: this.#controlPath };
  }

  /** Takes effect at once, also in running processes. */
  setDelays({ readMs, syncMs }: DiskDelays): void {
    const delays = Buffer.alloc(offsets.mainThread);
    delays.writeBigInt64LE(BigInt(Math.round(readMs * 1000)), offsets.readMicros);
    delays.writeBigInt64LE(BigInt(Math.round(syncMs * 1000)), offsets.syncMicros);
    writeFileSync(this.#controlPath, delays, { flag: "r+" });
  }

  /** The counts since the disk was created. */
  tableReads(): TableReads {
    const control = readFileSync(this.#controlPath);
    const count = (name: keyof TableReads): number => Number(control.readBigInt64LE(offsets[name]));
    return { mainThread: count("mainThread"), otherThreads: count("otherThreads"), waits: count("waits") };
  }
}
