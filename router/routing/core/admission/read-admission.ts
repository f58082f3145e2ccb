import { latin1Of } from "#proto";
import { type Cancel, type Clock, type Job, type Permit, setNewest, WorkQueue } from "#runtime";
import type { Requested, Requester, RouterLimits } from "../calls/in-flight.ts";
import { type Failure, failureOf, type RouterStats, tooBusy } from "../outcome.ts";

/** The work in progress in each queue. It keeps a node busy, and takes it about 100 ms. */
const windowBytes = 4 * 1024 * 1024;
/** The fixed cost of a shard's page and of a row, in bytes of that work. */
const pageCostBytes = 4 * 1024;
const rowCostBytes = 256;
/** What a queue expects after it was idle: about a page of 1,000 values of 1 KiB. */
const firstEstimateBytes = Math.floor(windowBytes / 3);
/**
 * The least that it expects if a client's next burst follows within `burstGapMs`, for the same subject. Reads
 * that start together share their ReadIndex round, which costs more than a short page.
 */
const repeatedEstimateBytesMin = windowBytes / 32;
const burstGapMs = 250;
/** A read of more than this makes its subject large. */
const largeBytesMin = 512 * 1024;
const subjectsMax = 4_096;
/** Longer keys name a subject by their beginning. */
const subjectKeyBytesMax = 128;
/**
 * A client that only closes its sending side looks like one that has gone, so a short wait never drops it.
 */
const abandonedAfterMs = 250;
/** A queue that outlasts a read does not drain soon, and every retry takes CPU from the reads that run. */
const retryAfterMs = 2_000;

/** The caller of a read that may have to wait. */
export interface Patience extends Requested {
  readonly timeoutMs: number;
  /** Whether the caller has gone. If so, a read that has waited is rejected instead of started. */
  readonly isAbandoned?: (() => boolean) | undefined;
  /** The read has passed the stricter queue of a limited principal (R86), so it does not wait again. */
  readonly isPaced?: boolean | undefined;
}

/** An admitted read. It leaves its queue while it waits for a shard, and then queues again (R111). */
export interface ReadPermit extends Requester {
  /** The read has waited for others, so a slow response means a busy replica rather than a failed one. */
  readonly hasWaited: boolean;
  /** Counts a shard's page with this many rows, whose keys and values have `bytes` in all. */
  countPage(rows: number, bytes: number): void;
  /** Counts the result of a get. */
  countValue(bytes: number): void;
  /** Reports that a part has failed. The read then says nothing about the size of the next one. */
  countFailure(): void;
  /** Must be called when the read has ended and its result is passed on. Only the first call counts. */
  release(): void;
}

/** One of `start` and `reject` is called, once, at once or later. */
export interface QueuedRead extends Patience {
  /** What the request reads, as `subjectOf` names it. */
  readonly subject: string;
  /** @param leftMs - the remainder of the timeout */
  start(permit: ReadPermit, leftMs: number): void;
  reject(failure: Failure): void;
}

/**
 * Names what a read reads, so that its size predicts that of the next one.
 * @param key - what the pages of a range have in common: the bound that they approach
 */
export function subjectOf(
  kind: "scan" | "count" | "versions" | "batch",
  keyspace: string,
  key: Uint8Array,
): string {
  return `${kind} ${keyspace} ${latin1Of(key.subarray(0, subjectKeyBytesMax))}`;
}

/**
 * Admission control for reads of many rows (R90, ADR 60). A page needs a response from each of its shards, so
 * if all pages of an overload ran together, each would get some responses and then time out. A few therefore
 * run at full speed, and the others wait here, where they cost nothing.
 *
 * A request does not show its size: the client's limit is the same for five keys as for a million. Sizes are
 * therefore learned from responses. Subjects that were large have their own queue, so short listings do not
 * wait behind them.
 */
export class ReadAdmission {
  readonly #clock: Clock;
  readonly #stats: RouterStats;
  readonly #large: ReadQueue;
  readonly #others: ReadQueue;
  /** Watches wait without a deadline, so they would keep scans out of a shared queue. */
  readonly #initialStates: ReadQueue;
  /** The recent size of each large subject, least recently read first. */
  readonly #largeSubjects = new Map<string, number>();
  /** Why the reads that wait are rejected, once the router has closed. */
  #closedDetail: string | undefined;

