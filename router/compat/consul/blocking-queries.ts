import { consulKeyspace as keyspace } from "#proto";
import { Problem } from "#router/http";
import type { KeyRange } from "#router/routing";
import type { FormRequest } from "../service.ts";

const waitsMax = 5_000;

/** Queries that wait for a change. */
export class Waits {
  readonly #ends = new Set<() => void>();

  get count(): number {
    return this.#ends.size;
  }

  /** All are answered with what there is. */
  close(): void {
    for (const end of [...this.#ends]) end();
  }

  /**
   * Resolves when something in `range` has changed behind the revision `after`, or may have, as nobody knows any more.
   * @returns false: nothing has, and the time is over, the server is stopping, or nobody waits any more
   * @throws Problem too_busy
   */
  async changed(request: FormRequest, range: KeyRange, after: number, waitMs: number): Promise<boolean> {
    if (this.#ends.size >= waitsMax)
      throw new Problem("too_busy", `${waitsMax} blocking queries are already waiting on this node`, {
        retryAfterMs: 1_000,
      });
    const { behind, exchange } = request;
    let close = (): void => {};
    let end = (): void => {};
    const cancel = behind.clock.after(waitMs, () => end());
    try {
      return await new Promise((resolve) => {
        end = () => resolve(false);
        this.#ends.add(end);
        exchange.response.once("close", end);
        exchange.whenClientEnds(end);
        const intent = { keyspace, ranges: [range], values: false, initial: false, after, timeoutMs: waitMs };
        behind.router.watch(intent, {
          begun: (watch) => {
            close = () => watch.close();
          },
          event: ({ kind }) => {
            if (kind === "change") resolve(true);
            return true;
          },
          ended: (code) => resolve(code !== "timeout"),
        });
      });
    } finally {
      cancel();
      this.#ends.delete(end);
      exchange.response.off("close", end);
      close();
    }
  }
}
