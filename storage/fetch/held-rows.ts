import type { DiskRead } from "../contract/disk-reader.ts";
import { byFamily, type Family, type PackedPage, type Rows } from "../contract/engine.ts";
import { missed } from "../contract/fetch.ts";
import { keyText } from "../rows/key-text.ts";
import type { OpBatch } from "../rows/op-batch.ts";
import { spanOfPage } from "../rows/spans.ts";
import { HeldKeys } from "./held-keys.ts";
import { HeldRanges } from "./held-ranges.ts";

/** An estimate of the objects that hold a key or a value. */
const fieldOverheadBytes = 128;

/** What one fetch holds. */
interface Holding {
  readonly reads: DiskRead[];
  bytes: number;
}

/** The rows of all fetches of an engine, and their size. */
export class HeldRows<Holder> {
  readonly #keys = byFamily(() => new HeldKeys());
  readonly #ranges = byFamily(() => new Map<Holder, HeldRanges>());
  /** The rows of each holder, in the order of the holders' first reads. */
  readonly #holdings: Map<Holder, Holding> = new Map();
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  get oldestHolder(): Holder | undefined {
    return this.#holdings.keys().next().value;
  }

  has(holder: Holder): boolean {
    return this.#holdings.has(holder);
  }

  bytesOf(holder: Holder): number {
    return this.#holdings.get(holder)?.bytes ?? 0;
  }

  rangesOf(holder: Holder | undefined, family: Family): HeldRanges | undefined {
    return holder === undefined ? undefined : this.#ranges[family].get(holder);
  }

  /** Finds a row among the keys of all holders, and the ranges of this one. */
  get(holder: Holder | undefined, family: Family, key: Uint8Array): Uint8Array | undefined | typeof missed {
    if (this.#holdings.size === 0) return missed;
    const text = keyText(key);
    const value = this.#keys[family].get(text);
    const ranges = value === missed ? this.rangesOf(holder, family) : undefined;
    return ranges === undefined ? value : ranges.get(text);
  }

  /** Starts to follow the writes to a key or range. Must precede its read. */
  hold(holder: Holder, read: DiskRead): void {
    const holding = this.#holdings.getOrInsert(holder, { reads: [], bytes: 0 });
    holding.reads.push(read);
    if ("key" in read) return this.#keys[read.family].hold(read.key);
    const ranges = this.rangesOf(holder, read.family) ?? new HeldRanges();
    this.#ranges[read.family].set(holder, ranges);
    ranges.hold(read);
  }

  /** @returns the rest of the read, if it ended before its limits */
  fetched(holder: Holder, read: DiskRead, result: Rows): DiskRead | undefined {
    let bytes = 0;
    for (const { length } of result.rows) bytes += length + fieldOverheadBytes;
    this.#count(holder, bytes);
    if (!("key" in read)) return this.rangesOf(holder, read.family)?.fetched(read, result);
    this.#keys[read.family].fetched(read.key, result.rows[0]);
    return undefined;
  }

  /** Whether a fetch follows any key from the first of a page to its last. */
  mayHold(page: PackedPage): boolean {
    if (this.#holdings.size === 0 || page.size === 0) return false;
    const span = spanOfPage(page);
    const ranges = [...this.#ranges[page.family].values()];
    return this.#keys[page.family].hasAnyIn(span) || ranges.some((held) => held.watches(span));
  }

  /** Must be called for every batch. */
  written({ families: of, keys, values }: OpBatch): void {
    if (this.#holdings.size === 0) return;
    for (let at = 0; at < keys.length; at++) {
      const family = of[at] as Family;
      if (this.#keys[family].isEmpty && this.#ranges[family].size === 0) continue;
      const key = keys[at] as Uint8Array;
      const change = { text: keyText(key), key, value: values[at] };
      this.#keys[family].written(change.text, change.value);
      const bytes = key.length + (change.value?.length ?? 0) + 2 * fieldOverheadBytes;
      for (const [holder, ranges] of this.#ranges[family])
        if (ranges.written(change)) this.#count(holder, bytes);
    }
  }

  release(holder: Holder): void {
    const holding = this.#holdings.get(holder);
    if (holding === undefined) return;
    this.#holdings.delete(holder);
    this.#bytes -= holding.bytes;
    for (const read of holding.reads) {
      if ("key" in read) this.#keys[read.family].release(read.key);
      else this.#ranges[read.family].delete(holder);
    }
  }

  #count(holder: Holder, bytes: number): void {
    (this.#holdings.get(holder) as Holding).bytes += bytes;
    this.#bytes += bytes;
  }
}