  constructor(clock: Clock, stats: RouterStats) {
    this.#clock = clock;
    this.#stats = stats;
    this.#large = new ReadQueue(clock);
    this.#others = new ReadQueue(clock);
    this.#initialStates = new ReadQueue(clock);
  }

  /** A read waits for at most half of its timeout, so that one that starts can finish. */
  admit(read: QueuedRead): void {
    if (read.isPaced === true) this.#startAtOnce(read);
    else this.#submit(read, this.#queueOf(read.subject), this.#clock.nowMs());
  }

  /** Like `admit`, for reads that are nearly always small: they wait only if their subject was large. */
  admitIfLarge(read: QueuedRead): void {
    if (this.#largeSubjects.has(read.subject)) this.admit(read);
    else this.#startAtOnce(read);
  }

  /**
   * Queues a page of a watch's initial state.
   * @returns a function that withdraws it while it waits
   */
  admitInitialState(start: (permit: ReadPermit) => void): Cancel {
    return this.#initialStates.submit({ start, measured: () => {} });
  }

  /** Fails the reads that wait. Watches withdraw their own. */
  close(detail: string): void {
    this.#closedDetail = detail;
    this.#others.rejectWaiting();
    this.#large.rejectWaiting();
  }

  #startAtOnce(read: QueuedRead): void {
    const { subject, timeoutMs, requester } = read;
    const learn = (bytes: number): void => this.#learn(subject, bytes);
    read.start(new Meter(undefined, { hasWaited: false, requester }, learn), timeoutMs);
  }

  #submit(read: QueuedRead, queue: ReadQueue, arrivedMs: number): void {
    const { subject, timeoutMs } = read;
    const waitedMs = (): number => this.#clock.nowMs() - arrivedMs;
    const start = (permit: ReadPermit): void => {
      const isGone = waitedMs() >= abandonedAfterMs && read.isAbandoned?.() === true;
      if (permit.hasWaited && (isGone || waitedMs() > timeoutMs / 2)) {
        permit.release();
        read.reject(this.#rejection());
      } else if (queue === this.#others && this.#largeSubjects.has(subject)) {
        // A burst for a new subject leaves the queue of the short reads once its first read was large.
        permit.release();
        this.#submit(read, this.#large, arrivedMs);
      } else read.start(permit, timeoutMs - waitedMs());
    };
    queue.submit({
      subject,
      requester: read.requester,
      start,
      measured: (bytes) => this.#learn(subject, bytes),
      waitMsMax: () => timeoutMs / 2 - waitedMs(),
      reject: () => read.reject(this.#rejection()),
    });
  }

  #queueOf(subject: string): ReadQueue {
    return this.#largeSubjects.has(subject) ? this.#large : this.#others;
  }

