import type { SessionWrite } from "#router/routing";

/**
 * A client session that all clients of a run share, so that its writes overlap as those of a busy client do
 * (R59).
 */
export class SharedClientSession {
  /** A router has shown that the session may cover any keys. Three of four writes then do. */
  isOfferedAll = false;
  #next = 1;
  /** In ascending order. */
  readonly #open = new Set<number>();

  /**
   * Starts a write. `end` lets the watermark pass it. Copies that are sent afterwards stand for requests that
   * the network has delayed.
   */
  begin(wallMicros: number): { readonly attempt: () => SessionWrite; readonly end: () => void } {
    const sequence = this.#next++;
    const startedMs = Math.floor(wallMicros / 1_000);
    const coversAnyKeys = this.isOfferedAll && sequence % 4 !== 0;
    this.#open.add(sequence);
    return {
      attempt: () => {
        const [lowest = sequence] = this.#open;
        return {
          session: "00000000c11e0001",
          sequence,
          lowestUnanswered: Math.min(lowest, sequence),
          startedMs,
          coversAnyKeys,
        };
      },
      end: () => void this.#open.delete(sequence),
    };
  }
}
