import type { Clock } from "#runtime";
import type { Failure } from "../outcome.ts";
import type { PageSize } from "../scan/scan-merge.ts";
import { Activity } from "./activity.ts";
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
/** Work is held for half of its timeout, so that it can still finish, and at most for this long. */
const holdMsMax = 2_000;
/** Bounds the held bodies. The budget for bodies does not, because it forgets those of closed connections. */
const heldBytesMax = 64 * 1024 * 1024;
/** Renewals may exceed the window by this many units, because a delay ends their leases and locks. */
const renewalUnits = 16;
/** The weight of the latest period in the demand. */
const demandWeight = 0.3;

/** One principal's part in the sharing of a process: its lanes, its demand and its latencies. */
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
  readonly #context: ShareContext;
  readonly #requests: Lane;
  /** Scans have their own lane, so that the pauses between their chunks do not stall other requests. */
  readonly #scans: Lane;
  readonly #renewals: Lane;

  constructor(owner: ShareOwner, context: ShareContext) {
    this.owner = owner;
    this.#context = context;
    this.#requests = new Lane(context.clock);
    this.#scans = new Lane(context.clock);
    this.#renewals = new Lane(context.clock);
  }

  /** Has the owner start or shed the request, at once or later. @param bytes - the size of the body */
  submit(request: SharedRequest, bytes: number, nowMs: number): void {
    const { work } = request;
    if (work === "scan") return this.owner.start(request, bytes);
    const lane = isSmallRenewal(request, bytes) ? this.#renewals : this.#requests;
    const job = new RequestJob(this, lane, request, work, bytes);
    this.heldBytes += bytes;
    if (this.isLimited && lane === this.#requests && this.heldBytes > heldBytesMax) return job.reject();
    const bodyUnits = Math.floor(bytes / (work === "operations" ? unitBytesOfItems : unitBytes));
    lane.submit(job, (work === "range" ? rangeUnits : 1) + bodyUnits, nowMs);
  }

  /** @param isServed - false if the time that the request took says nothing about the load */
  finish(request: SharedRequest, isServed: boolean, nowMs?: number): void {
    const { job } = request;
    if (job === undefined) return;
    request.job = undefined;
    const endMs = nowMs ?? this.#context.clock.nowMs();
    job.lane.finish(job, endMs);
    const { work } = job;
    // The duration of a range request depends on its range more than on the load.
    if (work === "range") return;
    this.activity.respond(endMs);
    const { read, write, other } = this.signals;
    if (isServed) (work === "read" ? read : work === "write" ? write : other).add(endMs - job.startMs);
  }

  /** Counts a response, or a chunk of a stream. No period would take the load of an inactive share. */
  sent(bytes: number): void {
    if (bytes >= unitBytes && this.isActive)
      this.#requests.charge(bytes / unitBytes, this.#context.clock.nowMs());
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
        this.activity.respond(nowMs);
        if (bytes !== undefined) this.signals.other.add(nowMs - job.startMs);
      });
    };
    const job: Job = {
      startMs: 0,
      start,
      reject: () => chunk.reject(this.countRejection()),
      holdMsMax: () => this.countHold(chunk.timeoutMs),
    };
    lane.submit(job, rangeUnits, clock.nowMs(), chunk.isUrgent);
  }

  setWindow(window: number, isLimited: boolean, nowMs: number): void {
    this.isLimited = isLimited;
    this.#requests.setWindow(window, nowMs);
    this.#scans.setWindow(window, nowMs);
    this.#renewals.setWindow(window + renewalUnits, nowMs);
  }

  /** Updates the demand. @returns whether the window has delayed or reduced any work in the period */
  endPeriod(nowMs: number, periodMs: number): boolean {
    const lanes = [this.#requests, this.#scans, this.#renewals];
    const loads = lanes.map((lane) => lane.takeLoad(nowMs, periodMs));
    this.demand += (loads.reduce((sum, { units }) => sum + units, 0) - this.demand) * demandWeight;
    this.isProtected ||= this.activity.isSteady(nowMs);
    return loads.some(({ wasLimiting }) => wasLimiting);
  }

  /** A light request that met the reads of all shards together would wait for all of them. */
  #chunkSize(wanted: PageSize): ChunkSize {
    if (!this.isLimited) return { limit: wanted.limit, maxBytes: wanted.maxBytes };
    const window = Math.floor(this.#scans.window);
    const units = Math.max(chunkUnitsMin, window);
    return {
      shardsAtOnce: Math.max(1, Math.floor(window / unitsOfShard)),
      limit: Math.min(wanted.limit, units * chunkOfUnit.limit),
      maxBytes: Math.min(wanted.maxBytes, units * chunkOfUnit.maxBytes),
    };
  }

  /** @returns how long work with this timeout may be held, in ms */
  countHold(timeoutMs: number): number {
    this.#context.stats.held += 1;
    this.owner.usage.held += 1;
    return Math.min(holdMsMax, timeoutMs / 2);
  }

  countRejection(): Failure {
    this.#context.stats.rejected += 1;
    return overShare(`this node is overloaded, and ${this.owner.name} has sent more than its share`);
  }
}

/** A request in a lane. It is all that sharing allocates for a request that is not held. */
export class RequestJob implements Job {
  startMs = 0;
  readonly lane: Lane;
  readonly work: Work;
  readonly #share: Share;
  readonly #request: SharedRequest;
  readonly #bytes: number;

  constructor(share: Share, lane: Lane, request: SharedRequest, work: Work, bytes: number) {
    this.#share = share;
    this.lane = lane;
    this.#request = request;
    this.work = work;
    this.#bytes = bytes;
  }

  start(): void {
    this.#share.heldBytes -= this.#bytes;
    this.#request.job = this;
    this.#share.owner.start(this.#request, this.#bytes);
  }

  reject(): void {
    this.#share.heldBytes -= this.#bytes;
    this.#share.owner.shed(this.#request, this.#share.countRejection());
  }

  holdMsMax(): number {
    return this.#share.countHold(this.#request.patienceMs());
  }
}

/** A real renewal has next to no body. One with a large body gets no preference. */
export function isSmallRenewal({ isRenewal }: SharedRequest, bytes: number): boolean {
  return isRenewal && bytes <= unitBytesOfItems;
}

export interface ChunkSize extends PageSize {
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

export function overShare(detail: string): Failure {
  return { kind: "failed", code: "too_busy", detail, retryAfterMs: 1_000, attempts: 0 };
}
