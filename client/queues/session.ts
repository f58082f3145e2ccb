import { ignore } from "../arguments/check.ts";
import { onAbort } from "../base/abort.ts";
import type { Call, Range } from "../base/types.ts";
import { Deadline } from "../callbacks/deadline.ts";
import { conflict } from "../coordination/renewal.ts";
import { nameIn, parseName } from "../jobs/layout.ts";
import { KeyQueues } from "../transactions/queues.ts";
import { Reservation } from "../transactions/reservation.ts";
import { Alarm } from "./alarm.ts";
import { runAttempt } from "./attempt.ts";
import type { Worker } from "./context.ts";
import type { Holder } from "./holder.ts";
import { batchLimit, type StoredJob } from "./partition.ts";
import { followWorkers } from "./rivals.ts";

/** Beyond the free slots, a claim takes the jobs that would end within this time, at the pace of the last. */
const aheadMs = 100;
/** That is at most this many times the square of the number of jobs that have shown the pace. */
const growthMax = 16;
/** Claimed jobs that have found no slot after this time return to the queue. */
const unstartedMs = 250;
/** How long a worker that dies in its turn delays the others. */
const turnMs = 1_000;
/** The wait after a claim that another worker has overtaken, which happens only without turns. */
const overtakenMs = 50;

/**
 * Claims and runs the jobs of one partition under one lock, until the worker stops, the lock is lost or a
 * request fails. The running jobs then finish in the background, and the lock is released after them. A
 * failed request may have claimed jobs, or left some unmoved; they return like those of a dead worker.
 */
export class Session<T> {
  readonly #worker: Worker<T>;
  readonly #holder: Holder;
  readonly #alarm: Alarm<T>;
  readonly #ended = new AbortController();
  readonly #call: Call;
  readonly #turns = new KeyQueues();
  /** The slots that it has taken for jobs that have not started. */
  #reserved = 0;
  #running = 0;
  /** The jobs that have ended within `aheadMs` of their claim, since the last claim. */
  #quick = 0;
  /** How long after its claim the last of them ended. */
  #quickMs = 0;

  constructor(worker: Worker<T>, holder: Holder) {
    this.#worker = worker;
    this.#holder = holder;
    this.#alarm = new Alarm(worker, holder.partition, this.#end);
    this.#call = { signal: this.#ended.signal, timeout: worker.ttlMs };
  }

