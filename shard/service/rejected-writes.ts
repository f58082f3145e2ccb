import type { Asker } from "#transport";

/** Request numbers remembered per caller; a power of two. */
const numbersMax = 256;

/**
 * Remembers writes that were rejected before the log. The network may duplicate a request, and a write reported as not
 * applied must not be applied by its duplicate (R24). Sessions deduplicate the writes that were applied (R23).
 */
export class RefusedWrites {
  readonly #numbers = new WeakMap<Asker, Uint32Array>();

  add(asker: Asker, number: number): void {
    let numbers = this.#numbers.get(asker);
    if (numbers === undefined) {
      numbers = new Uint32Array(numbersMax);
      this.#numbers.set(asker, numbers);
    }
    numbers[number & (numbersMax - 1)] = number;
  }

  has(asker: Asker, number: number): boolean {
    return this.#numbers.get(asker)?.[number & (numbersMax - 1)] === number;
  }
}
