import type { Cancel } from "#runtime";
import { ignore } from "../arguments/check.ts";
import type { Worker } from "./context.ts";
import { parseName } from "./jobs/layout.ts";
import type { Partition } from "./partition.ts";

/** About the time that a claim takes. Idle workers spread their reactions over this much for each of them. */
const spreadMs = 8;

/**
 * The millisecond in which the job at a key under `delayed/` is due. A consumer selects the due jobs by the
 * order of their keys, so this agrees with that order even for a malformed time. Otherwise the consumer would
 * read the head of the queue without pause.
 */
export function dueMsOf(key: string): number {
  const { time } = parseName(key);
  const digits = /^\d{0,13}/.exec(time)?.[0] ?? "";
  const isFollowedByHigher = digits.length < 13 && time.charAt(digits.length) > "9";
  return Number(digits.padEnd(13, "0")) + (isFollowedByHigher ? 10 ** (13 - digits.length) : 0);
}

/** Tells a consumer when it may be able to claim a job, without polling. */
export class Alarm<T> {
  /**
   * Whether a job may be ready to claim. It is first set once the other workers are known. The consumer
   * clears it before it reads the head of the queue.
   */
  isDue = false;
  isPaused = false;
  /** The number of other workers of the partition. */
  rivals = 0;
  readonly #worker: Worker<T>;
  readonly #partition: Partition;
  readonly #fail: (error: unknown) => void;
  #watching: AbortController | undefined;
  /** The time for which the timer is set. */
  #atMs = Infinity;
  #cancel: Cancel = ignore;
  #isClosed = false;

  /** @param fail - receives the error that ends the watch */
  constructor(worker: Worker<T>, partition: Partition, fail: (error: unknown) => void) {
    this.#worker = worker;
    this.#partition = partition;
    this.#fail = fail;
  }

  ring(): void {
    this.isDue = true;
    this.#worker.slots.notify();
  }

  /** Rings at this time of the servers, unless an earlier timer does. */
  ringAt(timeMs: number): void {
    if (this.#isClosed || timeMs >= this.#atMs) return;
    this.#cancel();
    this.#atMs = timeMs;
    this.#cancel = this.#worker.store.clock.at(timeMs, () => {
      this.#atMs = Infinity;
      this.ring();
    });
  }

  /** A paused consumer does not watch for jobs, so it reads the head of the queue when it resumes. */
  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused;
    if (isPaused) this.watch(false);
    this.ring();
  }

  /** A random wait, after which a worker may find that another has already reacted to the same event. */
  reactionMs(): number {
    const { hex } = this.#worker.store.space.caller.seams;
    return (Math.max(0, this.rivals) * spreadMs * Number.parseInt(hex(1), 16)) / 256;
  }

  /**
   * Watches for new jobs. A consumer with a backlog does not, because each worker would receive every job.
   */
  watch(isWanted: boolean): void {
    if (!isWanted || this.isPaused) {
      this.#watching?.abort();
      this.#watching = undefined;
    } else if (!this.#watching) {
      this.#watching = new AbortController();
      const { signal } = this.#watching;
      this.#follow(signal).catch((error: unknown) => signal.aborted || this.#fail(error));
    }
  }

  close(): void {
    this.watch(false);
    this.#cancel();
    this.#isClosed = true;
  }

  /** A worker reacts to a new job after a random wait, and not at all if another has claimed it by then. */
  async #follow(signal: AbortSignal): Promise<void> {
    const { after } = this.#worker.store.space.caller.seams;
    const unclaimed = new Set<string>();
    const react = (key: string): void => {
      if (!unclaimed.delete(key)) return;
      if (key.startsWith("delayed/")) this.ringAt(dueMsOf(key));
      else this.ring();
    };
    const ranges = [{ prefix: "waiting/" }, { prefix: "delayed/" }];
    for await (const change of this.#partition.keys.watch(ranges, { signal })) {
      if (change.type === "put") {
        const { key } = change.entry;
        unclaimed.add(key);
        if (this.rivals > 0) after(this.reactionMs(), () => react(key), true);
        else react(key);
      } else if ("key" in change) unclaimed.delete(change.key);
      // The watch has missed the jobs that were added before it was ready. After a `reset` it would list all
      // jobs, but the backlog that this finds ends it.
      else this.ring();
    }
  }
}
