import type { Clock } from "#runtime";
import type { Failure } from "../outcome.ts";
import type { PageSize } from "../scan/scan-merge.ts";
import { type Job, Lane } from "./lane.ts";
import { LatencySignal } from "./latency-signal.ts";

/**
 * What a request does, as far as its head tells:
 * - `read` and `write`: one key;
 * - `operations`: a list of operations in its body;
 * - `range`: an unknown amount of work, such as a range delete;
 * - `scan`: nothing but calls of `Share.scanChunk`.
 */
export type Work = "read" | "write" | "operations" | "range" | "scan";

/** What a share needs of a request. */
export interface SharedRequest {
  /** Read only while several principals are active. */
  readonly work: Work;
  /** It renews a lease or a snapshot, which ends if the request is held back for long. */
  readonly isRenewal: boolean;
  /** The request's timeout in ms. Called only if it is held. */
  patienceMs(): number;
}

/** What a share needs of its process. */
export interface ShareContext {
  readonly clock: Clock;
  readonly stats: { held: number; rejected: number };
}

/** A unit is the work of a request for one small value, or of this many bytes. */
const unitBytes = 16 * 1024;
/** The same for bytes that are parsed into operations, or built from rows. */
const unitBytesOfItems = 1024;
/** A chunk of a scan reads all shards of a hash keyspace, however short it is. */
const rangeUnits = 16;
/** The size of a scan's chunk for each unit of the window, and the least window that this applies to. */
const chunkOfUnit: PageSize = { limit: 16, maxBytes: unitBytes };
const chunkUnitsMin = 8;
/** Work is held for half of its timeout, so that it can still finish, and at most for this long. */
const holdMsMax = 2_000;
/** Bounds the held bodies. The budget for bodies does not, because it forgets those of closed connections. */
const heldBytesMax = 64 * 1024 * 1024;
/** The weight of the latest period in the demand. */
const demandWeight = 0.3;

/** One principal's part in the sharing of a process: its lanes, its demand and its latencies. */
export class Share {
  /** The units that the principal has in flight or held, averaged over the last periods. */
  demand = 0;
  /** The requests since the principal became active, and when it was last seen. */
  requests = 0;
  seenMs = 0;
  /** The principal is limited to the window of the heavy ones. */
  isLimited = false;
  readonly signals: Readonly<Record<"read" | "write" | "other", LatencySignal>> = {
    read: new LatencySignal(),
    write: new LatencySignal(),
    other: new LatencySignal(),
  };
  readonly #name: string;
  readonly #context: ShareContext;
  /** Scans have their own lane, so that the pauses between their chunks do not stall other requests. */
  readonly #requests: Lane;
  readonly #scans: Lane;
  readonly #jobs = new Map<SharedRequest, Job>();
  #heldBytes = 0;

  constructor(name: string, context: ShareContext) {
    this.#name = name;
    this.#context = context;
    this.#requests = new Lane(context.clock);
    this.#scans = new Lane(context.clock);
  }

  /** Calls one of `start` and `reject`, at once or later. @param bytes - the size of the body */
  submit(request: SharedRequest, bytes: number, start: () => void, reject: (failure: Failure) => void): void {
    const { work } = request;
    if (work === "scan") return start();
    const begin = (): void => {
      this.#heldBytes -= bytes;
      this.#jobs.set(request, job);
      start();
    };
    const job = this.#jobOf(
      () => request.patienceMs(),
      begin,
      (failure) => {
        this.#heldBytes -= bytes;
        reject(failure);
      },
    );
    this.#heldBytes += bytes;
    if (this.isLimited && this.#heldBytes > heldBytesMax) return job.reject();
    const bodyUnits = Math.floor(bytes / (work === "operations" ? unitBytesOfItems : unitBytes));
    this.#requests.submit(job, (work === "range" ? rangeUnits : 1) + bodyUnits, request.isRenewal);
  }

