import { invariant, pushed } from "#runtime";

/** A byte limit that has shrunk grows by this share of the acknowledged bytes. */
const growthShare = 1 / 8;
/** It keeps at least this share of its configured value. */
const shrunkShareMin = 1 / 16;

/**
 * The sliding window of appends in flight to one follower, limited by count and by bytes. An append is
 * identified by the index of its last entry. Acknowledgements are cumulative.
 */
export class Inflights {
  readonly #limit: number;
  readonly #bytesLimitMax: number;
  #bytesLimit: number;
  #items: { readonly index: number; readonly bytes: number }[] = [];
  #bytes = 0;

  /** @param bytesLimit - 0 for no limit */
  constructor(limit: number, bytesLimit: number) {
    this.#limit = limit;
    this.#bytesLimit = bytesLimit === 0 ? Number.POSITIVE_INFINITY : bytesLimit;
    this.#bytesLimitMax = this.#bytesLimit;
  }

  get count(): number {
    return this.#items.length;
  }

  /** Whether the window is full. One message may exceed the byte limit, or a large entry is never sent. */
  get full(): boolean {
    return this.#items.length >= this.#limit || this.#bytes >= this.#bytesLimit;
  }

  add(index: number, bytes: number): void {
    invariant(!this.full, "cannot add to a full in-flight window");
    this.#items = pushed(this.#items, { index, bytes });
    this.#bytes += bytes;
  }

  /** Frees the appends that end at or below `index`. */
  freeThrough(index: number): void {
    let freed = 0;
    for (const item of this.#items) {
      if (item.index > index) break;
      this.#bytes -= item.bytes;
      this.#bytesLimit = Math.min(this.#bytesLimitMax, this.#bytesLimit + growthShare * item.bytes);
      freed++;
    }
    if (freed === this.#items.length) this.#items = [];
    else if (freed > 0) this.#items.splice(0, freed);
  }

  /** Removes the appends after `index`, for which the link had no room, and lowers the limit to the rest. */
  shrinkTo(index: number): void {
    this.#items = this.#items.filter((item) => item.index <= index);
    this.#bytes = this.#items.reduce((sum, item) => sum + item.bytes, 0);
    this.#bytesLimit = Math.min(
      this.#bytesLimit,
      Math.max(this.#bytes, shrunkShareMin * this.#bytesLimitMax),
    );
  }

  reset(): void {
    this.#items = [];
    this.#bytes = 0;
  }
}
