/** Tracks the age of a log's fully replicated entries, measured in bytes that this node has written since. */
export class LogAge {
  #replicatedIndex = 0;
  #oldIndex = 0;
  /** The value of `#replicatedIndex` when the node had written `#sampledAtBytes`. */
  #sampledIndex = 0;
  #sampledAtBytes = Number.NEGATIVE_INFINITY;

  /** All members have the log up to this index. 0 if that is not known. */
  get replicatedIndex(): number {
    return this.#replicatedIndex;
  }

  /** Records that all members have the log up to `index`. */
  replicated(index: number): void {
    this.#replicatedIndex = index;
  }

  /**
   * @param writtenBytes - bytes written by this node since it started, for all groups
   * @returns an index that all members had at least `ageBytes` ago, or 0 if none is known
   */
  oldIndex(writtenBytes: number, ageBytes: number): number {
    if (writtenBytes - this.#sampledAtBytes >= ageBytes) {
      this.#oldIndex = this.#sampledIndex;
      this.#sampledIndex = this.#replicatedIndex;
      this.#sampledAtBytes = writtenBytes;
    }
    return this.#oldIndex;
  }
}
