import type { Random } from "#runtime";

const cursorsMax = 4_096;
/** Clients parse a cursor as a number, some as a double. */
const cursorBound = 2 ** 48;

interface Position {
  readonly database: number;
  /** The first key of the next page. */
  readonly start: Uint8Array;
  /** The cursor of the previous page, kept so that the client can retry it. */
  readonly previous: number;
}

/**
 * Maps `SCAN` cursors, which must be numbers, to scan positions, which are keys. Keeps the last two cursors
 * of each scan and evicts the oldest beyond a limit. Cursors are random, so that a node does not mistake
 * another node's for its own.
 */
export class Cursors {
  readonly #random: Pick<Random, "below">;
  readonly #positions = new Map<number, Position>();

  constructor(random: Pick<Random, "below">) {
    this.#random = random;
  }

  find(cursor: number, database: number): Uint8Array | undefined {
    const position = this.#positions.get(cursor);
    return position?.database === database ? position.start : undefined;
  }

  /** @param from - the cursor of the page that ends before `start`, 0 for the first one */
  add(from: number, database: number, start: Uint8Array): number {
    const previous = this.#positions.get(from)?.previous;
    if (previous !== undefined) this.#positions.delete(previous);
    const cursor = 1 + this.#random.below(cursorBound - 1);
    this.#positions.set(cursor, { database, start, previous: from });
    const [oldest] = this.#positions.keys();
    if (this.#positions.size > cursorsMax && oldest !== undefined) this.#positions.delete(oldest);
    return cursor;
  }
}
