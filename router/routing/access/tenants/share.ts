import type { OverloadMechanism } from "#proto";
import { type Clock, invariant, type Job, type Permit } from "#runtime";
import type { Requested } from "../../core/calls/in-flight.ts";
import type { Failure } from "../../core/outcome.ts";
import type { PageSize } from "../../data/scan/scan-merge.ts";
import { Activity } from "./activity.ts";
import { LatencySignal } from "./latency-signal.ts";
import { PacedQueue } from "./paced-queue.ts";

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
  readonly work: Work;
  /** It renews a lease or a snapshot, which ends if the request is held back for long. */
  readonly isRenewal: boolean;
  /** Set by the share while the request is in flight. */
  job?: RequestJob | undefined;
  /** The request's timeout in ms. Called only if it is held. */
  patienceMs(): number;
  /** Serves the request, and calls `Account.complete` afterwards. Never throws. */
  start(): void;
  /** Responds with the failure. Nothing was applied, and `Account.complete` is not called. */
  reject(failure: Failure): void;
}

/** The account of a share, which counts the requests that the share starts and rejects. */
export interface ShareOwner {
  readonly name: string;
  readonly usage: { held: number };
  start(request: SharedRequest, bytes: number): void;
  shed(request: SharedRequest, failure: Failure): void;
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
/** The units of the window for each shard that a chunk reads at a time. */
const unitsOfShard = 2;
/** The window of scans is at most that of the large reads, which they do not pass while limited (R90). */
const scanWindowMax = 3 * rangeUnits;
/** Work is held for half of its timeout, so that it can still finish, and at most for this long. */
const holdMsMax = 2_000;
/** Bounds the held bodies. The budget for bodies does not, because it forgets those of closed connections. */
const heldBytesMax = 64 * 1024 * 1024;
/** Renewals may exceed the window by this many units, because a delay ends their leases and locks. */
const renewalUnits = 16;
/** The weight of the latest period in the demand. */
const demandWeight = 0.3;

/** One principal's part in the sharing of a process: its queues, its demand and its latencies. */
export class Share {
  /** The units that the principal has in flight or held, averaged over the last periods. */
  demand = 0;
  /** The principal has sent a request lately, while another was active too. */
  isActive = false;
  seenMs = 0;
  /** Its traffic has been steady since it became active, so others may be limited for its sake. */
  isProtected = false;
  readonly activity: Activity = new Activity();
  /** The bodies of the requests that have neither started nor been rejected. */
  heldBytes = 0;
  /** The principal is limited to the window of the heavy ones. */
  isLimited = false;
  readonly signals: Readonly<Record<"read" | "write" | "other", LatencySignal>> = {
    read: new LatencySignal(),
    write: new LatencySignal(),
    other: new LatencySignal(),
  };
  readonly owner: ShareOwner;
  readonly context: ShareContext;
  readonly #requests: PacedQueue;
  /** Scans have their own queue, so that the pauses between their chunks do not stall other requests. */
  readonly #scans: PacedQueue;
  readonly #renewals: PacedQueue;
  /** The window has reduced a chunk in this period. */
  #hasReducedScan = false;

  constructor(owner: ShareOwner, context: ShareContext) {
    this.owner = owner;
    this.context = context;
    this.#requests = new PacedQueue(context.clock);
    this.#scans = new PacedQueue(context.clock);
    this.#renewals = new PacedQueue(context.clock);
  }

