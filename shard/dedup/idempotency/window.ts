/** A few successive records: how many, and when the last of them was made, µs of the shard's clock. */
export interface Span {
  readonly untilMicros: number;
  readonly count: number;
}

/** Each costs some bytes in a row that is written with every batch of entries that adds a record. */
const spansMax = 64;

/**
 * How many records there are of which time, roughly: so the oldest can be told to go without an index by time. The two
 * neighbours that hold least become one where there are too many, so all hold about as much, and few records are
 * counted exactly.
 */
export class Window {
  #spans: Span[] = [];
  #count = 0;
  #cutoffMicros = 0;

  /** Records up to here have been told to go. It never goes back. */
  get cutoffMicros(): number {
    return this.#cutoffMicros;
  }

  get spans(): readonly Span[] {
    return this.#spans;
  }

  /** Later than all before it. */
  add(untilMicros: number, count: number): void {
    this.#spans.push({ untilMicros, count });
    this.#count += count;
    if (this.#spans.length > spansMax) this.#join();
  }

  /** Tells those to go that were made by `endMicros`, and the oldest beyond `countMax`, but for the last span. */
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

  /** With those of another shard; what either has told to go is gone for both. */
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