  /** @throws the reason for its end */
  async run(): Promise<void> {
    const [worker, holder, alarm] = [this.#worker, this.#holder, this.#alarm];
    const { slots, stop } = worker;
    const { lock } = holder;
    const { signal } = this.#ended;
    const forget = [stop, lock.lost].map((cause) =>
      onAbort(cause, () => this.#end(conflict("the worker was paused or cut off for longer than its ttl"))),
    );
    followWorkers(worker, holder, this.#call, alarm).catch(this.#end);
    try {
      while (!stop.aborted) {
        const { flushed } = holder;
        await slots.until(() => signal.aborted || (alarm.isDue && slots.starting === 0 && this.#reserve(1)));
        await this.#start(await this.#claim());
        // Claims must not outrun the completions.
        await flushed;
      }
    } finally {
      this.#end();
      this.#release();
      alarm.close();
      for (const cancel of forget) cancel();
      const drained = slots.until(() => this.#running === 0).then(() => holder.flushed);
      worker.track(drained.catch(ignore).then(() => lock.release()));
    }
  }

  /**
   * Claims jobs for the reserved slot and all free ones, in one transaction. Workers take turns for this, so
   * that no two read the same head. The turn affects only speed (R89).
   * @returns the jobs, with their keys under `active/`
   * @throws the reason for the session's end
   */
  async #claim(): Promise<StoredJob[]> {
    const [holder, alarm] = [this.#holder, this.#alarm];
    const { store, slots } = this.#worker;
    const { caller, keyspace } = store.space;
    const turn = new Reservation(store.space, new Deadline(caller, this.#call), this.#turns);
    try {
      if (alarm.rivals > 0)
        await turn.acquire([{ keyspace, key: holder.partition.prefix }], turnMs, 0, false);
      const ahead = Math.floor(this.#quick * Math.min(growthMax * this.#quick, aheadMs / this.#quickMs));
      const wanted = this.#reserved + slots.free + ahead;
      this.#quick = 0;
      alarm.isDue = false;
      // One more job shows whether there is a backlog.
      const head = await this.#readHead(wanted + 1);
      this.#reserve(head.length - 1);
      const fits = batchLimit();
      const moves = [];
      for (const job of head.slice(0, wanted)) {
        if (!fits(job) || moves.length >= this.#reserved + (mayWait(job) ? ahead : 0)) break;
        moves.push({ ...job, to: `active/${holder.id}/${nameIn(job.key)}` });
      }
      const hasBacklog = moves.length < head.length;
      alarm.isDue ||= hasBacklog;
      alarm.watch(!hasBacklog);
      if (moves.length === 0 || (await holder.move(moves, turn.take())))
        return moves.map(({ to, ...job }) => ({ ...job, key: to }));
      alarm.isDue = false;
      alarm.ringIn(caller.jittered(overtakenMs));
      return [];
    } finally {
      turn.release();
    }
  }

  /** The first due jobs, in the order of their times. A delayed job goes directly to `active/`. */
  async #readHead(limit: number): Promise<StoredJob[]> {
    const read = (range: Range, most = limit) => this.#holder.partition.read(range, most, this.#call);
    const prefix = "delayed/";
    // A slash follows the time in a key, and sorts before this end.
    const end = `${prefix}${this.#alarm.now()}0`;
    const [waiting, [next]] = await Promise.all([read({ prefix: "waiting/" }), read({ prefix }, 1)]);
    if (next) this.#alarm.ringFor(next.key);
    if (!next || next.key >= end) return waiting;
    const due = [...(await read({ prefix, end })), ...waiting];
    return due.sort((a, b) => (nameIn(a.key) < nameIn(b.key) ? -1 : 1));
  }

  /** Starts each job when it has a slot, or else gives it back. */
  async #start(jobs: readonly StoredJob[]): Promise<void> {
    const [worker, holder] = [this.#worker, this.#holder];
    const { slots } = worker;
    const { nowMs, after } = worker.store.space.caller.seams;
    const { signal } = this.#ended;
    const claimedMs = nowMs();
    let isLate = false;
    const cancel = after(unstartedMs, () => {
      isLate = true;
      slots.notify();
    });
    const onReturn = (): void => {
      const tookMs = nowMs() - claimedMs;
      if (tookMs < aheadMs) {
        this.#quick += 1;
        this.#quickMs = tookMs;
      }
      slots.notify(1);
    };
    slots.starting += 1;
    for (const job of jobs) {
      if (this.#reserved === 0) await slots.until(() => isLate || signal.aborted || this.#reserve(1));
      if (this.#reserved > 0 && !holder.lock.lost.aborted && !signal.aborted) {
        this.#reserved -= 1;
        this.#running += 1;
        const attempt = runAttempt(worker, holder, job, onReturn).catch(this.#end);
        worker.track(attempt.then(() => this.#running--));
      } else holder.enqueue({ ...job, to: `waiting/${nameIn(job.key)}` }).catch(this.#end);
    }
    cancel();
    slots.starting -= 1;
    this.#release();
    // The jobs that were given back must be at the head again before the next claim.
    if (isLate) await holder.flushed;
  }

  /** Reserves up to `count` more slots. @returns how many */
  #reserve(count: number): number {
    const { slots } = this.#worker;
    const taken = Math.max(0, Math.min(count, slots.free));
    slots.free -= taken;
    this.#reserved += taken;
    return taken;
  }

  #release(): void {
    const reserved = this.#reserved;
    this.#reserved = 0;
    this.#worker.slots.notify(reserved);
  }

  readonly #end = (reason?: unknown): void => {
    this.#ended.abort(reason);
    this.#worker.slots.notify();
  };
}

/**
 * Whether a job may be claimed before a slot is free. If the worker dies, the job loses an attempt although
 * it may not have run, so it must be the first of several.
 */
function mayWait({ key }: StoredJob): boolean {
  const { used, attempts } = parseName(key);
  return used === 0 && attempts > 1;
}
