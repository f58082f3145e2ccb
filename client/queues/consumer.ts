import { ignore } from "../arguments/check.ts";
import { onAbort } from "../base/abort.ts";
import { invariant } from "../base/invariant.ts";
import type { Call } from "../base/types.ts";
import { conflict } from "../locks/renewal.ts";
import { Deadline } from "../requests/deadline.ts";
import { when } from "../requests/operations.ts";
import { Contention } from "../transactions/contention.ts";
import { Reservation } from "../transactions/reservation.ts";
import { Alarm } from "./alarm.ts";
import { JobAttempt } from "./attempt.ts";
import type { Worker } from "./context.ts";
import { followPartition } from "./follow.ts";
import { HeadReader } from "./head.ts";
import { type Holder, jobLost } from "./holder.ts";
import { formatName, nameIn, parseName, pausedKey, waitingKey } from "./jobs/layout.ts";
import { ClaimPace } from "./pace.ts";
import { batchLimit, type StoredJob, type Terms } from "./partition.ts";
import { type Allowance, readAllowance, unlimited } from "./rate.ts";
import { JobScheduler } from "./scheduler.ts";

/** Claimed jobs that have found no slot after this time return to the queue. */
const unstartedMs = 250;
/** How long a worker that dies with the reservation delays the others. */
const reservedMs = 1_000;
/** The wait after a claim that another worker, a cancellation or a pause has overtaken. */
const overtakenMs = 50;

/** The result of a claim. Keys are under `active/`. */
type Claim =
  | { readonly kind: "jobs"; readonly jobs: readonly StoredJob[] }
  /** A suspect is held at `heldKey` until it can run alone, and then moves to its own key. */
  | { readonly kind: "suspect"; readonly job: StoredJob; readonly heldKey: string }
  /** Another claim is useless before this time of the servers. */
  | { readonly kind: "wait"; readonly untilMs: number };

/**
 * Claims and runs the jobs of one partition under one holder, until the worker stops, the holder is lost or a
 * request fails. The running jobs then finish in the background, and the holder is released after them. A
 * failed request may have claimed jobs, or left some unmoved; they return like those of a dead worker.
 */
export class Consumer<T> {
  readonly #worker: Worker<T>;
  readonly #holder: Holder;
  readonly #alarm: Alarm<T>;
  readonly #head: HeadReader;
  readonly #ended = new AbortController();
  readonly #call: Call;
  readonly #contention = new Contention();
  readonly #pace = new ClaimPace();
  /** The slots that the consumer has taken for jobs that have not started. */
  #reserved = 0;
  #running = 0;

  constructor(worker: Worker<T>, holder: Holder) {
    this.#worker = worker;
    this.#holder = holder;
    this.#alarm = new Alarm(worker, holder.partition, this.#end);
    this.#call = { signal: this.#ended.signal, timeout: worker.ttlMs };
    this.#head = new HeadReader(holder.partition, worker.store.clock, this.#call);
  }

