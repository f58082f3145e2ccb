import type { Request } from "./request.ts";

const initialSlots = 1024;

/**
 * The requests in flight, indexed by ids that increase and wrap at 2^32.
 *
 * This is an array because a `Map` leaks here. V8 regularly replaces the table of a `Map` with constant
 * churn, and links each old table to its successor for the sake of iterators. Once one table is promoted to
 * the old generation, it keeps all later tables and their requests alive until the next full collection.
 */
export class RequestTable {
  /** A request is stored at its id modulo the length, which is a power of two. */
  #slots: (Request | undefined)[] = emptySlots(initialSlots);
  #last = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Assigns an id to the request and stores it. */
  add(request: Request): number {
    if (2 * this.#size >= this.#slots.length) this.#grow();
    let id = this.#last;
    do id = (id + 1) >>> 0;
    while (id === 0 || this.#slots[this.#slotOf(id)] !== undefined);
    this.#last = id;
    this.#size += 1;
    request.id = id;
    this.#slots[this.#slotOf(id)] = request;
    return id;
  }

  get(id: number): Request | undefined {
    const request = this.#slots[this.#slotOf(id)];
    return request?.id === id ? request : undefined;
  }

  /** @returns false if the request is not in flight */
  remove(request: Request): boolean {
    const { id } = request;
    if (id === 0) return false;
    request.id = 0;
    this.#size -= 1;
    this.#slots[this.#slotOf(id)] = undefined;
    return true;
  }

  /** Returns the matching requests in id order. */
  filter(matches: (request: Request) => boolean): Request[] {
    const found = this.#slots.filter((request) => request !== undefined && matches(request)) as Request[];
    return found.sort((a, b) => a.id - b.id);
  }

  #slotOf(id: number): number {
    return id & (this.#slots.length - 1);
  }

  #grow(): void {
    const before = this.#slots;
    this.#slots = emptySlots(2 * before.length);
    for (const request of before) if (request !== undefined) this.#slots[this.#slotOf(request.id)] = request;
  }
}

function emptySlots(count: number): (Request | undefined)[] {
  return Array.from({ length: count }, () => undefined);
}
