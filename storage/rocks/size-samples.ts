import {
  byFamily,
  type Family,
  families,
  type PackedPage,
  type Range,
  type RangeSize,
  type SampledRow,
} from "../contract/engine.ts";
import { hashOfKey } from "../rows/key-hash.ts";
import { keyBytes, keyText } from "../rows/key-text.ts";
import { SortedMap } from "../rows/sorted-map.ts";
import { SampleBudget, type SampleLimits } from "./sample-budget.ts";

export const sampleLimits: SampleLimits = { bytesMin: 8 * 2 ** 20, bytesMax: 64 * 2 ** 20 };
/** The lowest rate of sampling. */
export const oneInMax: number = 2 ** 24;
/** One step of thinning visits this many samples. */
export const samplesPerStep = 64;

/** The estimated size of a range. */
interface Estimate extends RangeSize {
  /** The number of samples behind the estimate, not counting large rows. */
  readonly samples: number;
  /** The size of the large rows that represent only themselves, which is known exactly. */
  readonly largeBytes: number;
}

/** The sizes, by key, of the rows that were sampled at one rate. */
interface Stratum {
  /** A power of two. The key's hash decides, so that an overwrite or a delete finds the same sample. */
  readonly oneIn: number;
  readonly sizes: SortedMap<number>;
}

/** Receives each change of the samples, to store it. `sample` is undefined for a removal. */
export type SaveSample = (family: Family, key: Uint8Array, sample: SampledRow | undefined) => void;

/** The full rate for a row of this size. A stored sample without a rate has it, so it is on-disk format. */
export function fullRateOneIn(bytes: number): number {
  if (bytes < 4096) return 32;
  if (bytes < 8192) return 8;
  if (bytes < 16_384) return 4;
  return bytes < 32_768 ? 2 : 1;
}

/**
 * A sample of keys and row sizes in bounded memory, which estimates the size of any range without reading it
 * (ADR 84). The binding exposes RocksDB's own estimate only for the keys of a range, not for its bytes.
 *
 * As in FoundationDB's byte sample, a larger row is more likely to be sampled. Each sample is weighted by the
 * rate at which it was chosen, so estimates stay unbiased when the rate changes in either direction.
 */
export class SizeSamples {
  /** The stratum at index n has one in 2ⁿ rows. */
  readonly #strata = byFamily((): Stratum[] => []);
  readonly #budget: SampleBudget;
  readonly #save: SaveSample;
  /** The pass of thinning that is in progress. */
  #pass: Iterator<void> | undefined;

  constructor(save: SaveSample, limits: SampleLimits = sampleLimits) {
    this.#save = save;
    this.#budget = new SampleBudget(limits);
  }

  get heapBytes(): number {
    return this.#budget.usedBytes;
  }

  /** Adds a stored sample. Early releases sampled more rows, and those samples are removed. */
  restore(family: Family, key: Uint8Array, sample: SampledRow): void {
    if (isChosen(hashOfKey(key, 0, key.length), sample.oneIn)) this.#add(family, keyText(key), sample);
    else this.#save(family, key, undefined);
  }

  /**
   * Updates the sample for a written row.
   * @param bytes - the size of key and value; undefined for a deletion
   */
  change(family: Family, key: Uint8Array, bytes: number | undefined): void {
    const hash = hashOfKey(key, 0, key.length);
    const before = this.#find(family, key, hash);
    const isCandidate = bytes !== undefined && isChosen(hash, fullRateOneIn(bytes));
    if (before === undefined && !isCandidate) return;
    const text = keyText(key);
    // The rate must not depend on whether this row was sampled, which would bias the estimates.
    if (before !== undefined) this.#remove(family, text, before);
    const after = isCandidate ? this.#offer(family, text, hash, this.#rated(family, text, bytes)) : undefined;
    if (before?.bytes !== after?.bytes || before?.oneIn !== after?.oneIn) this.#save(family, key, after);
  }

  /** Samples the rows of a page, whose keys were absent. */
  addPage(page: PackedPage): void {
    const { family, block, bounds } = page;
    for (let at = 0; at < bounds.length; at += 4) {
      const keyAt = bounds[at] as number;
      const keyLength = (bounds[at + 1] as number) - keyAt;
      const bytes = keyLength + (bounds[at + 3] as number) - (bounds[at + 2] as number);
      if (isChosen(hashOfKey(block, keyAt, keyLength), fullRateOneIn(bytes)))
        this.change(family, page.key(at / 4), bytes);
    }
  }

