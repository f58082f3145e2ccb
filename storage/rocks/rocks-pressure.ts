import type { Clock } from "#runtime";
import type { WritePressure } from "../contract/engine.ts";
import { debtShareOf, noPressure, writeRateOf } from "../limits/write-pressure.ts";
import type { RocksDatabase } from "./rocks-database.ts";

/** A measurement takes about 20 native calls, so it is valid for this many written bytes and this long. */
const valid = { bytes: 256 * 1024, msWithDebt: 20, msWithoutDebt: 1000 };

/** Measures how close RocksDB is to a write stall, which would block the event loop (R102). */
export class RocksPressure {
  readonly #db: RocksDatabase;
  readonly #clock: Clock;
  #last: WritePressure = noPressure;
  #validUntilMs = Number.NEGATIVE_INFINITY;
  #writtenBytes = 0;

  constructor(db: RocksDatabase, clock: Clock) {
    this.#db = db;
    this.#clock = clock;
  }

  noteWrite(bytes: number): void {
    this.#writtenBytes += bytes;
  }

  get current(): WritePressure {
    const nowMs = this.#clock.nowMs();
    if (nowMs < this.#validUntilMs && this.#writtenBytes < valid.bytes) return this.#last;
    // After a failed flush the debt never falls. The next write must be attempted, to report that (R8).
    this.#last = this.#db.isOpen && !this.#db.hasFailed ? this.#measure() : noPressure;
    this.#validUntilMs = nowMs + (this.#last.debtShare > 0 ? valid.msWithDebt : valid.msWithoutDebt);
    this.#writtenBytes = 0;
    return this.#last;
  }

  #measure(): WritePressure {
    const { columns, writeBufferBytes } = this.#db;
    const all = Object.values(columns);
    const each = (name: string): number[] => all.map((column) => column.property(name));
    const sealedBuffers = Math.max(...each("rocksdb.num-immutable-mem-table"));
    const pendingBytes = Math.max(...each("rocksdb.estimate-pending-compaction-bytes"));
    const level0Files = Math.max(
      ...all.map(({ native }) => Number(native.getDBProperty("rocksdb.num-files-at-level0"))),
    );
    // Only a write starts a flush, so a large buffer must not stop writes before one has started.
    const buffersBytes = sealedBuffers === 0 ? 0 : this.#db.sumOf("rocksdb.cur-size-all-mem-tables");
    const debtShare = debtShareOf({
      // Each sealed buffer becomes a file, even without further writes.
      level0Files: level0Files + sealedBuffers,
      pendingBytes,
      unflushed: buffersBytes / writeBufferBytes,
      sealedBuffers,
    });
    const bytesPerS = writeRateOf(debtShare, writeBufferBytes);
    return { ...noPressure, debtShare, level0Files, pendingBytes, bytesPerS };
  }
}
