import { invariant } from "#runtime";
import { type Family, families, type Range, type SampledRow } from "../contract/engine.ts";
import { StorageError } from "../contract/errors.ts";
import type { RocksDatabase } from "./rocks-database.ts";
import type { SampleLimits } from "./sample-budget.ts";
import { fullRateOneIn, oneInMax, SizeSamples, sampleLimits, samplesPerStep } from "./size-samples.ts";

/** Opening reads and writes this many samples at a time. */
const pageSamples = 1024;

/**
 * Keeps the column family `samples` equal to the size samples in memory. A row's key is the index of the
 * sampled family and the sampled key. Its value is the u32 size, followed by the u8 base-2 logarithm of
 * `oneIn` unless the sample has the full rate.
 */
export class StoredSamples {
  readonly samples: SizeSamples;
  /** Whether opening deleted samples, whose tombstones slow the next opening until a compaction. */
  readonly wasThinned: boolean;
  readonly #db: RocksDatabase;
  readonly #limits: SampleLimits;
  readonly #unsaved: { readonly key: Uint8Array; readonly value: Uint8Array | undefined }[] = [];

  /** @throws StorageError `open_failed` */
  constructor(db: RocksDatabase, limits: SampleLimits = sampleLimits) {
    this.#db = db;
    this.#limits = limits;
    this.samples = new SizeSamples((family, key, sample) => {
      this.#unsaved.push({ key: sampleKeyOf(family, key), value: sample && encodeSample(sample) });
    }, limits);
    this.wasThinned = this.#load();
  }

  /**
   * Reads the samples, and thins them if they exceed the budget, as those of data format 3 can. Each sample
   * is valid by itself, so a crash leaves correct estimates, and the next opening continues.
   */
  #load(): boolean {
    const column = this.#db.columns.samples;
    const iterator = column.iterate({ start: Uint8Array.of() }, { reverse: false, fillCache: false });
    invariant(iterator !== undefined, "an unbounded range is not empty");
    let hasWritten = false;
    const write = (): void => {
      if (this.#unsaved.length === 0) return;
      this.writeWith(() => {});
      hasWritten = true;
    };
    try {
      for (;;) {
        const { rows, finished } = column.read(iterator, pageSamples, Number.POSITIVE_INFINITY);
        for (let at = 0; at < rows.length; at += 2) this.#restore(rows[at] as Buffer, rows[at + 1] as Buffer);
        // The budget depends on all samples, so only its upper bound applies before the last one.
        if (finished || this.samples.heapBytes > this.#limits.bytesMax)
          while (this.samples.thin(pageSamples / samplesPerStep)) write();
        write();
        if (finished) return hasWritten;
      }
    } catch (error) {
      throw new StorageError("open_failed", "the size samples cannot be loaded", error);
    } finally {
      iterator.return();
    }
  }

  get hasManyUnsaved(): boolean {
    return this.#unsaved.length >= pageSamples;
  }

  /** Continues thinning after a write, and visits more samples than it has rows. */
  thinAfter(rows: number): void {
    this.samples.thin(Math.ceil(rows / samplesPerStep));
  }

  /** Writes the changed samples in one transaction with the rows that `fill` stages. */
  writeWith(fill: (transaction: number) => void): void {
    this.#db.write((transaction) => {
      fill(transaction);
      this.#stage(transaction);
    });
    this.#unsaved.length = 0;
  }

  /** Compacts the samples of a range. */
  compact({ family, start, end }: Range): Promise<void> {
    const to = end === undefined ? Uint8Array.of(families.indexOf(family) + 1) : sampleKeyOf(family, end);
    return this.#db.compact("samples", sampleKeyOf(family, start), to);
  }

  #restore(key: Buffer, value: Buffer): void {
    const family = families[key.readUInt8()];
    if (family === undefined) throw new Error("a size sample names an unknown column family");
    this.samples.restore(family, key.subarray(1), decodeSample(value));
  }

  #stage(transaction: number): void {
    const { native } = this.#db.columns.samples;
    for (const { key, value } of this.#unsaved) {
      if (value === undefined) native.removeSync(key, transaction);
      else native.putSync(key, value, transaction);
    }
  }
}

function sampleKeyOf(family: Family, key: Uint8Array): Uint8Array {
  return Buffer.concat([Buffer.of(families.indexOf(family)), key]);
}

function encodeSample({ bytes, oneIn }: SampledRow): Uint8Array {
  const hasFullRate = oneIn === fullRateOneIn(bytes);
  const value = Buffer.allocUnsafe(hasFullRate ? 4 : 5);
  value.writeUInt32BE(bytes);
  if (!hasFullRate) value.writeUInt8(31 - Math.clz32(oneIn), 4);
  return value;
}

function decodeSample(value: Buffer): SampledRow {
  const bytes = value.readUInt32BE();
  const oneIn = value.length === 4 ? fullRateOneIn(bytes) : 2 ** value.readUInt8(4);
  if (oneIn > oneInMax) throw new Error("a size sample has an unknown rate");
  return { bytes, oneIn };
}