  /**
   * Removes all samples of a range that has no rows any more. That includes the samples of rows whose erase
   * preceded a crash, which no later erase finds.
   * @returns the bytes that they represented
   */
  clear({ family, start, end }: Range): number {
    let clearedBytes = 0;
    for (const { oneIn, sizes } of this.#strata[family]) {
      const found: { text: string; bytes: number }[] = [];
      sizes.walk(
        keyText(start),
        end && keyText(end),
        false,
        (text, bytes) => found.push({ text, bytes }) > 0,
      );
      for (const { text, bytes } of found) {
        this.#remove(family, text, { bytes, oneIn });
        this.#save(family, keyBytes(text), undefined);
        clearedBytes += bytes * oneIn;
      }
    }
    return clearedBytes;
  }

  /**
   * Once the samples exceed their budget, a pass lowers each to the current rate. This runs its next steps.
   * @returns whether the pass has further steps
   */
  thin(steps: number): boolean {
    if (this.#budget.usedBytes > this.#budget.limitBytes) this.#pass ??= this.#thinAll();
    for (let step = 0; step < steps && this.#pass !== undefined; step++)
      if (this.#pass.next().done === true) this.#pass = undefined;
    return this.#pass !== undefined;
  }

  /** The sample of the row with this key, if it has one. */
  find(family: Family, key: Uint8Array): SampledRow | undefined {
    return this.#find(family, key, hashOfKey(key, 0, key.length));
  }

  /** Estimates the rows in [start, end). */
  estimate(family: Family, start: Uint8Array, end: Uint8Array | undefined): Estimate {
    const from = keyText(start);
    const to = end && keyText(end);
    const sum = { bytes: 0, keys: 0, samples: 0, largeBytes: 0 };
    for (const { oneIn, sizes } of this.#strata[family]) {
      const { count, weight } = sizes.measure(from, to);
      sum.bytes += weight * oneIn;
      sum.keys += count * oneIn;
      if (oneIn === 1) sum.largeBytes += weight;
      else sum.samples += count;
    }
    return sum;
  }

  #find(family: Family, key: Uint8Array, hash: number): SampledRow | undefined {
    let text: string | undefined;
    for (const { oneIn, sizes } of this.#strata[family]) {
      if (!isChosen(hash, oneIn)) break;
      if (sizes.size === 0) continue;
      text ??= keyText(key);
      const bytes = sizes.get(text);
      if (bytes !== undefined) return { bytes, oneIn };
    }
    return undefined;
  }

  *#thinAll(): Generator<void> {
    for (const family of families) {
      // A sample moves only to a later stratum, so this order visits it once.
      for (const { oneIn, sizes } of [...this.#strata[family]].reverse()) {
        for (let page = pageOf(sizes, ""); page.length > 0; page = pageOf(sizes, `${page.at(-1)?.text}\0`)) {
          for (const { text, bytes } of page) this.#thinOne(family, text, { bytes, oneIn });
          yield;
        }
      }
    }
  }

  #thinOne(family: Family, text: string, before: SampledRow): void {
    const rated = this.#rated(family, text, before.bytes);
    if (rated.oneIn <= before.oneIn) return;
    const key = keyBytes(text);
    this.#remove(family, text, before);
    this.#save(family, key, this.#offer(family, text, hashOfKey(key, 0, key.length), rated));
  }

  /** A row's size with the rate that the budget allows it now. */
  #rated(family: Family, text: string, bytes: number): SampledRow {
    const bytesPerSample = this.#budget.bytesPerSample(family, text);
    let oneIn = fullRateOneIn(bytes);
    while (oneIn * bytes < bytesPerSample && oneIn < oneInMax) oneIn *= 2;
    return { bytes, oneIn };
  }

  /** Adds and returns `sample` if its rate chooses the key. */
  #offer(family: Family, text: string, hash: number, sample: SampledRow): SampledRow | undefined {
    if (!isChosen(hash, sample.oneIn)) return undefined;
    this.#add(family, text, sample);
    return sample;
  }

  #add(family: Family, text: string, sample: SampledRow): void {
    this.#sizes(family, sample.oneIn).set(text, sample.bytes);
    this.#budget.count(family, text, sample, 1);
  }

  #remove(family: Family, text: string, sample: SampledRow): void {
    this.#sizes(family, sample.oneIn).delete(text);
    this.#budget.count(family, text, sample, -1);
  }

  #sizes(family: Family, oneIn: number): SortedMap<number> {
    const strata = this.#strata[family];
    const at = 31 - Math.clz32(oneIn);
    while (strata.length <= at)
      strata.push({ oneIn: 1 << strata.length, sizes: new SortedMap((_key, bytes) => bytes) });
    return (strata[at] as Stratum).sizes;
  }
}

function isChosen(hash: number, oneIn: number): boolean {
  return (hash & (oneIn - 1)) === 0;
}

function pageOf(sizes: SortedMap<number>, start: string): { text: string; bytes: number }[] {
  const page: { text: string; bytes: number }[] = [];
  sizes.walk(start, undefined, false, (text, bytes) => page.push({ text, bytes }) < samplesPerStep);
  return page;
}
