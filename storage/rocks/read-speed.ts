/** A get, a seek or a step of an iterator that takes longer has probably waited for the disk. */
export const waitMsMin = 0.3;
/** One wait is tolerated in this many reads, because a thread that loses its core appears to wait too. */
const readsPerWait = 20;
/** A read counts as a further one for this many bytes. */
const bytesPerRead = 16 * 1024;
/** Even the largest read must not excuse a wait of its own. */
const extraReadsMax = 7;
/** The waits beyond the tolerated ones at which reads move to the threads, and the most that are counted. */
const surplusWaits = { slow: 4, max: 12 };
/** One wait of this length moves the reads to the threads. */
const longWaitMs = 50;

/**
 * Judges by their duration whether reads of files come from the operating system's page cache. Such a read
 * costs less than passing it to a thread, and the library cannot tell beforehand (ADR 83).
 */
export class ReadSpeed {
  #surplusWaits = 0;
  #isFast = true;

  /** Whether the main thread may read files. */
  get isFast(): boolean {
    return this.#isFast;
  }

  /** Records one call into the library on the main thread. */
  noteCall(tookMs: number): void {
    if (tookMs >= waitMsMin) this.noteWaits(tookMs >= longWaitMs ? surplusWaits.max : 1);
  }

  noteWaits(waits: number): void {
    this.#surplusWaits = Math.min(this.#surplusWaits + waits, surplusWaits.max);
    if (this.#surplusWaits >= surplusWaits.slow) this.#isFast = false;
  }

  /** Records completed reads of any thread, after their waits. */
  noteReads(reads: number, bytes: number): void {
    this.#surplusWaits = Math.max(
      0,
      this.#surplusWaits - (reads + Math.min(bytes / bytesPerRead, reads * extraReadsMax)) / readsPerWait,
    );
    if (this.#surplusWaits === 0) this.#isFast = true;
  }
}
