import type { SessionWrite } from "#router/routing";

/**
 * A client session that the clients of a workload share, so that its writes overlap as those of a busy
 * client do (R59).
 */
export class SharedClientSession {
  readonly #mayCoverAnyKeys: boolean;
  #next = 1;
  /** In ascending order. */
  readonly #open = new Set<number>();
  readonly #id: string;

  /**
   * @param number - tells the sessions of one run apart
   * @param mayCoverAnyKeys - three of four writes then do
   */
  constructor(number: 1 | 2, { mayCoverAnyKeys = false }: { readonly mayCoverAnyKeys?: boolean } = {}) {
    this.#mayCoverAnyKeys = mayCoverAnyKeys;
    this.#id = `00000000c11e000${number}`;
  }

  /**
   * Starts a write. `end` lets the watermark pass it. Copies that are sent afterwards stand for requests that
   * the network has delayed.
   */
  begin(wallMicros: number): { readonly attempt: () => SessionWrite; readonly end: () => void } {
    const sequence = this.#next++;
    const startedMs = Math.floor(wallMicros / 1_000);
    const coversAnyKeys = this.#mayCoverAnyKeys && sequence % 4 !== 0;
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
