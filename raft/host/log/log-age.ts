/** Which entries of a log are old: all members had them many bytes of this node's writing ago. */
export class LogAge {
  #levelIndex = 0;
  #oldIndex = 0;
  /** `#levelIndex` when the node had written `#markedAtBytes`. */
  #markedIndex = 0;
  #markedAtBytes = Number.NEGATIVE_INFINITY;

  /** All members have the log up to `index`. */
  level(index: number): void {
    this.#levelIndex = index;
  }

  /**
   * @param writtenBytes - by the node since its start, for all groups
   * @returns an index that all members had `ageBytes` ago or more; 0 where none is known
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
