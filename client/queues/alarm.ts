import type { Cancel } from "#runtime";
import { ignore } from "../arguments/check.ts";
import { parseName } from "../jobs/layout.ts";
import type { Worker } from "./context.ts";
import type { Partition } from "./partition.ts";

/** About the time that a claim takes. Idle workers spread their reactions over this much for each of them. */
const spreadMs = 8;
/** A longer wait reads the head again after this time, because a timer of over 24 days fires early. */
const waitMsMax = 86_400_000;

/** Tells a session when its partition may have a due job, without polling. */
export class Alarm<T> {
  /** First set once the rivals are known. The session clears it before it reads the head of the queue. */
  isDue = false;
  /** The other workers of the partition. */
  rivals = 0;
  readonly #worker: Worker<T>;
  readonly #partition: Partition;
  readonly #fail: (error: unknown) => void;
  #watching: AbortController | undefined;
  /** The time of the last job that a timer has waited for. */
  #reached = "";
  #atMs = Infinity;
  #cancel: Cancel = ignore;

  /** @param fail - receives the error that ends the watch */
  constructor(worker: Worker<T>, partition: Partition, fail: (error: unknown) => void) {
    this.#worker = worker;
    this.#partition = partition;
    this.#fail = fail;
  }

  /**
   * The jobs up to this time are due. The estimate of the servers' time can stand still for a second while it
   * is corrected, so a job that a timer has waited for is due in any case.
   */
  now(): string {
    const time = this.#worker.store.time();
    return time > this.#reached ? time : this.#reached;
  }

  /** Sets `isDue` after `delayMs`, unless an earlier timer does. @param time - of the job that is due then */
  ringIn(delayMs: number, time: string = this.#reached): void {
    const { store, slots } = this.#worker;
    const { after, nowMs } = store.space.caller.seams;
    if (delayMs <= 0) {
      this.isDue = true;
      slots.notify();
    } else if (delayMs > waitMsMax) this.ringIn(waitMsMax);
    else if (nowMs() + delayMs < this.#atMs) {
      this.#cancel();
      this.#atMs = nowMs() + delayMs;
      this.#cancel = after(delayMs, () => {
        this.#atMs = Infinity;
        this.#reached = time;
        this.ringIn(0);
      });
    }
  }

  /**
   * Sets `isDue` when the job at this key is due. A session decides that by the order of keys, so this does
   * too. Otherwise a malformed time would make the session read the head of the queue without pause.
   */
  ringFor(key: string): void {
    const time = parseName(key).time.padEnd(16, "0");
    const now = this.now();
    const leftMs = (Number(time) - Number(now)) / 1_000;
    if (!key.startsWith("delayed/") || time <= now) this.ringIn(0);
    else if (leftMs > 0) this.ringIn(leftMs, time);
  }

  /** Watches for new jobs. A session with a backlog does not, because each worker would receive every job. */
  watch(isWanted: boolean): void {
    if (!isWanted) {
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
    this.#atMs = -Infinity;
  }

  /** A worker reacts to a new job after a random wait, and not at all if another has claimed it by then. */
  async #follow(signal: AbortSignal): Promise<void> {
    const { after, hex } = this.#worker.store.space.caller.seams;
    const unclaimed = new Set<string>();
    const ranges = [{ prefix: "waiting/" }, { prefix: "delayed/" }];
    for await (const change of this.#partition.keys.watch(ranges, { signal })) {
      if (change.type === "put") {
        const { key } = change.entry;
        const ring = (): unknown => unclaimed.delete(key) && this.ringFor(key);
        unclaimed.add(key);
        if (this.rivals > 0) after((this.rivals * spreadMs * Number.parseInt(hex(1), 16)) / 256, ring, true);
        else ring();
      } else if ("key" in change) unclaimed.delete(change.key);
      // The watch has missed the jobs that were added before it was ready. After a `reset` it would list all
      // jobs, but the backlog that this finds ends it.
      else this.ringIn(0);
    }
  }
}
