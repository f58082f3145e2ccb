import { invariant, type Random } from "#runtime";

/**
 * Allocates the sequence numbers by which shards deduplicate a router's retries (R23). A number is unanswered
 * until the caller has received an outcome. After that, the router never sends it again.
 */
export class RouterSession {
  /** 16 random hex digits. */
  readonly id: string;
  #next = 1;
  #lowest = 1;
  readonly #completed = new Set<number>();

  constructor(random: Random) {
    this.id = random.hex(8);
  }

  /** Low watermark: the lowest unanswered number, or the next number if there is none. Never decreases. */
  get lowestUnanswered(): number {
    return this.#lowest;
  }

  open(): number {
    return this.#next++;
  }

  close(sequence: number): void {
    const isOpen = sequence >= this.#lowest && sequence < this.#next && !this.#completed.has(sequence);
    invariant(isOpen, "a sequence number is closed once (R23)");
    if (sequence !== this.#lowest) {
      this.#completed.add(sequence);
      return;
    }
    this.#lowest += 1;
    while (this.#completed.delete(this.#lowest)) this.#lowest += 1;
  }
}
