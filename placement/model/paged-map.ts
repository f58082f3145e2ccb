/** The number of adjacent ids in a page. */
const pageIds = 64;

/**
 * A map by id whose copies share the pages that neither has changed. Each model has its own map of the
 * shards, and copying 50,000 entries for it would cost more than the rest of a pass. Entries that were added
 * in the order of their ids are iterated in that order.
 */
export class PagedMap<T> implements ReadonlyMap<number, T> {
  #pages = new Map<number, Map<number, T>>();
  /** The pages that no copy refers to. */
  readonly #own = new Set<number>();
  #size = 0;

  copy(): PagedMap<T> {
    const copy = new PagedMap<T>();
    copy.#pages = new Map(this.#pages);
    copy.#size = this.#size;
    this.#own.clear();
    return copy;
  }

  get size(): number {
    return this.#size;
  }

  get(id: number): T | undefined {
    return this.#pages.get(pageOf(id))?.get(id);
  }

  has(id: number): boolean {
    return this.#pages.get(pageOf(id))?.has(id) === true;
  }

  set(id: number, value: T): void {
    const page = this.#writable(pageOf(id));
    if (!page.has(id)) this.#size += 1;
    page.set(id, value);
  }

  delete(id: number): void {
    if (!this.has(id)) return;
    const page = this.#writable(pageOf(id));
    page.delete(id);
    this.#size -= 1;
    if (page.size === 0) this.#pages.delete(pageOf(id));
  }

  #writable(at: number): Map<number, T> {
    const page = this.#pages.get(at);
    if (page !== undefined && this.#own.has(at)) return page;
    const copy = new Map(page);
    this.#pages.set(at, copy);
    this.#own.add(at);
    return copy;
  }

  /** Returns the values in the order of their ids. Only the pages need sorting. */
  sorted(): T[] {
    const values: T[] = [];
    for (const [at, page] of [...this.#pages].sort((a, b) => a[0] - b[0])) {
      for (let id = at * pageIds; id < (at + 1) * pageIds; id++) {
        const value = page.get(id);
        if (value !== undefined) values.push(value);
      }
    }
    return values;
  }

  *keys(): MapIterator<number> {
    for (const page of this.#pages.values()) yield* page.keys();
  }

  *values(): MapIterator<T> {
    for (const page of this.#pages.values()) yield* page.values();
  }

  *entries(): MapIterator<[number, T]> {
    for (const page of this.#pages.values()) yield* page;
  }

  [Symbol.iterator](): MapIterator<[number, T]> {
    return this.entries();
  }

  forEach(visit: (value: T, id: number, map: ReadonlyMap<number, T>) => void): void {
    for (const [id, value] of this) visit(value, id, this);
  }
}

function pageOf(id: number): number {
  return Math.floor(id / pageIds);
}
