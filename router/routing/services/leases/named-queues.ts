import { type Clock, FairQueue, invariant } from "#runtime";
import type { Failure } from "../../core/outcome.ts";

export interface NamedQueuesOptions<Job> {
  /** Limits of the runs in flight: in one queue, and in all. */
  readonly perQueueMax: number;
  readonly totalMax: number;
  /** How many of a queue's waiting jobs share the next run; at least 1. Default: 1. */
  readonly take?: (waiting: readonly Job[]) => number;
  /** Must call `release` once. */
  readonly run: (jobs: readonly [Job, ...Job[]], release: (failure?: Failure) => void) => void;
  /**
   * If a run fails and none of its queue has succeeded since its start, this receives the queue's waiting
   * jobs. They would otherwise wait for one timeout after another, and fill the memory.
   */
  readonly fail?: ((job: Job, failure: Failure) => void) | undefined;
}

/** The runs in flight of one queue. */
interface Runs {
  count: number;
  /** How many runs have succeeded since the queue last had none in flight. */
  successes: number;
}

/**
 * Named queues with separate limits of concurrency, so that jobs which wait for an unavailable shard delay
 * only their own queue. A run starts after the jobs that it serves were added, and never within `add`, so
 * jobs that are added together can share it.
 */
export class NamedQueues<Job> {
  readonly #clock: Clock;
  readonly #options: NamedQueuesOptions<Job>;
  /** A queue is paused while it is at its limit of runs. */
  readonly #waiting = new FairQueue<string, Job>();
  readonly #runs = new Map<string, Runs>();
  #running = 0;
  #isScheduled = false;

  constructor(clock: Clock, options: NamedQueuesOptions<Job>) {
    this.#clock = clock;
    this.#options = options;
  }

  add(name: string, job: Job): void {
    this.#waiting.add(name, job);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.isEmpty) return;
    this.#isScheduled = true;
    this.#clock.soon(() => {
      this.#startRuns();
      this.#isScheduled = false;
    });
  }

  #startRuns(): void {
    const { perQueueMax, totalMax } = this.#options;
    while (this.#running < totalMax) {
      const first = this.#waiting.nextTurn();
      if (first === undefined) return;
      const runs = this.#runs.get(first.key) ?? { count: 0, successes: 0 };
      if (runs.count < perQueueMax) this.#startRun(first.key, first.item, runs);
      else this.#waiting.pause(first.key);
    }
  }

  #startRun(name: string, first: Job, runs: Runs): void {
    const { take, run } = this.#options;
    const count = take?.(this.#waiting.itemsOf(name)) ?? 1;
    const others = this.#waiting.take(name, Math.max(1, count)).slice(1);
    this.#runs.set(name, runs);
    runs.count += 1;
    this.#running += 1;
    const { successes } = runs;
    run([first, ...others], (failure) => this.#release(name, runs, successes, failure));
  }

  #release(name: string, runs: Runs, successesAtStart: number, failure: Failure | undefined): void {
    invariant(runs.count > 0, "a run leaves its queue once");
    runs.count -= 1;
    this.#running -= 1;
    if (runs.count === 0) this.#runs.delete(name);
    this.#waiting.resume(name);
    this.#schedule();
    const { fail } = this.#options;
    if (failure === undefined) runs.successes += 1;
    else if (fail !== undefined && runs.successes === successesAtStart)
      for (const job of this.#waiting.take(name, Number.POSITIVE_INFINITY)) fail(job, failure);
  }
}