  /** Claims and starts jobs until the consumer ends, and throws the reason for that end. */
  async run(): Promise<void> {
    const worker = this.#worker;
    const holder = this.#holder;
    const alarm = this.#alarm;
    const { slots, stop } = worker;
    const { signal } = this.#ended;
    const forget = [stop, holder.lost].map((cause) =>
      onAbort(cause, () => this.#end(conflict("the worker was paused or cut off for longer than its ttl"))),
    );
    const scheduler = new JobScheduler(worker, holder.partition, alarm, this.#call, this.#end);
    followPartition(worker, holder, this.#call, alarm, scheduler).catch(this.#end);
    const mayClaim = (): boolean => alarm.isDue && !alarm.isPaused && slots.starting === 0;
    try {
      while (!stop.aborted) {
        const { flushed } = holder;
        await slots.until(() => signal.aborted || (mayClaim() && this.#reserve(1)));
        signal.throwIfAborted();
        const claim = await this.#claim();
        worker.yielding.noteYielded();
        if (claim.kind === "jobs") await this.#start(claim.jobs);
        else {
          this.#release();
          await (claim.kind === "wait" ? this.#waitUntil(claim.untilMs) : this.#runAlone(claim));
        }
        // Claims must not outrun the completions.
        await flushed;
      }
    } finally {
      this.#end();
      this.#release();
      alarm.close();
      scheduler.clear();
      for (const cancel of forget) cancel();
      const drained = slots.until(() => this.#running === 0).then(() => holder.flushed);
      worker.track(drained.catch(ignore).then(() => holder.release()));
    }
  }

  /**
   * Claims jobs for the reserved slot and all free ones, in one transaction. Workers queue for a reservation
   * first, so that no two read the same head or the same log of the rate. It affects only speed (R89).
   * @throws the reason for the consumer's end
   */
  async #claim(): Promise<Claim> {
    const holder = this.#holder;
    const alarm = this.#alarm;
    const { store, slots, rate } = this.#worker;
    const { caller, keyspace } = store.space;
    const reservation = new Reservation(store.space, new Deadline(caller, this.#call), this.#contention);
    try {
      const key = rate ? store.prefixOf(0) : holder.partition.prefix;
      if (rate || alarm.rivals > 0) await reservation.acquire([{ keyspace, key }], reservedMs, 0, false);
      const allowance = await this.#readAllowance();
      if (allowance.jobs === 0) {
        alarm.watch(false);
        return { kind: "wait", untilMs: allowance.growsAtMs };
      }
      // A job counts against the rate when it is claimed, so it must then start at once.
      const ahead = rate ? 0 : this.#pace.takeAhead();
      const jobs = await this.#select(Math.min(this.#reserved + slots.free + ahead, allowance.jobs), ahead);
      if (jobs.length === 0) return { kind: "jobs", jobs };
      const claim = await this.#take(jobs, allowance, reservation.take());
      if (claim) return claim;
      alarm.isDue = true;
      return { kind: "wait", untilMs: store.clock.estimateMs + caller.jittered(overtakenMs) };
    } finally {
      reservation.release();
    }
  }

  #readAllowance(): Allowance | Promise<Allowance> {
    const { rate } = this.#worker;
    return rate ? readAllowance(this.#worker, this.#holder.partition, rate, this.#call) : unlimited;
  }

  /**
   * Chooses the next jobs, reserves slots for them, and sets the alarm for those that it leaves.
   * @param ahead - how many of the jobs may wait for a slot
   * @returns at most `wanted` jobs. A suspect is the only one.
   */
  async #select(wanted: number, ahead: number): Promise<StoredJob[]> {
    const alarm = this.#alarm;
    alarm.isDue = false;
    // One more job shows whether there is a backlog.
    const { jobs: head, delayedMs } = await this.#head.read(wanted + 1);
    if (delayedMs !== undefined) alarm.ringAt(delayedMs);
    this.#reserve(Math.min(wanted, head.length) - this.#reserved);
    const fits = batchLimit();
    const jobs = [];
    for (const job of head.slice(0, wanted)) {
      const { used, attempts, isSuspect } = parseName(job.key);
      // If the worker dies, a job that waits for a slot loses an attempt although it has not run.
      const mayWait = used === 0 && attempts > 1;
      if (!fits(job) || jobs.length >= this.#reserved + (mayWait ? ahead : 0)) break;
      if (!isSuspect || jobs.length === 0) jobs.push(job);
      if (isSuspect) break;
    }
    const hasBacklog = jobs.length < head.length;
    alarm.isDue ||= hasBacklog;
    alarm.watch(!hasBacklog);
    return jobs;
  }

  /**
   * Moves the selected jobs to `active/`.
   * @returns undefined if the claim was overtaken
   */
  async #take(
    jobs: readonly StoredJob[],
    allowance: Allowance,
    reservation?: string,
  ): Promise<Claim | undefined> {
    const holder = this.#holder;
    const active = `active/${holder.id}/`;
    const moves = jobs.map((job) => ({ ...job, to: active + nameIn(job.key) }));
    const claimed = moves.map(({ to, ...job }) => ({ ...job, key: to }));
    const job = claimed[0];
    const source = jobs[0];
    if (job === undefined || source === undefined || !parseName(job.key).isSuspect) {
      const terms = { ...this.#termsOf(allowance, jobs.length), reservation };
      return (await holder.move(moves, terms)) ? { kind: "jobs", jobs: claimed } : undefined;
    }
    // The loss of a worker adds an attempt. With one less, a suspect that has not started loses none.
    const name = parseName(job.key);
    const heldKey = active + formatName({ ...name, used: name.used - 1 });
    const terms = { ...this.#termsOf(unlimited, 0), reservation };
    return (await holder.move([{ ...source, to: heldKey }], terms))
      ? { kind: "suspect", job, heldKey }
      : undefined;
  }

  /** What a claim of this many jobs requires and records, besides their moves. */
  #termsOf(allowance: Allowance, jobs: number): Terms {
    invariant(jobs <= allowance.jobs, "a claim is within the rate");
    const { if: conditions = [], then = [] } = allowance.terms(jobs);
    return { if: [when.absent(this.#holder.partition.prefix + pausedKey), ...conditions], then };
  }

  /** Starts each job when it has a slot, or else gives it back. */
  async #start(jobs: readonly StoredJob[]): Promise<void> {
    const { slots, store } = this.#worker;
    const { nowMs, after } = store.space.caller.seams;
    const claimedMs = nowMs();
    let isLate = false;
    const cancel = after(unstartedMs, () => {
      isLate = true;
      slots.notify();
    });
    const onEnd = (): void => {
      const tookMs = nowMs() - claimedMs;
      this.#pace.note(tookMs);
      // The timer cannot fire while handlers block the event loop.
      isLate ||= tookMs >= unstartedMs;
      slots.notify(1);
    };
    slots.starting += 1;
    for (const job of jobs) {
      if (this.#reserved === 0) await slots.until(() => isLate || this.#isHalted || this.#reserve(1));
      if (this.#reserved > 0 && this.#isOpen) {
        this.#reserved -= 1;
        void this.#attempt(job, onEnd);
      } else this.#giveBack(job.key, job);
    }
    cancel();
    slots.starting -= 1;
    this.#release();
    // The jobs that were given back must be at the head again before the next claim.
    if (isLate) await this.#holder.flushed;
  }

  /**
   * Runs a suspect once the worker has no other attempt, not even one whose outcome is unstored, and keeps
   * all slots until its own is stored. If it kills the worker, no other job loses an attempt (R92). Other
   * workers continue meanwhile.
   */
  async #runAlone({ job, heldKey }: Extract<Claim, { kind: "suspect" }>): Promise<void> {
    const { slots } = this.#worker;
    slots.starting += 1;
    try {
      await slots.until(() => this.#isHalted || (slots.isIdle && this.#reserve(slots.total)));
      if (this.#reserved > 0 && (await this.#beginAlone(job, heldKey))) {
        invariant(slots.free + slots.unsettled === 0, "a suspect runs alone");
        await this.#attempt(job, ignore);
      } else this.#giveBack(heldKey, job);
    } finally {
      slots.starting -= 1;
      this.#release();
    }
  }

  /**
   * Moves a held suspect to its own key when the rate allows.
   * @returns false if this worker must not start the job
   */
  async #beginAlone(job: StoredJob, heldKey: string): Promise<boolean> {
    const { clock, space } = this.#worker.store;
    while (this.#isOpen && !this.#alarm.isPaused) {
      const allowance = await this.#readAllowance();
      const move = { ...job, key: heldKey, to: job.key };
      if (allowance.jobs === 0) await this.#waitUntil(allowance.growsAtMs);
      else if (await this.#holder.move([move], this.#termsOf(allowance, 1))) return true;
      else if (!(await this.#holder.partition.keys.get(heldKey, this.#call))) this.#end(jobLost());
      else await this.#waitUntil(clock.estimateMs + space.caller.jittered(overtakenMs));
    }
    return false;
  }

  /**
   * Runs one attempt, and never rejects. It resolves when the outcome is stored, or when the consumer has
   * ended because the outcome could not be stored.
   */
  async #attempt(job: StoredJob, onEnd: () => void): Promise<void> {
    const { slots } = this.#worker;
    this.#running += 1;
    slots.unsettled += 1;
    await new JobAttempt(this.#worker, this.#holder, job).run(onEnd).catch(this.#end);
    this.#running -= 1;
    slots.unsettled -= 1;
    slots.notify();
  }

  /**
   * Returns a job that has not started.
   * @param key - the job's present key
   */
  #giveBack(key: string, job: StoredJob): void {
    this.#holder.enqueue({ ...job, key, to: waitingKey(parseName(job.key)) }).catch(this.#end);
  }

  /** Resolves at this time of the servers, or at the consumer's end. */
  async #waitUntil(timeMs: number): Promise<void> {
    const { slots, store } = this.#worker;
    let hasCome = false;
    const cancel = store.clock.at(timeMs, () => {
      hasCome = true;
      slots.notify();
    });
    await slots.until(() => hasCome || this.#ended.signal.aborted);
    cancel();
  }

  /**
   * Whether the consumer may start jobs. Reading `lost` checks the clock, and can thereby end the consumer.
   */
  get #isOpen(): boolean {
    return !this.#holder.lost.aborted && !this.#ended.signal.aborted;
  }

  /** Whether claimed jobs must stop waiting for slots, and return to the queue. */
  get #isHalted(): boolean {
    return this.#ended.signal.aborted || this.#alarm.isPaused;
  }

  /**
   * Reserves up to `count` more slots.
   * @returns the number of slots that it has added
   */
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
