import { type Address, encode } from "#proto";
import type { Cancel, Clock } from "#runtime";
import type { Engine } from "#storage";
import { readWitnessRow, witnessRow, witnessRows } from "./rows.ts";
import { type RunPoint, runPointFields } from "./run-point.ts";

/** Progress within a run is stored after this delay. A crash forgets at most so much of it. */
export const storeDelayMs = 1_000;
/** Bounds what packets with invented addresses can make a node store (R40). */
const peersMax = 10_000;

/** The latest point that this node has received from each peer, kept across restarts. */
export class Witnesses {
  readonly #engine: Engine;
  readonly #clock: Clock;
  readonly #onError: (error: Error) => void;
  readonly #points = new Map<Address, RunPoint>();
  readonly #unstored = new Set<Address>();
  #cancelStore: Cancel | undefined;
  #isInMemory = false;

  /**
   * @param engine - must not count its syncs in the node's own history, or idle nodes would keep each other
   *   writing
   * @throws ProtocolError if a stored point cannot be read
   */
  constructor(engine: Engine, clock: Clock, onError: (error: Error) => void) {
    this.#engine = engine;
    this.#clock = clock;
    this.#onError = onError;
    const { rows } = engine.scan(witnessRows, { limit: peersMax });
    for (let i = 0; i < rows.length; i += 2) {
      const witnessed = readWitnessRow(rows[i] as Uint8Array, rows[i + 1] as Uint8Array);
      if (witnessed !== undefined) this.#points.set(...witnessed);
    }
  }

  get(peer: Address): RunPoint | undefined {
    return this.#points.get(peer);
  }

  peers(): Iterable<Address> {
    return this.#points.keys();
  }

  /** Records a later point of a peer. A new run is stored at once. */
  set(peer: Address, point: RunPoint): void {
    const previous = this.#points.get(peer);
    if (previous === undefined && this.#points.size >= peersMax) return;
    this.#points.set(peer, point);
    this.#unstored.add(peer);
    if (previous?.boot !== point.boot) this.store();
    else this.#cancelStore ??= this.#clock.after(storeDelayMs, () => this.store());
  }

  /** Writes the points that have changed. */
  store(): void {
    this.cancel();
    if (this.#unstored.size === 0 || this.#isInMemory) return;
    const batch = this.#engine.batch();
    for (const peer of this.#unstored) {
      const point = this.#points.get(peer);
      if (point !== undefined) batch.put("meta", witnessRow(peer), encode(runPointFields(point)));
    }
    this.#unstored.clear();
    this.#engine.write(batch, { sync: true }, (error) => {
      if (error !== undefined && !this.#isInMemory) this.#onError(error);
    });
  }

  /** Writes nothing from now on. */
  keepInMemory(): void {
    this.#isInMemory = true;
  }

  /** Cancels the pending write. */
  cancel(): void {
    this.#cancelStore?.();
    this.#cancelStore = undefined;
  }
}
