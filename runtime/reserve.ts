/**
 * The reserve above a limit that all principals share (R86). One principal may use all of the limit, but none
 * of the reserve.
 * @module
 */
import { addCount } from "./maps.ts";

/** The size of a reserve, as a fraction of its limit. */
export const reserveShare: number = 1 / 4;

/**
 * Whether a principal may take `amount` beyond the limit. It must leave free as much of the reserve as it
 * then holds in all, so each further principal finds some.
 * @param used - what all principals hold
 * @param own - what this principal holds of that
 */
export function fitsReserve(limit: number, used: number, own: number, amount: number): boolean {
  return own + amount <= limit * (1 + reserveShare) - (used + amount);
}

/** Limits the number of things that a process has open, such as watches. Each takes one place. */
export class Places {
  readonly #limit: number;
  readonly #state: string;
  readonly #byPrincipal = new Map<string, number>();
  #count = 0;

  /** @param state - what the places are, such as "watches are open" */
  constructor(limit: number, state: string) {
    this.#limit = limit;
    this.#state = state;
  }

  /** @returns the detail of a rejection; undefined if the principal may take a place */
  rejectionOf(principal: string): string | undefined {
    const limit = this.#limit;
    const count = this.#count;
    const own = this.#byPrincipal.get(principal) ?? 0;
    if (count < limit || fitsReserve(limit, count, own, 1)) return undefined;
    return `${count} ${this.#state} on this node, ${own} of them for ${principal}; the limit is ${limit}`;
  }

  /**
   * Takes a place unconditionally.
   * @returns a function that frees it; only its first call counts
   */
  take(principal: string): () => void {
    let isHeld = true;
    this.#add(principal, 1);
    return () => {
      if (isHeld) this.#add(principal, -1);
      isHeld = false;
    };
  }

  #add(principal: string, change: number): void {
    this.#count += change;
    addCount(this.#byPrincipal, principal, change);
  }
}
