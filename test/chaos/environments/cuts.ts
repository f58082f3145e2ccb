/**
 * Counts the faults that cut each direction of a link. Faults overlap, so a direction is restored only when
 * the last of them ends.
 */
export class Cuts {
  readonly #apply: (from: number, to: number, isCut: boolean) => Promise<void>;
  readonly #counts: Map<string, number> = new Map();
  /** Changes run in order; otherwise a cut could overtake the removal of the previous one. */
  #last: Promise<void> = Promise.resolve();

  constructor(apply: (from: number, to: number, isCut: boolean) => Promise<void>) {
    this.#apply = apply;
  }

  /** Adds or removes one fault's cut. */
  change(from: number, to: number, isCut: boolean): Promise<void> {
    const link = `${from} ${to}`;
    const count = (this.#counts.get(link) ?? 0) + (isCut ? 1 : -1);
    this.#counts.set(link, count);
    if (count === (isCut ? 1 : 0)) this.#last = this.#last.then(() => this.#apply(from, to, isCut));
    return this.#last;
  }
}
