/** A run of consecutive records: their count, and the shard's clock at the last one, in µs. */
export interface Span {
  readonly untilMicros: number;
  readonly count: number;
}

/** Each bucket adds bytes to a row that is written with every batch that adds a record. */
const spansMax = 64;

/**
 * A histogram of the records by time, which lets the oldest expire without an index by time. When there are too many
 * buckets, the two smallest neighbours merge. Buckets thus stay similar in size, and small counts are exact.
 */
export class Window {
  #spans: Span[] = [];
  #count = 0;
  #cutoffMicros = 0;

  /** Records up to this time have expired. It never decreases. */
  get cutoffMicros(): number {
    return this.#cutoffMicros;
  }

  get spans(): readonly Span[] {
    return this.#spans;
  }

  /** `untilMicros` must be later than every earlier bucket. */
  add(untilMicros: number, count: number): void {
    this.#spans.push({ untilMicros, count });
    this.#count += count;
    if (this.#spans.length > spansMax) this.#join();
  }

  /** Expires buckets that end by `endMicros`, and the oldest ones beyond `countMax`, except the last. */
  shrink(endMicros: number, countMax: number): void {
    let gone = 0;
    for (const { untilMicros, count } of this.#spans) {
      const isTooMany = this.#count > countMax && gone + 1 < this.#spans.length;
      if (untilMicros > endMicros && !isTooMany) break;
      this.#cutoffMicros = Math.max(this.#cutoffMicros, untilMicros);
      this.#count -= count;
      gone += 1;
    }
    if (gone > 0) this.#spans.splice(0, gone);
  }

  /** Merges another shard's histogram, with the later of the two cutoffs. */
  takeOver(other: Window): void {
    this.load([...this.#spans, ...other.#spans], Math.max(this.#cutoffMicros, other.#cutoffMicros));
  }

  load(spans: readonly Span[], cutoffMicros: number): void {
    this.#spans = [];
    this.#count = 0;
    this.#cutoffMicros = cutoffMicros;
    for (const { untilMicros, count } of [...spans].sort((a, b) => a.untilMicros - b.untilMicros))
      if (untilMicros > cutoffMicros) this.add(untilMicros, count);
  }

  #join(): void {
    let at = 0;
    let least = Number.POSITIVE_INFINITY;
    for (let i = 0; i + 1 < this.#spans.length; i++) {
      const sum = this.#countAt(i) + this.#countAt(i + 1);
      if (sum >= least) continue;
      least = sum;
      at = i;
    }
    const untilMicros = this.#spans[at + 1]?.untilMicros ?? 0;
    this.#spans.splice(at, 2, { untilMicros, count: least });
  }

  #countAt(i: number): number {
    return this.#spans[i]?.count ?? 0;
  }
}
