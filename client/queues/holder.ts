import type { Call, Lock } from "../base/types.ts";
import { conflict } from "../coordination/renewal.ts";
import { batchLimit, type Move, type Partition } from "./partition.ts";

export function jobLost(): Error {
  return conflict("this worker no longer holds the job: it is completed, or has returned to the queue");
}

/**
 * A worker's hold on its jobs in one partition: a lock on a random key under `workers/`. That key never
 * returns after it has expired. Other workers take the holder's jobs only after that, and each of its moves
 * requires the key (R92).
 */
export class Holder {
  declare readonly partition: Partition;
  declare readonly id: string;
  declare readonly lock: Lock;
  /** The options of its requests. They are retried for as long as the lock can outlast an outage. */
  declare readonly call: Call;
  /** Settles after the moves that were queued so far. */
  flushed: Promise<void> = Promise.resolve();
  readonly #queued: Move[] = [];

  constructor(partition: Partition, id: string, lock: Lock, ttlMs: number) {
    this.partition = partition;
    this.id = id;
    this.lock = lock;
    this.call = { timeout: ttlMs, signal: lock.lost };
  }

  /** @returns false if a job or the lock is gone */
  move(moves: readonly Move[], reservation?: string): Promise<boolean> {
    return this.partition.move(moves, this.call, `workers/${this.id}`, reservation);
  }

  /** Moves a job of this holder. The moves that arrive during one commit share the next. */
  enqueue(move: Move): Promise<void> {
    const queued = this.#queued;
    const flush = async (): Promise<void> => {
      const moves = queued.splice(0);
      while (moves.length > 0)
        if (!(await this.move(moves.splice(0, moves.filter(batchLimit()).length)))) throw jobLost();
    };
    // One failed commit must not keep later jobs from completing.
    if (queued.push(move) === 1) this.flushed = this.flushed.then(flush, flush);
    return this.flushed;
  }
}
