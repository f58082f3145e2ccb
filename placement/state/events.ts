import type { GroupId, NodeId } from "#proto";

/** A change in the cluster, with a human-readable reason. */
export interface PlacementEvent {
  /**
   * Increasing, and derived from the event's time in µs, so that the ids of successive placement leaders are
   * ordered too.
   */
  readonly id: number;
  readonly atMicros: number;
  readonly kind: string;
  readonly reason: string;
  readonly shard?: GroupId;
  readonly node?: NodeId;
}

export type NewEvent = Omit<PlacementEvent, "id">;

const routineKinds =
  /_progress$|^(move_replica|transfer_leader)(_done|_cancelled)?$|^(leader_change|shard_created|shard_retired)$/;
/** The events other than routine ones that are kept after they have left the ring. */
const notableMax = 1_000;

/** Whether the event is a step of everyday work on one shard. A rebalance has thousands of them. */
export function isRoutine({ kind }: NewEvent): boolean {
  return routineKinds.test(kind);
}

/**
 * An in-memory ring buffer of this process's latest events. An event caused by a log entry is in every
 * member's ring.
 */
export class EventRing {
  readonly #events: PlacementEvent[] = [];
  /** Older than the ring, so that routine events cannot displace the others. */
  readonly #notable: PlacementEvent[] = [];
  readonly #limit: number;
  #start = 0;
  #lastId = 0;

  constructor(limit = 10_000) {
    this.#limit = limit;
  }

  add(event: NewEvent): void {
    const id = Math.max(this.#lastId + 1, event.atMicros);
    this.#lastId = id;
    const kept = { id, ...event };
    if (this.#events.length < this.#limit) this.#events.push(kept);
    else {
      const oldest = this.#events[this.#start];
      if (oldest !== undefined && !isRoutine(oldest) && this.#notable.push(oldest) > notableMax)
        this.#notable.shift();
      this.#events[this.#start] = kept;
      this.#start = (this.#start + 1) % this.#limit;
    }
  }

  /** Returns the buffered events with an id above `since`, oldest first. */
  after(since: number): PlacementEvent[] {
    const ordered = [
      ...this.#notable,
      ...this.#events.slice(this.#start),
      ...this.#events.slice(0, this.#start),
    ];
    return ordered.filter((event) => event.id > since);
  }
}
