import type { Asker } from "#transport";

/** Numbers remembered of each process that asks; a power of two. */
const numbersMax = 256;

/**
 * Requests that were refused before the log. The network may carry one twice, and whoever was told that it was not applied
 * must not find it done by the copy (R24). Of those that were applied shards know themselves (R23).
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