  #rejection(): Failure {
    if (this.#closedDetail !== undefined)
      return failureOf(this.#stats, "unavailable", this.#closedDetail, { attempts: 0 });
    const detail = "too many large reads are waiting on this node";
    return { ...tooBusy(this.#stats, "large_reads", detail), retryAfterMs };
  }

  #learn(subject: string, bytes: number): void {
    const subjects = this.#largeSubjects;
    const recentBytes = nextEstimate(subjects.get(subject) ?? 0, bytes);
    if (recentBytes > largeBytesMin) setNewest(subjects, subject, recentBytes, subjectsMax);
    else subjects.delete(subject);
  }
}

/** Rises at once, and falls by half with each smaller read. */
function nextEstimate(estimateBytes: number, bytes: number): number {
  return Math.max(bytes, Math.floor(estimateBytes / 2));
}

/** A read in one queue. */
interface ReadJob extends Pick<Job, "waitMsMax" | "reject">, Requested {
  readonly subject?: string;
  start(permit: ReadPermit): void;
  /** Receives the size of the read, if a shard has responded. */
  measured(bytes: number): void;
}

/** A work queue whose reads are expected to be as large as its latest ones. */
class ReadQueue {
  readonly #queue: WorkQueue;
  readonly #clock: Clock;
  #estimateBytes = 0;
  /** The latest read that was measured. */
  #last: { readonly subject: string; readonly atMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#queue = new WorkQueue(clock, windowBytes);
  }

  /** @returns a function that withdraws the read while it waits */
  submit(read: ReadJob): Cancel {
    const { subject, requester } = read;
    const learn = (bytes: number): void => {
      this.#estimateBytes = nextEstimate(this.#estimateBytes, bytes);
      if (subject !== undefined) this.#last = { subject, atMs: this.#clock.nowMs() };
      read.measured(bytes);
    };
    let hasWaited = false;
    const requeue: Place["requeue"] = (start) => this.#enqueue(subject, { start });
    const start = (permit: Permit): void =>
      read.start(new Meter({ permit, requeue }, { hasWaited, requester }, learn));
    const withdraw = this.#enqueue(subject, { waitMsMax: read.waitMsMax, reject: read.reject, start });
    hasWaited = true;
    return withdraw;
  }

  #enqueue(subject: string | undefined, given: Omit<Job, "size">): Cancel {
    if (this.#queue.isIdle) this.#estimateBytes = this.#estimateAfterIdle(subject);
    // Two reads always fit, so that one uses the thread while the other waits for the network.
    const job = { size: () => Math.min(this.#estimateBytes, windowBytes / 2), ...given };
    this.#queue.submit(job);
    return () => this.#queue.withdraw(job);
  }

  rejectWaiting(): void {
    this.#queue.rejectWaiting();
  }

  /** As in TCP's slow start, a burst must first show that its reads are small. */
  #estimateAfterIdle(subject: string | undefined): number {
    const last = this.#last;
    if (last === undefined || last.subject !== subject || this.#clock.nowMs() - last.atMs > burstGapMs)
      return firstEstimateBytes;
    return Math.max(this.#estimateBytes, repeatedEstimateBytesMin);
  }
}

/** A read's place in its queue. */
interface Place {
  /** Undefined while the read waits for a shard or for its turn, and after its end. */
  permit: Permit | undefined;
  /** @returns a function that withdraws the read while it waits */
  requeue(start: (permit: Permit) => void): Cancel;
}

/** A read that has queued again: the calls that continue at its turn, and the function that withdraws it. */
interface Requeued {
  readonly resumes: (() => void)[];
  withdraw?: Cancel;
}

/** Adds up the work of one read. */
class Meter implements ReadPermit {
  readonly hasWaited: boolean;
  readonly #place: Place | undefined;
  readonly #requester: Requester | undefined;
  /** The read's calls that wait for a shard. One that has waited at a lock keeps counting. */
  #waitingCalls = 0;
  #requeued: Requeued | undefined;
  #isReleased = false;
  readonly #learn: (bytes: number) => void;
  #bytes = 0;
  #hasFailed = false;

  constructor(
    place: Place | undefined,
    { hasWaited, requester }: Pick<ReadPermit, "hasWaited"> & Requested,
    learn: (bytes: number) => void,
  ) {
    this.hasWaited = hasWaited;
    this.#place = place;
    this.#requester = requester;
    this.#learn = learn;
  }

  countPage(rows: number, bytes: number): void {
    this.#bytes += pageCostBytes + rows * rowCostBytes + bytes;
  }

  countValue(bytes: number): void {
    this.#bytes += rowCostBytes + bytes;
  }

  countFailure(): void {
    this.#hasFailed = true;
  }

  beginWait(budget: RouterLimits): boolean {
    if (this.#requester?.beginWait(budget) === false) return false;
    this.#waitingCalls += 1;
    this.#leaveQueue();
    return true;
  }

  /** The reads of an outage would otherwise all run at once after it (R90). */
  endWait(resume: () => void): void {
    const place = this.#place;
    this.#waitingCalls -= 1;
    if (place === undefined || this.#waitingCalls > 0 || this.#isReleased) return resume();
    if (this.#requeued !== undefined) return void this.#requeued.resumes.push(resume);
    const requeued: Requeued = { resumes: [resume] };
    this.#requeued = requeued;
    requeued.withdraw = place.requeue((permit) => {
      this.#requeued = undefined;
      place.permit = permit;
      if (this.#waitingCalls > 0) this.#leaveQueue();
      for (const next of requeued.resumes) next();
    });
  }

  release(): void {
    if (this.#bytes > 0 && !this.#hasFailed) this.#learn(this.#bytes);
    this.#bytes = 0;
    this.#isReleased = true;
    this.#requeued?.withdraw?.();
    // A batch that releases its permit early still has calls, which must end.
    for (const resume of this.#requeued?.resumes.splice(0) ?? []) resume();
    this.#leaveQueue();
  }

  #leaveQueue(): void {
    const place = this.#place;
    const permit = place?.permit;
    if (place !== undefined) place.permit = undefined;
    permit?.release();
  }
}
