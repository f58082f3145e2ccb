/** A run of consecutive records: their count, and the shard's clock at the last one, in µs. */
export interface Bucket {
  readonly untilMicros: number;
  readonly count: number;
}

/** Each bucket adds bytes to a row that is written with every batch that adds a record. */
const bucketsMax = 64;

/**
 * A histogram of the records by time, which lets the oldest expire without an index by time. When there are too many
 * buckets, the two smallest neighbours merge. Buckets thus stay similar in size, and small counts are exact.
 */
export class RecordWindow {
  #buckets: Bucket[] = [];
  #count = 0;
  #cutoffMicros = 0;

  /** Records up to this time have expired. It never decreases. */
  get cutoffMicros(): number {
    return this.#cutoffMicros;
  }

  get buckets(): readonly Bucket[] {
    return this.#buckets;
  }

  /** `untilMicros` must be later than every earlier bucket. */
  add(untilMicros: number, count: number): void {
    this.#buckets.push({ untilMicros, count });
    this.#count += count;
    if (this.#buckets.length > bucketsMax) this.#mergeSmallest();
  }

  /** Expires buckets that end by `endMicros`, and the oldest ones beyond `countMax`, except the last. */
  shrink(endMicros: number, countMax: number): void {
    let expired = 0;
    for (const { untilMicros, count } of this.#buckets) {
      const isTooMany = this.#count > countMax && expired + 1 < this.#buckets.length;
      if (untilMicros > endMicros && !isTooMany) break;
      this.#cutoffMicros = Math.max(this.#cutoffMicros, untilMicros);
      this.#count -= count;
      expired += 1;
    }
    if (expired > 0) this.#buckets.splice(0, expired);
  }

  /** Merges another shard's histogram, with the later of the two cutoffs. */
  absorb(other: RecordWindow): void {
    this.load([...this.#buckets, ...other.#buckets], Math.max(this.#cutoffMicros, other.#cutoffMicros));
  }

  load(buckets: readonly Bucket[], cutoffMicros: number): void {
    this.#buckets = [];
    this.#count = 0;
    this.#cutoffMicros = cutoffMicros;
    for (const { untilMicros, count } of [...buckets].sort((a, b) => a.untilMicros - b.untilMicros))
      if (untilMicros > cutoffMicros) this.add(untilMicros, count);
  }

  #mergeSmallest(): void {
    let at = 0;
    let least = Number.POSITIVE_INFINITY;
    for (let i = 0; i + 1 < this.#buckets.length; i++) {
      const sum = this.#countAt(i) + this.#countAt(i + 1);
      if (sum >= least) continue;
      least = sum;
      at = i;
    }
    const untilMicros = this.#buckets[at + 1]?.untilMicros ?? 0;
    this.#buckets.splice(at, 2, { untilMicros, count: least });
  }

  #countAt(i: number): number {
    return this.#buckets[i]?.count ?? 0;
  }
}
