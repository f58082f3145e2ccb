/** Each bucket adds bytes to a row that is written with every batch that adds a record. */
const bucketsMax = 64;

/**
 * A histogram of the records by time, which lets the oldest expire without an index by time. When there are
 * too many buckets, the two smallest neighbours merge. Buckets thus stay similar in size, and small counts
 * are exact.
 */
export class RecordWindow {
  #buckets: number[] = [];
  #count = 0;
  #cutoffMicros = 0;

  /** Records up to this time have expired. It never decreases. */
  get cutoffMicros(): number {
    return this.#cutoffMicros;
  }

  /**
   * Two numbers for each bucket, which is a run of consecutive records: the shard's clock at the last one, in
   * µs, and their count. This is also the stored form, so a batch encodes it without copying.
   */
  get buckets(): readonly number[] {
    return this.#buckets;
  }

  /** The records of the buckets that end after this time. */
  countAfter(endMicros: number): number {
    const buckets = this.#buckets;
    let count = this.#count;
    for (let at = 0; at < buckets.length && (buckets[at] as number) <= endMicros; at += 2)
      count -= buckets[at + 1] as number;
    return count;
  }

  /** Keeps one of `shares` equal parts of each count, rounded up. */
  divide(shares: number): void {
    const divided = this.#buckets.map((n, at) => (at % 2 === 0 ? n : Math.ceil(n / shares)));
    this.load(divided, this.#cutoffMicros);
  }

  /** `untilMicros` must be later than every earlier bucket. */
  add(untilMicros: number, count: number): void {
    this.#buckets.push(untilMicros, count);
    this.#count += count;
    if (this.#buckets.length > 2 * bucketsMax) this.#mergeSmallest();
  }

  /** Expires buckets that end by `endMicros`, and the oldest ones beyond `countMax`, except the last. */
  shrink(endMicros: number, countMax: number): void {
    const buckets = this.#buckets;
    let at = 0;
    for (; at < buckets.length; at += 2) {
      const untilMicros = buckets[at] as number;
      const isTooMany = this.#count > countMax && at + 2 < buckets.length;
      if (untilMicros > endMicros && !isTooMany) break;
      this.#cutoffMicros = Math.max(this.#cutoffMicros, untilMicros);
      this.#count -= buckets[at + 1] as number;
    }
    if (at > 0) buckets.splice(0, at);
  }

  /** Whether `shrink` may expire a bucket. */
  mayShrink(endMicros: number, countMax: number): boolean {
    const [oldestMicros] = this.#buckets;
    return oldestMicros !== undefined && (oldestMicros <= endMicros || this.#count > countMax);
  }

  /** Merges another shard's histogram, with the later of the two cutoffs. */
  absorb(other: RecordWindow): void {
    this.load([...this.#buckets, ...other.#buckets], Math.max(this.#cutoffMicros, other.#cutoffMicros));
  }

  load(buckets: readonly number[], cutoffMicros: number): void {
    const pairs: (readonly [untilMicros: number, count: number])[] = [];
    for (let at = 0; at + 1 < buckets.length; at += 2)
      pairs.push([buckets[at] as number, buckets[at + 1] as number]);
    this.#buckets = [];
    this.#count = 0;
    this.#cutoffMicros = cutoffMicros;
    for (const [untilMicros, count] of pairs.sort((a, b) => a[0] - b[0]))
      if (untilMicros > cutoffMicros) this.add(untilMicros, count);
  }

  #mergeSmallest(): void {
    const buckets = this.#buckets;
    let at = 0;
    let least = Number.POSITIVE_INFINITY;
    for (let i = 0; i + 3 < buckets.length; i += 2) {
      const sum = (buckets[i + 1] as number) + (buckets[i + 3] as number);
      if (sum >= least) continue;
      least = sum;
      at = i;
    }
    buckets[at + 3] = least;
    for (let i = at + 2; i < buckets.length; i++) buckets[i - 2] = buckets[i] as number;
    buckets.pop();
    buckets.pop();
  }
}
