import { invariant } from "#runtime";
import { type Page, pageOf } from "./records.ts";

/** Bytes of the journal from `start` on. */
export interface Chunk extends Page {
  readonly start: number;
}

/**
 * The end of the journal in memory: what is not written yet, and rows that the base does not have yet. Positions
 * count the bytes of the journal since the opening, whatever files they are in.
 */
export class Tail {
  readonly #chunkBytes: number;
  /** Oldest first; each reaches to the start of the next. */
  #chunks: Chunk[] = [];
  /** The page of a chunk that was given back, for the next one: touching new memory costs more than the rows. */
  #spare: Page | undefined;

  /** @param chunkBytes - of a chunk, but for one that must hold more in one piece */
  constructor(chunkBytes: number) {
    this.#chunkBytes = chunkBytes;
  }

  /**
   * A chunk with room for `bytes` from `head` on, in one piece with what stands from `from` on; that moves into a
   * new chunk where the last has no room.
   */
  room(from: number, head: number, bytes: number): Chunk {
    const last = this.#chunks.at(-1);
    if (last !== undefined && head + bytes <= last.start + last.bytes.length) return last;
    const kept = head - from;
    const needed = kept + bytes;
    // An open record that outgrows its chunk has waited for a slow disk: doubled, it is seldom copied again.
    const page = this.#page(kept > 0 && needed > this.#chunkBytes ? 2 * needed : needed);
    if (last !== undefined && kept > 0) {
      page.bytes.set(last.bytes.subarray(from - last.start, head - last.start));
      if (from === last.start) this.#chunks.pop();
    }
    const chunk = { start: from, bytes: page.bytes, view: page.view };
    this.#chunks.push(chunk);
    return chunk;
  }

  /** The chunk that holds `position`; undefined where it was given back. */
  find(position: number): Chunk | undefined {
    for (let at = this.#chunks.length - 1; at >= 0; at--) {
      const chunk = this.#chunks[at] as Chunk;
      if (chunk.start <= position) return chunk;
    }
    return undefined;
  }

  /** As `find`, of a position that is known to be held. */
  at(position: number): Chunk {
    const chunk = this.find(position);
    invariant(chunk !== undefined, "a row that is not yet in the base was released from memory");
    return chunk;
  }

  /** Nobody needs what stands before `position` any more. */
  release(position: number): void {
    for (let next = this.#chunks[1]; next !== undefined && next.start <= position; next = this.#chunks[1]) {
      const [gone] = this.#chunks.splice(0, 1);
      if (gone?.bytes.length === this.#chunkBytes) this.#spare = gone;
    }
  }

  #page(bytes: number): Page {
    const spare = this.#spare;
    if (spare !== undefined && bytes <= this.#chunkBytes) {
      this.#spare = undefined;
      return spare;
    }
    return pageOf(new Uint8Array(Math.max(bytes, this.#chunkBytes)));
  }
}
