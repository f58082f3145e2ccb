import type { Random } from "#runtime";

/**
 * A uniform sample of at most `size` items of a stream (Li's algorithm L). It draws the position of the next
 * item to keep in advance, so any other item costs an increment and a comparison. Of `n` items, about
 * `size * (1 + ln(n / size))` are kept for a while.
 */
export class Reservoir<Item> {
  items: Item[] = [];
  /** The length of the stream so far. */
  seen = 0;
  readonly #size: number;
  readonly #random: Random;
  #nextAt = 1;
  /** The probability that the next item is kept. */
  #chance = 1;

  constructor(size: number, random: Random) {
    this.#size = size;
    this.#random = random;
  }

  /** The number of the stream's items for which each kept one stands. */
  get weight(): number {
    return Math.max(1, this.seen / this.#size);
  }

  /** Counts an item. @returns true if the caller must pass it to `keep` */
  wants(): boolean {
    return ++this.seen >= this.#nextAt;
  }

  keep(item: Item): void {
    const { items } = this;
    items[items.length < this.#size ? items.length : this.#random.below(this.#size)] = item;
    this.#nextAt = this.seen + 1;
    if (items.length < this.#size) return;
    this.#chance *= this.#fraction() ** (1 / this.#size);
    this.#nextAt += Math.floor(Math.log(this.#fraction()) / Math.log1p(-this.#chance));
  }

  /** Begins another stream. The array of the earlier items stays as it is. */
  restart(): void {
    this.items = [];
    this.seen = 0;
    this.#nextAt = 1;
    this.#chance = 1;
  }

  /** Uniform in (0, 1). */
  #fraction(): number {
    return (this.#random.below(2 ** 32) + 0.5) / 2 ** 32;
  }
}
