import type { Responder } from "#transport";

/** Request numbers remembered per caller; a power of two. */
const numbersMax = 256;

/**
 * Remembers writes that were rejected before the log. The network may duplicate a request, and a write
 * reported as not applied must not be applied by its duplicate (R24). Router sessions deduplicate the writes
 * that were applied (R23).
 */
export class RejectedWrites {
  readonly #numbers = new WeakMap<Responder, Uint32Array>();

  add(responder: Responder, number: number): void {
    const numbers = this.#numbers.getOrInsertComputed(responder, () => new Uint32Array(numbersMax));
    numbers[number & (numbersMax - 1)] = number;
  }

  has(responder: Responder, number: number): boolean {
    return this.#numbers.get(responder)?.[number & (numbersMax - 1)] === number;
  }
}
