import { execFileSync } from "node:child_process";
import { closeSync, fstatSync, mkdirSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "./root.ts";

export interface BadRange {
  readonly offset: number;
  /** The default is one sector. */
  readonly bytes?: number;
  /** The range is readable again after this many failed reads. By default it never is. */
  readonly failuresMax?: number;
}

/** The 64-bit fields of the control file. They must match bad-sector.c. */
const fields = ["device", "inode", "start", "end", "failuresMax", "failures"] as const;
const sectorBytes = 512;

/** Fails the reads of a byte range of one file with EIO, in Node and RocksDB. It needs Linux and `cc`. */
export class BadSector {
  /** A process that has these variables sees the bad range, as do its children. */
  readonly environment: Readonly<Record<string, string>>;
  readonly #controlPath: string;
  /** The bad file stays open, so that no new file receives its inode after it is deleted. */
  #file: number | undefined;

  /** Compiles the library into `folder`, which no other instance may share. No read fails yet. */
  constructor(folder: string) {
    mkdirSync(folder, { recursive: true });
    const library = join(folder, "bad-sector.so");
    const source = join(root, "test/support/launcher/bad-sector.c");
    execFileSync("cc", ["-shared", "-fPIC", "-Wall", "-Werror", "-o", library, source, "-ldl"]);
    this.#controlPath = join(folder, "bad-sector.control");
    writeFileSync(this.#controlPath, new BigUint64Array(fields.length));
    this.environment = { LD_PRELOAD: library, BAD_SECTOR: this.#controlPath };
  }

  /** The reads that have failed since `fail`, summed over all processes. */
  get failures(): number {
    return Number(readFileSync(this.#controlPath).readBigUInt64LE(8 * fields.indexOf("failures")));
  }

  /** Replaces the previous range. It takes effect at once, also in running processes. */
  fail(path: string, { offset, bytes = sectorBytes, failuresMax = Number.MAX_SAFE_INTEGER }: BadRange): void {
    this.heal();
    this.#file = openSync(path, "r");
    const { dev, ino } = fstatSync(this.#file, { bigint: true });
    const values = { device: dev, inode: ino, start: offset, end: offset + bytes, failuresMax, failures: 0 };
    const control = BigUint64Array.from(fields, (field) => BigInt(values[field]));
    writeFileSync(this.#controlPath, control, { flag: "r+" });
  }

  heal(): void {
    writeFileSync(this.#controlPath, new BigUint64Array(fields.length), { flag: "r+" });
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }
}
