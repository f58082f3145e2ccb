import type { Outcome } from "./calls.ts";

/**
 * The values that a read of one key may return: the last acknowledged write, or any write with an unknown
 * outcome, which may apply after later ones. The caller has at most one call of the key in flight.
 */
export class Register {
  #acknowledged: string | undefined;
  readonly #unknown: string[] = [];

  recordWrite(value: string, outcome: Outcome): void {
    if (outcome === "acknowledged") this.#acknowledged = value;
    if (outcome === "unknown") this.#unknown.push(value);
  }

  /** @param value - undefined for an absent key */
  permits(value: string | undefined): boolean {
    return value === this.#acknowledged || (value !== undefined && this.#unknown.includes(value));
  }
}
