import { type Random, seededRandom } from "#runtime";
import { type ClosureRoutes, closureFailure } from "../../core/admission/standby-gate.ts";
import { inFlightFullText } from "../../core/calls/in-flight.ts";
import type { Failure } from "../../core/outcome.ts";
import { Reservoir } from "../../core/traffic/reservoir.ts";
import type { ClockWait } from "./clock-wait.ts";
import type { Limiter } from "./limiter.ts";
import { isSmallRenewal, overShare, type ScanChunk, Share, type SharedRequest } from "./share.ts";
import type { Sharing } from "./sharing.ts";

/** A principal with this many requests in flight cannot use the reserve of a full router (R86). */
const reserveRequestsMax = 256;
const addressSamplesMax = 32;

/** The identity to which requests are attributed in limits, statistics and the audit log. It is no secret. */
export interface Principal {
  /** The token's name, or a description in parentheses, which no name can equal. */
  readonly name: string;
  /** The rates for the whole cluster. Absent: unlimited. */
  readonly requestsPerS?: number;
  readonly bytesPerS?: number;
}

/** A data request of any protocol. Its account calls `start` or `reject`, once, at once or later. */
export interface AccountedRequest extends SharedRequest {
  /** The IP address of the client. */
  readonly address?: string | undefined;
  /** An administrator has marked it as a request of a rebuild (R95). */
  readonly isRebuild?: boolean;
}

/** What a principal has used in this process. The counters never decrease. */
export class Usage {
  /** Requests that were started. */
  requests = 0;
  /** Like `requests`, but a batch, a transaction or a command on several keys counts once per operation. */
  operations = 0;
  /** The bodies of requests, and Redis commands. */
  bytesIn = 0;
  /** The bodies of responses, streams included, and Redis replies. */
  bytesOut = 0;
  /** Requests that were rejected for a rate. */
  throttled = 0;
  /** Requests and chunks of scans that had to wait for the principal's share. */
  held = 0;
  /** Requests that were rejected for the principal's share. */
  shed = 0;
}

/**
 * The requests of one principal in one process. Every data request of every protocol passes `admit`, which
 * counts it and applies the principal's rates and share. docs/internals/overload.md lists the other limits.
 */
export class Account {
  readonly name: string;
  readonly usage: Usage = new Usage();
  /** Requests that were started and are not complete. */
  inFlight = 0;
  /** Present while the principal has a rate. */
  limiter: Limiter | undefined = undefined;
  /** A sample of the addresses of its requests, which the process's monitor restarts. */
  readonly clients: Reservoir<string>;
  readonly #sharing: Sharing | undefined;
  readonly #share: Share | undefined;
  readonly #routes: ClosureRoutes | undefined;
  readonly #clockWait: ClockWait | undefined;

  /**
   * @param sharing - without it, no request is held for the sake of another principal
   * @param routes - without them, the cluster counts as open
   */
  constructor(
    name: string,
    sharing?: Sharing,
    random: Random = seededRandom(name),
    routes?: ClosureRoutes,
    clockWait?: ClockWait,
  ) {
    this.#clockWait = clockWait;
    this.#routes = routes;
    this.clients = new Reservoir(addressSamplesMax, random);
    this.name = name;
    this.#sharing = sharing;
    const owner = { name, usage: this.usage, start: this.#start.bind(this), shed: this.#shed.bind(this) };
    this.#share = sharing && new Share(owner, sharing);
  }

  /**
   * Starts or rejects a request that is authenticated and has arrived, but is not parsed yet.
   * @param bytes - the size of its body
   * @param nowMs - the monotonic clock, which the caller has just read
   */
  admit(request: AccountedRequest, bytes: number, nowMs: number): void {
    if (this.#clockWait?.isHolding === true) return this.#holdForClock(this.#clockWait, request, bytes);
    if (request.address !== undefined && this.clients.wants()) this.clients.keep(request.address);
    const closure = this.#routes && closureFailure(this.#routes, request.isRebuild === true);
    if (closure !== undefined) return request.reject(closure);
    const failure = this.limiter?.admit(request.isRenewal, bytes, nowMs);
    if (failure !== undefined) {
      this.usage.throttled += 1;
      return request.reject(failure);
    }
    const share = this.#share;
    const sharing = this.#sharing;
    if (share === undefined || sharing === undefined) return this.#start(request, bytes);
    // Opening a stream gives no latency that could be protected.
    if (request.work !== "range") share.activity.arrive(nowMs);
    if (!sharing.notice(share, nowMs)) this.#start(request, bytes);
    else if (sharing.isFull(bytes) && !this.#mayUseReserve(share, request, bytes)) {
      const detail = `${inFlightFullText}, and ${this.name} has its share of them`;
      this.#shed(request, overShare("router_in_flight", detail));
    } else if (sharing.isEnabled) share.submit(request, bytes);
    else this.#start(request, bytes);
  }

  /** A separate method, so that `admit` allocates no closure. */
  #holdForClock(wait: ClockWait, request: AccountedRequest, bytes: number): void {
    wait.hold(request, bytes, (nowMs) => this.admit(request, bytes, nowMs));
  }

  #mayUseReserve({ isLimited }: Share, request: SharedRequest, bytes: number): boolean {
    return isLimited ? isSmallRenewal(request, bytes) : this.inFlight < reserveRequestsMax;
  }

  #shed(request: SharedRequest, failure: Failure): void {
    this.usage.shed += 1;
    request.reject(failure);
  }

  /** Reads one chunk of a scan: at once and whole, unless the principal is limited to its share. */
  scanChunk(chunk: ScanChunk): void {
    const share = this.#share;
    const sharing = this.#sharing;
    if (share !== undefined && sharing !== undefined) {
      const nowMs = sharing.clock.nowMs();
      share.activity.arrive(nowMs);
      if (sharing.notice(share, nowMs) && sharing.isEnabled) return share.scanChunk(chunk);
    }
    chunk.read(chunk.size, () => {});
  }

  #start(request: SharedRequest, bytes: number): void {
    const { usage } = this;
    usage.requests += 1;
    usage.operations += 1;
    usage.bytesIn += bytes;
    this.inFlight += 1;
    request.start();
  }

  /** Counts the operations of a started request beyond its first, after it has been parsed. */
  addOperations(count: number): void {
    this.usage.operations += count;
    this.limiter?.charge(count, 0);
  }

  /**
   * Called once for each started request: when its response or stream begins, when it starts to block on
   * purpose, or when its client has gone.
   * @param isServed - its response is no failure from overload or an outage
   * @param nowMs - saves a reading of the clock, if the caller has one
   */
  complete(request: AccountedRequest, isServed = false, nowMs?: number): void {
    this.inFlight -= 1;
    this.#share?.finish(request, isServed, nowMs);
  }

  /** Counts a response before `complete`, or a chunk of a stream after it. */
  sent(bytes: number, nowMs?: number): void {
    this.usage.bytesOut += bytes;
    this.limiter?.charge(0, bytes, nowMs);
    if (this.#sharing?.isContended === true) this.#share?.sent(bytes);
  }

  /** The most that a page or a write to a stream should have, so that a byte rate causes no long silence. */
  get sliceBytes(): number {
    return this.limiter?.sliceBytes ?? Number.POSITIVE_INFINITY;
  }

  /** Calls `resume`, at once or later, when a stream may produce its next chunk. */
  pace(resume: () => void): void {
    if (this.limiter?.isOverByteRate === true) this.limiter.pause(() => this.#resume(resume));
    else this.#resume(resume);
  }

  #resume(resume: () => void): void {
    if (this.#share === undefined) resume();
    else this.#share.pace(resume);
  }
}
