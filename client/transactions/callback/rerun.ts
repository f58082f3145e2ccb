/**
 * Decides what a transaction does between a run that was not valid and the next (ADR 59).
 * @module
 */

/** After this many conflicts, a transaction also queues for the keys that it only reads. */
const conflictsBeforeReadQueues = 3;

/** The ids of the keys of one run. */
export interface Footprint {
  readonly read: readonly string[];
  /** The written keys; empty if the callback threw. */
  readonly written: readonly string[];
  /** The keys that were both read and written. */
  readonly updated: readonly string[];
  /** The keys that any number of transactions can use together, once one of them has created the key. */
  readonly shared: ReadonlySet<string>;
  /** False for a nested transaction, which could wait for the one around it while that waits for it. */
  readonly mayQueue: boolean;
}

export type Rerun =
  /** Pauses for a time that doubles with each `step`. */
  | { readonly kind: "back-off"; readonly step: number }
  /** Waits for the client's earlier transactions on `keys`, and pauses if `step` is given. */
  | {
      readonly kind: "queue";
      readonly keys: readonly string[];
      readonly step: number | undefined;
      /** Whether a reservation among all clients may follow. */
      readonly mayReserve: boolean;
    }
  | { readonly kind: "at-once" };

/** @param conflicts - the runs so far, from 1 */
export function planRerun(footprint: Footprint, conflicts: number): Rerun {
  const { read, written, updated, shared, mayQueue } = footprint;
  // The first commit creates the key for all, so the others can then run together.
  if (updated.some((key) => shared.has(key))) return { kind: "back-off", step: conflicts + 1 };
  const step = conflicts > 1 ? conflicts : undefined;
  if (!mayQueue) return step === undefined ? { kind: "at-once" } : { kind: "back-off", step };
  const wanted = updated.length > 0 && conflicts < conflictsBeforeReadQueues ? updated : read;
  const keys = wanted.filter((key) => !shared.has(key));
  return { kind: "queue", keys, step, mayReserve: written.length > 0 };
}
