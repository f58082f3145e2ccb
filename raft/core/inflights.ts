import { invariant, pushed } from "#runtime";

/**
 * The sliding window of appends in flight to one follower, limited by count and by bytes. An append is
 * identified by the index of its last entry. Acknowledgements are cumulative.
 */
export class Inflights {
  readonly #limit: number;
  readonly #bytesLimit: number;
  #items: { readonly index: number; readonly bytes: number }[] = [];
  #bytes = 0;

  /** @param bytesLimit - 0 for no limit */
  constructor(limit: number, bytesLimit: number) {
    this.#limit = limit;
    this.#bytesLimit = bytesLimit === 0 ? Number.POSITIVE_INFINITY : bytesLimit;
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
      freed++;
    }
    if (freed === this.#items.length) this.#items = [];
    else if (freed > 0) this.#items.splice(0, freed);
  }

  reset(): void {
    this.#items = [];
    this.#bytes = 0;
  }
}
