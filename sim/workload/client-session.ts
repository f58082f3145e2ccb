import type { SessionWrite } from "#router/routing";

/**
 * A client session that the clients of a workload share, so that its writes overlap as those of a busy
 * client do (R59).
 */
export class SharedClientSession {
  /** A router has shown that the session may cover any keys. Three of four writes then do. */
  isOfferedAll = false;
  #next = 1;
  /** In ascending order. */
  readonly #open = new Set<number>();
  readonly #id: string;

  /** @param number - tells the sessions of one run apart */
  constructor(number: 1 | 2) {
    this.#id = `00000000c11e000${number}`;
  }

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
          session: this.#id,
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
