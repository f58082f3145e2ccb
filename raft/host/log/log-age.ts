/** Tracks the age of a log's fully replicated entries, measured in bytes that this node has written since. */
export class LogAge {
  #levelIndex = 0;
  #oldIndex = 0;
  /** The value of `#replicatedIndex` when the node had written `#markedAtBytes`. */
  #markedIndex = 0;
  #markedAtBytes = Number.NEGATIVE_INFINITY;

  /** Records that all members have the log up to `index`. */
  level(index: number): void {
    this.#levelIndex = index;
  }

  /**
   * @param writtenBytes - bytes written by this node since it started, for all groups
   * @returns an index that all members had at least `ageBytes` ago, or 0 if none is known
   */
  oldIndex(writtenBytes: number, ageBytes: number): number {
    if (writtenBytes - this.#markedAtBytes >= ageBytes) {
      this.#oldIndex = this.#markedIndex;
      this.#markedIndex = this.#levelIndex;
      this.#markedAtBytes = writtenBytes;
    }
    return this.#oldIndex;
  }
}
