import type { PlacementState } from "../state/state.ts";

/** Ages in ms, counted from when this placement leader first observed the current state. */
export interface Ages {
  /** Time since each running operation started its current step. */
  readonly operations: ReadonlyMap<number, number>;
  /** Time since each node joined. */
  readonly nodes: ReadonlyMap<number, number>;
}

interface Seen {
  /** The log timestamp of the row's last change. */
  readonly changedAtMicros: number;
  readonly sinceMs: number;
}

/**
 * Measures ages on the leader's monotonic clock. Log timestamps are unsuitable because they follow wall
 * clocks: a jump by days would delay every timeout for days or fire all of them at once. A new leader counts
 * from zero, so a leader change can delay a timeout but never shorten it.
 */
export class AgeTracker {
  #operations: ReadonlyMap<number, Seen> = new Map();
  #nodes: ReadonlyMap<number, Seen> = new Map();

  update({ operations, nodes }: PlacementState, nowMs: number): Ages {
    const running = [...operations.values()].filter(({ state }) => state === "running");
    this.#operations = refresh(this.#operations, running, (row) => row.stepStartedMicros, nowMs);
    this.#nodes = refresh(this.#nodes, nodes.values(), ({ joinedMicros }) => joinedMicros, nowMs);
    return { operations: agesOf(this.#operations, nowMs), nodes: agesOf(this.#nodes, nowMs) };
  }
}

function refresh<T extends { readonly id: number }>(
  known: ReadonlyMap<number, Seen>,
  rows: Iterable<T>,
  timestampOf: (row: T) => number,
  nowMs: number,
): ReadonlyMap<number, Seen> {
  const seen = new Map<number, Seen>();
  for (const row of rows) {
    const before = known.get(row.id);
    const changedAtMicros = timestampOf(row);
    seen.set(
      row.id,
      before?.changedAtMicros === changedAtMicros ? before : { changedAtMicros, sinceMs: nowMs },
    );
  }
  return seen;
}

function agesOf(seen: ReadonlyMap<number, Seen>, nowMs: number): Map<number, number> {
  return new Map([...seen].map(([id, { sinceMs }]) => [id, nowMs - sinceMs]));
}
