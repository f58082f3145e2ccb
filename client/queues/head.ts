import type { Call, Range } from "../base/types.ts";
import { dueMsOf } from "./alarm.ts";
import type { ServerClock } from "./jobs/clock.ts";
import { parseName, priorityOf, waitingKey } from "./jobs/layout.ts";
import { batchJobsMax, batchLimit, type Partition, type StoredJob } from "./partition.ts";

/** Behind a backlog of due jobs, one of a higher priority is overlooked for at most this long. */
const readingAgeMsMax = 500;

/** The jobs that are to start next. */
export interface Head {
  /** The due jobs, by descending priority and then by time. */
  readonly jobs: readonly StoredJob[];
  /** When the first delayed job is due, if there is one. */
  readonly delayedMs: number | undefined;
}

/** Reads the first due jobs of a partition. A delayed job normally goes directly to `active/`. */
export class HeadReader {
  readonly #partition: Partition;
  readonly #clock: ServerClock;
  readonly #call: Call;
  /** The due jobs before this key have no priority. */
  #checkedUpTo = "";

  constructor(partition: Partition, clock: ServerClock, call: Call) {
    this.#partition = partition;
    this.#clock = clock;
    this.#call = call;
  }

  /** @param limit - applies to the waiting and the delayed jobs separately */
  async read(limit: number): Promise<Head> {
    const clock = this.#clock;
    const [waiting, [first]] = await Promise.all([
      this.#read({ prefix: "waiting/" }, limit),
      this.#read({ prefix: "delayed/" }, 1),
    ]);
    if (first === undefined) return { jobs: waiting, delayedMs: undefined };
    const delayedMs = dueMsOf(first.key);
    if (delayedMs > clock.estimateMs) return { jobs: waiting, delayedMs };
    const candidates = await this.#read({ prefix: "delayed/", end: endAt(clock.estimateMs) }, limit);
    const isComplete = candidates.length < limit && candidates.every(batchLimit());
    // Only a reading of the servers' clock proves that a job is due (R97).
    const isDue = ({ key }: StoredJob): boolean => dueMsOf(key) <= clock.reachedMs;
    const mayHideJobs = !isComplete && clock.estimateMs - clock.reachedMs > readingAgeMsMax;
    if (mayHideJobs || !candidates.every(isDue)) await this.#partition.readings.take(this.#call);
    const due = candidates.filter(isDue);
    if (isComplete) this.#checkedUpTo = "";
    else if (await this.#promote(endAt(clock.reachedMs))) return this.read(limit);
    return { jobs: inOrder([...due, ...waiting]), delayedMs };
  }

  #read(range: Range, limit: number): Promise<StoredJob[]> {
    return this.#partition.read(range, limit, this.#call);
  }

  /**
   * Moves the due jobs that have a priority to their places in `waiting/`. `delayed/` is in the order of
   * time, so more due jobs than a claim reads would hide them.
   * @returns whether it has found any
   */
  async #promote(end: string): Promise<boolean> {
    let hasFound = false;
    while (this.#checkedUpTo < end) {
      const start = await this.#firstWithPriority(end);
      this.#checkedUpTo = start ?? end;
      if (start === undefined) break;
      hasFound = true;
      const jobs = (await this.#read({ start, end }, batchJobsMax)).filter(({ key }) => hasPriority(key));
      const moves = jobs.map((job) => ({ ...job, to: waitingKey(parseName(job.key)) }));
      // If another worker has moved one of them, the next round finds the rest.
      if (moves.length > 0) await this.#partition.move(moves.filter(batchLimit()), this.#call);
    }
    return hasFound;
  }

  async #firstWithPriority(end: string): Promise<string | undefined> {
    const range = { prefix: "delayed/", start: this.#checkedUpTo, end };
    for await (const { key } of this.#partition.keys.scan(range, { ...this.#call, keysOnly: true }))
      if (hasPriority(key)) return key;
    return undefined;
  }
}

/** The end of the keys of the jobs that are due in this millisecond or earlier. */
function endAt(timeMs: number): string {
  return `delayed/${`${Math.floor(timeMs) + 1}`.padStart(13, "0")}`;
}

function hasPriority(key: string): boolean {
  return priorityOf(parseName(key).nonce) !== 0;
}

function inOrder(jobs: readonly StoredJob[]): StoredJob[] {
  const ranked = jobs.map((job) => ({ job, order: waitingKey(parseName(job.key)) }));
  return ranked.sort((a, b) => (a.order < b.order ? -1 : 1)).map(({ job }) => job);
}
