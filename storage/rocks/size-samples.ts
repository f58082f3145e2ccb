import type { Family } from "../engine.ts";
import { hashOfKey } from "../rows/key-hash.ts";
import { keyText } from "../rows/key-text.ts";
import { SortedMap } from "../rows/sorted-map.ts";

/** Of small rows one in this many is sampled. On-disk format: samples already stored were chosen by it. */
const smallOneIn = 32;
/** Rows of users of at least so many bytes are all sampled. On-disk format, too. */
const largeBytes = 32 * 1024;

/** What a range weighs, roughly. */
export interface Estimate {
  readonly bytes: number;
  readonly keys: number;
  /** Of the smaller rows: how many samples this rests on. */
  readonly samples: number;
  /** In large rows, which are known exactly. */
  readonly largeBytes: number;
}

/** Sizes of the sampled rows, by key, among those of `bytesMin` and more that no stratum before it takes. */
interface Stratum {
  readonly bytesMin: number;
  /** A power of two. A hash of the key decides, so that overwriting and deleting a key finds its sample again. */
  readonly oneIn: number;
  readonly sizes: SortedMap<number>;
}

/**
 * The sampled keys of a store with the sizes of their rows, in memory: tells roughly how large any range
 * is without reading it. RocksDB's own estimate cannot be asked for through the binding.
 *
 * The larger a user's row, the likelier it is sampled, as in FoundationDB's byte sample: a few large ones weigh as much as
 * thousands of others, but each sample is a string that every full garbage collection has to visit.
 */
export class SizeSamples {
  /** The largest rows first. */
  readonly #strata: Readonly<Record<Family, readonly Stratum[]>> = {
    raft: [stratum(smallOneIn)],
    data: [1, 2, 4, 8, smallOneIn].map(stratum),
    history: [stratum(smallOneIn)],
    meta: [stratum(smallOneIn)],
  };

  /**
   * Takes note of a row.
   * @param bytes - of key and value; undefined: it is deleted
   * @returns what becomes of its stored sample
   */
  change(family: Family, key: Uint8Array, bytes: number | undefined): "put" | "delete" | "none" {
    const hash = hashOfKey(key, 0, key.length);
    let text: string | undefined;
    let before: number | undefined;
    let isSampled = false;
    for (const { bytesMin, oneIn, sizes } of this.#strata[family]) {
      if ((hash & (oneIn - 1)) !== 0) break;
      if (!isSampled && bytes !== undefined && bytes >= bytesMin) {
        isSampled = true;
        text ??= keyText(key);
        before = sizes.set(text, bytes) ?? before;
      } else if (before === undefined && sizes.size > 0) {
        text ??= keyText(key);
        before = sizes.delete(text);
      }
    }
    if (isSampled) return before === bytes ? "none" : "put";
    return before === undefined ? "none" : "delete";
  }

  /** Of the rows in [start, end). */
  estimate(family: Family, start: Uint8Array, end: Uint8Array | undefined): Estimate {
    const [from, to] = [keyText(start), end && keyText(end)];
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
}

function stratum(oneIn: number): Stratum {
  const bytesMin = oneIn === smallOneIn ? 0 : largeBytes / oneIn;
  return { bytesMin, oneIn, sizes: new SortedMap((_key, bytes) => bytes) };
}
