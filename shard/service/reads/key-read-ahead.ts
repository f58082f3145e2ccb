import type { Cancel, Clock } from "#runtime";
import { type Engine, whenFetched } from "#storage";
import type { KeyOrder } from "../../store/key-order.ts";
import { readKeyOrder } from "../../store/scan.ts";

/** A step reads one page without yielding (R13). Requests are served between the steps. */
const pauseMs = 2;

/** Runs the read-ahead of the cache of key order in the background, so that no request waits for it. */
export class KeyReadAhead {
  readonly order: KeyOrder;
  readonly #engine: Engine;
  readonly #clock: Clock;
  #cancel: Cancel | undefined;
  #isClosed = false;

  /** @param order - mirrors `engine` */
  constructor(order: KeyOrder, engine: Engine, clock: Clock) {
    this.order = order;
    this.#engine = engine;
    this.#clock = clock;
  }

  /** Schedules the next step, if the cache has one. */
  resume(): void {
    if (!this.order.isReadingAhead || this.#isClosed) return;
    this.#cancel ??= this.#clock.after(pauseMs, () => this.#step());
  }

  /** No step may reach the engine after it has closed. */
  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }

  #step(): void {
    const read = (): void => this.order.readAhead((slots, from) => readKeyOrder(this.#engine, slots, from));
    whenFetched(this.#engine.fetches, "key order", read, () => {
      this.#cancel = undefined;
      this.resume();
    });
  }
}
