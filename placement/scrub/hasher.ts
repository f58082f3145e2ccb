import { createHash, type Hash } from "node:crypto";
import type { RowsDigest } from "#proto";
import type { ScrubbedRange, ScrubMark } from "#raft/host";
import { type Cancel, type Clock, invariant } from "#runtime";
import { type Engine, overlayCursor, type RangeCursor } from "#storage";

/** Limits of a page, which is hashed without yielding (R13). */
const pageRows = 1_000;
const pageBytes = 512 * 1024;
/** The pause after a page, as a multiple of the time that reading and hashing it took in any thread. */
const pauseFactors = { background: 35, urgent: 1 };
/**
 * The most time of one page that counts towards the pause. A page that took longer has waited for the disk or
 * for a busy thread, which costs no CPU time.
 */
const pageMsMax = 5;
const lengthBytes = 4;

/** The SHA-256 of keys and values, each after its length. It does not depend on the division into pages. */
class RowsHash {
  readonly #hash: Hash = createHash("sha256");
  #rows = 0;
  #bytes = 0;

  add(fields: readonly Uint8Array[]): void {
    invariant(fields.length % 2 === 0, "a page has a value for each key");
    const bytes = sizeOf(fields);
    // One call per page is several times cheaper than one per field.
    const framed = Buffer.allocUnsafe(bytes + lengthBytes * fields.length);
    let at = 0;
    for (const field of fields) {
      at = framed.writeUInt32LE(field.length, at);
      framed.set(field, at);
      at += field.length;
    }
    this.#hash.update(framed);
    this.#rows += fields.length / 2;
    this.#bytes += bytes;
  }

  digest(kind: string): RowsDigest {
    return { kind, rows: this.#rows, bytes: this.#bytes, hash: this.#hash.digest("hex").slice(0, 32) };
  }
}

function sizeOf(fields: readonly Uint8Array[]): number {
  return fields.reduce((sum, { length }) => sum + length, 0);
}

export interface HasherOptions {
  readonly engine: Engine;
  readonly clock: Clock;
  readonly isUrgent: () => boolean;
  /** Does not run after `close`. */
  readonly done: (result: readonly RowsDigest[] | Error) => void;
}

/** Reads and hashes a replica as it was at a mark, while its group continues to apply entries. */
export class ReplicaHasher {
  readBytes = 0;
  readonly #options: HasherOptions;
  readonly #unread: (ScrubbedRange & { readonly cursor: RangeCursor })[];
  readonly #digests: RowsDigest[] = [];
  #hash = new RowsHash();
  #cancel: Cancel;

  constructor({ ranges, tx }: ScrubMark, options: HasherOptions) {
    this.#options = options;
    this.#unread = ranges.map((one) => ({ ...one, cursor: overlayCursor(options.engine, tx, one.range) }));
    this.#cancel = options.clock.after(0, () => this.#readPage());
  }

  close(): void {
    this.#cancel();
    for (const { cursor } of this.#unread.splice(0)) cursor.close();
  }

  #readPage(): void {
    const { clock, done, isUrgent } = this.#options;
    const [current] = this.#unread;
    if (current === undefined) return done(this.#digests);
    const { cursor, kind, project } = current;
    const startMs = clock.nowMs();
    cursor.next(pageRows, pageBytes, (page) => {
      if (page instanceof Error) return done(page);
      if (page === "end") return this.#endRange(kind);
      const { rows } = page;
      if (kind !== undefined)
        this.#hash.add(project ? rows.map((field, at) => (at % 2 === 0 ? field : project(field))) : rows);
      const bytes = sizeOf(rows);
      this.readBytes += bytes;
      const workMs = Math.min(clock.nowMs() - startMs, pageMsMax * Math.max(1, bytes / pageBytes));
      const factor = isUrgent() ? pauseFactors.urgent : pauseFactors.background;
      this.#cancel = clock.after(workMs * factor, () => this.#readPage());
    });
  }

  #endRange(kind: string | undefined): void {
    this.#unread.shift()?.cursor.close();
    if (kind !== undefined) {
      this.#digests.push(this.#hash.digest(kind));
      this.#hash = new RowsHash();
    }
    this.#readPage();
  }
}
