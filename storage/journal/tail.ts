import { invariant } from "#runtime";
import { type Page, pageOf } from "./records.ts";

/** A part of the journal that begins at position `start`. */
export interface Chunk extends Page {
  readonly start: number;
}

/**
 * The in-memory end of the journal: bytes that are not written yet, and rows that have not reached the base.
 * A position is a byte offset in the journal, across all files; positions are reassigned at each startup.
 */
export class Tail {
  readonly #chunkBytes: number;
  /** The chunks, oldest first. Each chunk extends to the start of the next. */
  #chunks: Chunk[] = [];
  /** The page of a released chunk, for reuse. Faulting in new memory costs more than writing the rows. */
  #spare: Page | undefined;

  /** @param chunkBytes - the size of a chunk, unless a larger record must fit into one */
  constructor(chunkBytes: number) {
    this.#chunkBytes = chunkBytes;
  }

  /**
   * Returns a chunk with `bytes` free bytes at `head`, contiguous with the open record that starts at `from`.
   * If the last chunk is too small, the record moves to a new one.
   */
  reserve(from: number, head: number, bytes: number): Chunk {
    const last = this.#chunks.at(-1);
    if (last !== undefined && head + bytes <= last.start + last.bytes.length) return last;
    const kept = head - from;
    const needed = kept + bytes;
    // An open record outgrows its chunk when the disk is slow. Doubling the size avoids repeated copies.
    const page = this.#page(kept > 0 && needed > this.#chunkBytes ? 2 * needed : needed);
    if (last !== undefined && kept > 0) {
      page.bytes.set(last.bytes.subarray(from - last.start, head - last.start));
      if (from === last.start) this.#chunks.pop();
    }
    const chunk = { start: from, bytes: page.bytes, view: page.view };
    this.#chunks.push(chunk);
    return chunk;
  }

  /** Returns the chunk that holds `position`, or undefined if it was released. */
  find(position: number): Chunk | undefined {
    for (let at = this.#chunks.length - 1; at >= 0; at--) {
      const chunk = this.#chunks[at] as Chunk;
      if (chunk.start <= position) return chunk;
    }
    return undefined;
  }

  /** Like `find`, for a position that must still be in memory. */
  at(position: number): Chunk {
    const chunk = this.find(position);
    invariant(chunk !== undefined, "a row that is not yet in the base was released from memory");
    return chunk;
  }

  /** Releases the chunks that end at or before `position`. */
  release(position: number): void {
    for (let next = this.#chunks[1]; next !== undefined && next.start <= position; next = this.#chunks[1]) {
      const [released] = this.#chunks.splice(0, 1);
      if (released?.bytes.length === this.#chunkBytes) this.#spare = released;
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
