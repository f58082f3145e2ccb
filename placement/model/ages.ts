import type { OperationRow } from "../state/records.ts";
import type { PlacementState } from "../state/state.ts";

/** How long things have been as they are, in ms, as far as this leader of placement has seen it. */
export interface Ages {
  /** At their step, or over. */
  readonly operations: ReadonlyMap<number, number>;
  /** Members of the cluster. */
  readonly nodes: ReadonlyMap<number, number>;
}

interface Seen {
  /** Stamp of its last change. */
  readonly changedAtMicros: number;
  readonly sinceMs: number;
}

/**
 * Tells how much time has passed by the leader's monotonic clock. The log's stamps cannot: they follow wall
 * clocks, and one that jumped by days would hold every time limit up for days, or let all of them pass at once.
 * The next leader counts anew, so what takes too long is given up later after a change of leaders, never sooner.
 */
export class AgeTracker {
  #operations: ReadonlyMap<number, Seen> = new Map();
  #nodes: ReadonlyMap<number, Seen> = new Map();

  update({ operations, nodes }: PlacementState, nowMs: number): Ages {
    this.#operations = refresh(this.#operations, operations.values(), changedMicros, nowMs);
    this.#nodes = refresh(this.#nodes, nodes.values(), ({ joinedMicros }) => joinedMicros, nowMs);
    return { operations: agesOf(this.#operations, nowMs), nodes: agesOf(this.#nodes, nowMs) };
  }
}

/** When it came to its step, or to its end. */
export function changedMicros({ finishedMicros, stepStartedMicros }: OperationRow): number {
  return finishedMicros ?? stepStartedMicros;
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
