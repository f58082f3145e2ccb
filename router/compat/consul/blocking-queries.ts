import { requirePlace } from "#router/http";
import type { KeyRange } from "#router/routing";
import { Places } from "#runtime";
import type { CompatRequest } from "../service.ts";

const defaultWaitsMax = 5_000;

/** The keys that a query waits on. Its client knows all changes up to the revision `after`. */
export type WaitTarget = { readonly keyspace: string; readonly range: KeyRange } & (
  | { readonly after: number }
  /** Called once the watch has opened, to find a change that came before. */
  | { readonly isChanged: () => Promise<boolean> }
);

/** The blocking queries that are waiting for a change. */
export class BlockingQueries {
  readonly #ends = new Set<() => void>();
  readonly #places: Places;
  readonly #requests: Places;

  /** @param requests - the places of the other requests. A query leaves its own while it waits. */
  constructor(requests: Places, waitsMax: number = defaultWaitsMax) {
    this.#places = new Places(waitsMax, "blocking queries are already waiting");
    this.#requests = requests;
  }

  /** Ends every wait, so that each query responds with the current state. */
  close(): void {
    for (const end of [...this.#ends]) end();
  }

  /**
   * Waits for a change that the client does not know.
   * @returns true if the range has changed, or may have because the watch failed; false if the wait timed
   * out, the server is stopping or the client has disconnected
   * @throws Problem too_busy
   */
  async changed(request: CompatRequest, target: WaitTarget, waitMs: number): Promise<boolean> {
    const { backend, exchange } = request;
    const { name } = exchange.permissions.principal;
    requirePlace(this.#places, name);
    exchange.freePlace?.();
    const free = this.#places.take(name);
    let close = (): void => {};
    let end = (): void => {};
    const cancel = backend.clock.after(waitMs, () => end());
    try {
      return await new Promise((resolve) => {
        end = () => resolve(false);
        this.#ends.add(end);
        exchange.response.once("close", end);
        exchange.whenClientEnds(end);
        const { keyspace, range } = target;
        const from = "after" in target ? { after: target.after } : {};
        const intent = {
          keyspace,
          ranges: [range],
          values: false,
          initial: false,
          ...from,
          timeoutMs: waitMs,
        };
        let isOpen = false;
        backend.router.watch(intent, {
          started: (watch) => {
            close = () => watch.close();
          },
          event: ({ kind }) => {
            if (kind === "change") resolve(true);
            // The first event fixes where the watch begins. An earlier check could miss a change in between.
            else if (!isOpen && "isChanged" in target)
              target.isChanged().then(
                (isChanged) => isChanged && resolve(true),
                () => resolve(true),
              );
            isOpen = true;
            return true;
          },
          ended: (code) => resolve(code !== "timeout"),
        });
      });
    } finally {
      cancel();
      free();
      exchange.freePlace = this.#requests.take(name);
      this.#ends.delete(end);
      exchange.response.off("close", end);
      close();
    }
  }
}
