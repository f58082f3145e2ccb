import type { Clock } from "#runtime";

export interface LanesOptions<Job> {
  /** Limits of the runs in flight: in one lane, and in all. */
  readonly perLaneMax: number;
  readonly totalMax: number;
  /** How many of a lane's waiting jobs share the next run; at least 1. Default: 1. */
  readonly take?: (waiting: readonly Job[]) => number;
  /** Must call `done` once. */
  readonly run: (jobs: readonly [Job, ...Job[]], lane: string, done: () => void) => void;
}

interface Lane<Job> {
  readonly name: string;
  readonly waiting: Job[];
  running: number;
}

/**
 * Named queues with separate limits of concurrency, so that jobs which wait for an unavailable shard delay only their own
 * lane. A run starts after the jobs that it serves were added, and never within `add`, so jobs of one turn can share it.
 */
export class Lanes<Job> {
  readonly #clock: Clock;
  readonly #options: LanesOptions<Job>;
  readonly #lanes = new Map<string, Lane<Job>>();
  /** The lanes that may be able to start a run, in round-robin order. */
  readonly #ready = new Set<Lane<Job>>();
  #running = 0;
  #isScheduled = false;

  constructor(clock: Clock, options: LanesOptions<Job>) {
    this.#clock = clock;
    this.#options = options;
  }

  add(name: string, job: Job): void {
    const lane = this.#lanes.get(name) ?? { name, waiting: [], running: 0 };
    this.#lanes.set(name, lane);
    lane.waiting.push(job);
    this.#wake(lane);
  }

  /** Removes and returns the jobs of a lane that have not started. */
  takeWaiting(name: string): Job[] {
    return this.#lanes.get(name)?.waiting.splice(0) ?? [];
  }

  #wake(lane: Lane<Job>): void {
    this.#ready.add(lane);
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.soon(() => this.#startReady());
  }

  #startReady(): void {
    const { perLaneMax, totalMax, take, run } = this.#options;
    // A lane that is added again during the iteration is visited again.
    for (const lane of this.#ready) {
      if (this.#running >= totalMax) break;
      this.#ready.delete(lane);
      if (lane.running >= perLaneMax) continue;
      const [first, ...others] = lane.waiting.splice(0, take?.(lane.waiting) ?? 1);
      if (first === undefined) {
        if (lane.running === 0) this.#lanes.delete(lane.name);
        continue;
      }
      lane.running += 1;
      this.#running += 1;
      this.#ready.add(lane);
      run([first, ...others], lane.name, () => {
        lane.running -= 1;
        this.#running -= 1;
        this.#wake(lane);
      });
    }
    this.#isScheduled = false;
  }
}
