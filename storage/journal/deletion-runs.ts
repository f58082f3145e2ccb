/** This many deletes expedite write-behind: until then, scans of the base walk over the deleted rows. */
export const deletionsMax = 256;
/** The runs of deletes in the largest slice of a range delete. */
const waitingRunsMax = 4;

/** The runs of `deletionsMax` deletes in one table of the memtable that have not reached the base. */
export class DeletionRuns {
  /** The end of each run, ascending. */
  readonly #ends: number[] = [];
  #deletions = 0;

  add(position: number): void {
    this.#deletions += 1;
    if (this.#deletions < deletionsMax) return;
    this.#deletions = 0;
    this.#ends.push(position);
  }

  /**
   * The position up to which rows should go to the base now, without the usual lag. It covers one run of
   * deletes unless many wait, so that requests are served between the runs of a range delete's slice (R90).
   * @param inBaseTo - the rows before this position have reached the base
   */
  expediteTo(inBaseTo: number): number | undefined {
    const ends = this.#ends;
    ends.splice(0, ends.findLastIndex((end) => end <= inBaseTo) + 1);
    return ends.at(-waitingRunsMax) ?? ends[0];
  }
}