  /**
   * Has the owner start or shed the request, at once or later.
   * @param bytes - the size of the body
   */
  submit(request: SharedRequest, bytes: number): void {
    if (request.work === "scan") return this.owner.start(request, bytes);
    const queue = isSmallRenewal(request, bytes) ? this.#renewals : this.#requests;
    const job = new RequestJob(this, queue, request, bytes);
    this.heldBytes += bytes;
    if (this.isLimited && queue === this.#requests && this.heldBytes > heldBytesMax) return job.reject();
    queue.submit(job);
  }

  /** @param isServed - false if the time that the request took says nothing about the load */
  finish(request: SharedRequest, isServed: boolean, nowMs?: number): void {
    const { job, work } = request;
    if (job === undefined) return;
    request.job = undefined;
    const endMs = nowMs ?? this.context.clock.nowMs();
    const tookMs = job.finish(endMs);
    // The duration of a range request depends on its range more than on the load.
    if (work === "range") return;
    this.activity.respond(endMs);
    const { read, write, other } = this.signals;
    if (isServed) (work === "read" ? read : work === "write" ? write : other).add(tookMs);
  }

  /** Counts a response, or a chunk of a stream. No period would take the load of an inactive share. */
  sent(bytes: number): void {
    if (bytes >= unitBytes && this.isActive)
      this.#requests.charge(bytes / unitBytes, this.context.clock.nowMs());
  }

  /** Calls `resume` when a stream may produce its next chunk. */
  pace(resume: () => void): void {
    const { clock } = this.context;
    const waitMs = this.isLimited ? this.#requests.chargedMs(clock.nowMs()) : 0;
    if (waitMs > 0) clock.after(waitMs, resume);
    else resume();
  }

  /**
   * Reads one chunk of a scan. It waits in one queue: here if the principal is limited, with a size that
   * suits the window, and otherwise among the router's large reads.
   */
  scanChunk(chunk: ScanChunk): void {
    const { limit, maxBytes } = chunk.size;
    if (!this.isLimited) return this.#read(chunk, { limit, maxBytes }, undefined);
    this.#scans.submit({
      isUrgent: chunk.isUrgent,
      size: () => rangeUnits,
      start: (permit) => {
        this.#scans.begin(permit, this.context.clock.nowMs());
        this.#read(chunk, this.#chunkSize(chunk.size, permit), permit);
      },
      reject: () => chunk.reject(this.countRejection()),
      waitMsMax: () => this.countHold(chunk.timeoutMs),
    });
  }

  #read(chunk: ScanChunk, size: ChunkSize, permit: Permit | undefined): void {
    const { clock } = this.context;
    const startMs = clock.nowMs();
    if (size.limit < chunk.size.limit) this.#hasReducedScan = true;
    chunk.read(size, (bytes) => {
      const nowMs = clock.nowMs();
      const tookMs = nowMs - startMs;
      this.activity.respond(nowMs);
      if (bytes !== undefined) {
        this.#scans.count(bytes / unitBytesOfItems, tookMs);
        this.signals.other.add(tookMs);
      }
      if (permit === undefined) this.#scans.count(rangeUnits, tookMs);
      else this.#scans.finish(permit, tookMs);
    });
  }

  setWindow(window: number, isLimited: boolean): void {
    this.isLimited = isLimited;
    this.#requests.setWindow(window);
    this.#scans.setWindow(Math.min(window, scanWindowMax));
    this.#renewals.setWindow(window + renewalUnits);
  }

  /**
   * Updates the demand.
   * @returns whether the window has delayed or reduced any work in the period
   */
  endPeriod(nowMs: number, periodMs: number): boolean {
    const requests = this.#requests.takeLoad(periodMs);
    const scans = this.#scans.takeLoad(periodMs);
    const renewals = this.#renewals.takeLoad(periodMs);
    this.demand += (requests.units + scans.units + renewals.units - this.demand) * demandWeight;
    this.isProtected ||= this.activity.isSteady(nowMs);
    // Above the scans' own maximum, a larger window would not shorten their wait.
    const hasDelayedScan = scans.wasLimiting && this.#requests.window < scanWindowMax;
    const wasLimiting =
      requests.wasLimiting || renewals.wasLimiting || hasDelayedScan || this.#hasReducedScan;
    this.#hasReducedScan = false;
    return wasLimiting;
  }

  /** A light request that met the reads of all shards together would wait for all of them. */
  #chunkSize(wanted: PageSize, permit: Permit): ChunkSize {
    const window = Math.floor(this.#requests.window);
    const units = Math.max(chunkUnitsMin, window);
    const beginWait = (): boolean => {
      this.#scans.leave(permit);
      return true;
    };
    return {
      isPaced: true,
      requester: { beginWait },
      shardsAtOnce: Math.max(1, Math.floor(window / unitsOfShard)),
      limit: Math.min(wanted.limit, units * chunkOfUnit.limit),
      maxBytes: Math.min(wanted.maxBytes, units * chunkOfUnit.maxBytes),
    };
  }

  /** @returns how long work with this timeout may be held, in ms */
  countHold(timeoutMs: number): number {
    this.context.stats.held += 1;
    this.owner.usage.held += 1;
    return Math.min(holdMsMax, timeoutMs / 2);
  }

  countRejection(): Failure {
    this.context.stats.rejected += 1;
    return overShare(
      "sharing",
      `this node is overloaded, and ${this.owner.name} has sent more than its share`,
    );
  }
}

