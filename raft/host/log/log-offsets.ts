import { partitionPoint } from "#runtime";

/** The distance between two marks, which bounds the error of an offset. */
const markBytes = 64 * 1024;

interface Mark {
  readonly index: number;
  readonly offset: number;
}

/**
 * Estimates the byte offset at which each entry of a log ends. Entries range from a few bytes to megabytes,
 * so their number says little about a follower's lag. Compaction does not change an offset.
 */
export class LogOffsets {
  /** The marks in ascending order. The first mark is the start of the log. */
  #marks: Mark[];
  readonly #end: { index: number; offset: number };

  /** @param bytes - the size of the entries after `truncatedIndex`, up to `lastIndex` */
  constructor(truncatedIndex: number, lastIndex: number, bytes: number) {
    this.#end = { index: lastIndex, offset: lastIndex > truncatedIndex ? bytes : 0 };
    this.#marks = [{ index: truncatedIndex, offset: 0 }];
  }

  get bytes(): number {
    return this.#end.offset - (this.#marks[0] as Mark).offset;
  }

  /** An index outside the log has the offset of the nearer end. */
  offsetOf(index: number): number {
    if (index >= this.#end.index) return this.#end.offset;
    const count = this.#marksUpTo(index);
    const before = this.#marks[count - 1];
    const after = this.#marks[count] ?? this.#end;
    if (before === undefined) return after.offset;
    const share = (index - before.index) / (after.index - before.index);
    return before.offset + share * (after.offset - before.offset);
  }

  /** Adds an entry, which replaces those from its index on. */
  append(index: number, bytes: number): void {
    const end = this.#end;
    if (index <= end.index) {
      end.offset = this.offsetOf(index - 1);
      this.#marks.length = this.#marksUpTo(index - 1);
    }
    const mark = this.#marks.at(-1) as Mark;
    if (end.offset + bytes - mark.offset > markBytes && mark.index < index - 1)
      this.#marks.push({ index: index - 1, offset: end.offset });
    end.index = index;
    end.offset += bytes;
  }

  compact(index: number): void {
    this.#marks = [{ index, offset: this.offsetOf(index) }, ...this.#marks.slice(this.#marksUpTo(index))];
  }

  #marksUpTo(index: number): number {
    return partitionPoint(this.#marks, (mark) => mark.index <= index);
  }
}