  /** @param isServed - false if the time that the request took says nothing about the load */
  finish(request: SharedRequest, isServed: boolean): void {
    if (this.#jobs.size === 0) return;
    const job = this.#jobs.get(request);
    if (job === undefined) return;
    this.#jobs.delete(request);
    const nowMs = this.#context.clock.nowMs();
    this.#requests.finish(job, nowMs);
    const { work } = request;
    // The duration of a range request depends on its range more than on the load.
    if (isServed && work !== "range")
      this.signals[work === "read" || work === "write" ? work : "other"].add(nowMs - job.startMs);
  }

  /** Counts a response, or a chunk of a stream. */
  sent(bytes: number): void {
    if (bytes >= unitBytes) this.#requests.charge(bytes / unitBytes, this.#context.clock.nowMs());
  }

  /** Calls `resume` when a stream may produce its next chunk. */
  pace(resume: () => void): void {
    const { clock } = this.#context;
    const waitMs = this.isLimited ? this.#requests.waitMs(clock.nowMs()) : 0;
    if (waitMs > 0) clock.after(waitMs, resume);
    else resume();
  }

  /** Reads one chunk of a scan, at once or later, with a size that suits the window. */
  scanChunk(chunk: ScanChunk): void {
    const { clock } = this.#context;
    const lane = this.#scans;
    const start = (): void => {
      const size = this.#chunkSize(chunk.size);
      if (size.limit < chunk.size.limit) lane.noteLimiting();
      chunk.read(size, (bytes) => {
        const nowMs = clock.nowMs();
        lane.finish(job, nowMs, (bytes ?? 0) / unitBytesOfItems);
        if (bytes !== undefined) this.signals.other.add(nowMs - job.startMs);
      });
    };
    const job = this.#jobOf(() => chunk.timeoutMs, start, chunk.reject);
    lane.submit(job, rangeUnits, chunk.isUrgent);
  }

  setWindow(window: number, isLimited: boolean, nowMs: number): void {
    this.isLimited = isLimited;
    this.#requests.setWindow(window, nowMs);
    this.#scans.setWindow(window, nowMs);
  }

  /** Updates the demand. @returns whether the window has delayed or reduced any work in the period */
  endPeriod(nowMs: number, periodMs: number): boolean {
    const [requests, scans] = [
      this.#requests.takeLoad(nowMs, periodMs),
      this.#scans.takeLoad(nowMs, periodMs),
    ];
    this.demand += (requests.units + scans.units - this.demand) * demandWeight;
    return requests.wasLimiting || scans.wasLimiting;
  }

  #chunkSize(wanted: PageSize): PageSize {
    if (!this.isLimited) return wanted;
    const units = Math.max(chunkUnitsMin, Math.floor(this.#scans.window));
    return {
      limit: Math.min(wanted.limit, units * chunkOfUnit.limit),
      maxBytes: Math.min(wanted.maxBytes, units * chunkOfUnit.maxBytes),
    };
  }

  #jobOf(patienceMs: () => number, start: () => void, reject: (failure: Failure) => void): Job {
    const { stats } = this.#context;
    return {
      startMs: 0,
      start,
      reject: () => {
        stats.rejected += 1;
        reject(overShare(`this node is overloaded, and ${this.#name} has sent more than its share`));
      },
      holdMsMax: () => {
        stats.held += 1;
        return Math.min(holdMsMax, patienceMs() / 2);
      },
    };
  }
}

/** One read of a scan. One of `read` and `reject` is called, once. */
export interface ScanChunk {
  /** The most that the scan wants. */
  readonly size: PageSize;
  readonly timeoutMs: number;
  /** The scan holds part of a page in memory, so it precedes scans that hold nothing. */
  readonly isUrgent: boolean;
  /** @param done - must be called with the bytes that were read, or with undefined after a failure */
  readonly read: (size: PageSize, done: (bytes: number | undefined) => void) => void;
  readonly reject: (failure: Failure) => void;
}

export function overShare(detail: string): Failure {
  return { kind: "failed", code: "too_busy", detail, retryAfterMs: 1_000, attempts: 0 };
}
