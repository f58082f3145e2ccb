import type { Request } from "./request.ts";

const firstSlots = 1024;

/**
 * Requests under way, by numbers that none before them had.
 *
 * Not a `Map`: one that is filled and emptied all the time gets a new table every so often, and V8 has each old table
 * point to the next, for iterators. Once one of them had grown old, it kept all later ones alive, with the requests that
 * were in them: a third of all that a read allocates was copied twice and kept to the next full collection.
 */
export class RequestTable {
  /** A request is at its number, modulo their count: a power of two. */
  #slots: (Request | undefined)[] = emptySlots(firstSlots);
  #last = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Numbers the request. */
  add(request: Request): number {
    if (2 * this.#size >= this.#slots.length) this.#grow();
    let number = this.#last;
    do number = (number + 1) >>> 0;
    while (number === 0 || this.#slots[this.#slotOf(number)] !== undefined);
    this.#last = number;
    this.#size += 1;
    request.number = number;
    this.#slots[this.#slotOf(number)] = request;
    return number;
  }

  get(number: number): Request | undefined {
    const request = this.#slots[this.#slotOf(number)];
    return request?.number === number ? request : undefined;
  }

  /** @returns false: it is not under way */
  remove(request: Request): boolean {
    const { number } = request;
    if (number === 0) return false;
    request.number = 0;
    this.#size -= 1;
    this.#slots[this.#slotOf(number)] = undefined;
    return true;
  }

  /** Those for which `which` holds, in the order of their numbers. */
  filter(which: (request: Request) => boolean): Request[] {
    const found = this.#slots.filter((request) => request !== undefined && which(request)) as Request[];
    return found.sort((a, b) => a.number - b.number);
  }

  #slotOf(number: number): number {
    return number & (this.#slots.length - 1);
  }

  #grow(): void {
    const before = this.#slots;
    this.#slots = emptySlots(2 * before.length);
    for (const request of before)
      if (request !== undefined) this.#slots[this.#slotOf(request.number)] = request;
  }
}

function emptySlots(count: number): (Request | undefined)[] {
  return Array.from({ length: count }, () => undefined);
}