/** A request in a queue. Sharing allocates only this and its permit for a request that is not held. */
export class RequestJob implements Job {
  readonly #share: Share;
  readonly #queue: PacedQueue;
  readonly #request: SharedRequest;
  readonly #bytes: number;
  #permit: Permit | undefined;
  #startMs = 0;

  constructor(share: Share, queue: PacedQueue, request: SharedRequest, bytes: number) {
    this.#share = share;
    this.#queue = queue;
    this.#request = request;
    this.#bytes = bytes;
  }

  size(): number {
    const { work } = this.#request;
    const bodyUnits = Math.floor(this.#bytes / (work === "operations" ? unitBytesOfItems : unitBytes));
    return (work === "range" ? rangeUnits : 1) + bodyUnits;
  }

  start(permit: Permit): void {
    this.#permit = permit;
    this.#startMs = this.#share.context.clock.nowMs();
    this.#queue.begin(permit, this.#startMs);
    this.#share.heldBytes -= this.#bytes;
    this.#request.job = this;
    this.#share.owner.start(this.#request, this.#bytes);
  }

  /** Frees the request's place in the window, because it waits for an unavailable shard (R111). */
  leaveWindow(): void {
    if (this.#permit !== undefined) this.#queue.leave(this.#permit);
  }

  /** @returns the time since its start, in ms */
  finish(nowMs: number): number {
    invariant(this.#permit !== undefined, "a request knows its job only after the start");
    const tookMs = nowMs - this.#startMs;
    this.#queue.finish(this.#permit, tookMs);
    return tookMs;
  }

  reject(): void {
    this.#share.heldBytes -= this.#bytes;
    this.#share.owner.shed(this.#request, this.#share.countRejection());
  }

  waitMsMax(): number {
    return this.#share.countHold(this.#request.patienceMs());
  }
}

/** A real renewal has next to no body. One with a large body gets no preference. */
export function isSmallRenewal({ isRenewal }: SharedRequest, bytes: number): boolean {
  return isRenewal && bytes <= unitBytesOfItems;
}

export interface ChunkSize extends PageSize, Requested {
  /** The chunk has passed the queue of its share, and passes no other in this router. */
  readonly isPaced?: boolean;
  /** How many shards are read at a time. Default: all. */
  readonly shardsAtOnce?: number;
}

/** One read of a scan. One of `read` and `reject` is called, once. */
export interface ScanChunk {
  /** The most that the scan wants. */
  readonly size: PageSize;
  readonly timeoutMs: number;
  /** The scan holds part of a page in memory, so it precedes scans that hold nothing. */
  readonly isUrgent: boolean;
  /** @param done - must be called with the bytes that were read, or with undefined after a failure */
  readonly read: (size: ChunkSize, done: (bytes: number | undefined) => void) => void;
  readonly reject: (failure: Failure) => void;
}

export function overShare(rejectedBy: OverloadMechanism, detail: string): Failure {
  return { kind: "failed", code: "too_busy", rejectedBy, detail, retryAfterMs: 1_000, attempts: 0 };
}
