import {
  type Code,
  type Consistency,
  formatTime,
  type LockHolder,
  type NodeId,
  type OverloadMechanism,
  type ReadRejection,
  type ReadRequest,
} from "#proto";
import type { RpcFailure } from "#transport";
import { beforeWindow } from "../admission/past-window.ts";
import { type Failure, failureOf, snapshotGoneText, tooBusy } from "../outcome.ts";
import type { KeyspaceRoutes, RouteEntry } from "../routes/route-map.ts";
import { cutNameOf } from "../routes/snapshot-id.ts";
import { Attempt, Call, type Context } from "./call.ts";
import { readProbeMs } from "./circuit-breaker.ts";
import type { InFlightPermit, Requested } from "./in-flight.ts";
import { lockCause } from "./lock-cause.ts";
import { chooseReplica, spreadRead } from "./replica-choice.ts";

/** Overload rejections that are retried before the call fails. */
const busyMax = 3;
/** A read waits for a time that is at most this far ahead of the leader's wall clock. */
const aheadMsMax = 2_000;

/** A replica ends a wait for a lock at most this long before the deadline. */
const lockMarginMs = 100;

export interface ReadSpec extends Requested {
  readonly consistency: Consistency;
  readonly maxStalenessMs?: number | undefined;
  readonly minRevision?: number | undefined;
  /** The id of the snapshot to read. The consistency must then be `linearizable`. */
  readonly snapshot?: string | undefined;
  /** The commit time to read at, in µs since 1970 (R76). The consistency must then be `linearizable`. */
  readonly at?: number | undefined;
  /** `at` raises the shard's clock although no clock has reached it. Only for an administrator (R95). */
  readonly isFloor?: boolean | undefined;
}

/**
 * Base class of calls that read from a replica chosen by `chooseReplica`. A follower serves a linearizable
 * read through ReadIndex (R18). If a replica does not respond in time, the read is hedged to another, and the
 * first response wins. Subclasses define what is read.
 */
export abstract class ReplicaReadCall<Outcome> extends Call {
  protected readonly spec: ReadSpec;
  readonly #done: (outcome: Outcome | Failure) => void;
  #consistency: Consistency;
  /** Replicas that rejected the read. Reset when none is left to try. */
  #rejectedBy: readonly NodeId[] = noNodes;
  #busyRejections = 0;
  /** Every replica has failed the read at least once. */
  #hasFailedRound = false;
  /** A replica has reported that the read waits for a lock. */
  protected hasMetLock = false;
  /** What the router knows of the time of a read at one, since a leader has found it in the future. */
  #future: "unknown" | "surveying" | "reached" = "unknown";

  /** @param key - encoded */
  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    key: Uint8Array,
    spec: ReadSpec,
    timeoutMs: number,
    permit: InFlightPermit,
    done: (outcome: Outcome | Failure) => void,
  ) {
    super(context, keyspace, key, timeoutMs, permit);
    this.spec = spec;
    this.#done = done;
    this.#consistency = spec.consistency;
    if (spec.isFloor === true) this.#future = "reached";
  }

  /** Abandons the call. `done` is not called. */
  cancel(): void {
    if (!this.finished) this.end();
  }

  override expire(detail: string): void {
    // The first call of a scan to fail cancels the others.
    if (this.finished) return;
    const message = this.lastError === "" ? detail : `${detail}: ${this.lastError}`;
    const silent = this.latest !== undefined || this.lostAttempts > 0 || this.hasMetLock;
    this.#fail(silent ? "timeout" : "unavailable", message);
  }

  /** Any replica serves a stale read, and a read at a time that it has reached. */
  get #maySkipLeader(): boolean {
    return this.#consistency === "stale" || this.spec.at !== undefined;
  }

  protected override get needsQuorum(): boolean {
    return this.#hasFailedRound || !this.#maySkipLeader;
  }

  /** Ends the call after a response with data. The caller then calls `done`. */
  protected succeed(): void {
    this.context.hedges.recordResponse();
    if (!this.#maySkipLeader) this.recordAvailable();
    this.end();
  }

  /** Passes the outcome to the caller, after the end of the call. */
  protected done(outcome: Outcome | Failure): void {
    this.deliver(this.#done, outcome);
  }

  /** The request fields that all kinds of read share. */
  protected requestOf({ shard, version, node, route: { leader } }: Attempt): ReadRequest {
    // A follower may still reach a leader that this router cannot, and its read is no weaker.
    const bypassesLeader =
      this.#consistency === "leader" &&
      leader !== undefined &&
      node !== leader &&
      this.context.peers.isSuspect(leader);
    const stale = this.#consistency === "stale";
    const { maxStalenessMs, minRevision = 0, snapshot, at } = this.spec;
    return {
      shard,
      version,
      keyspace: this.keyspace.descriptor.id,
      key: this.key,
      consistency: bypassesLeader ? "linearizable" : this.#consistency,
      minRevision: stale ? minRevision : 0,
      timeoutMs: this.deadlineMs - this.context.clock.nowMs(),
      maxStalenessMs: stale ? maxStalenessMs : undefined,
      cut: snapshot === undefined ? undefined : cutNameOf(this.context.cache.clusterId, snapshot),
      past: at === undefined ? undefined : { micros: at, isReached: this.#future === "reached" },
    };
  }

  protected override decide(route: RouteEntry, nowMs: number): void {
    const { hedges, peers, stats } = this.context;
    const { latest } = this;
    if (this.#future === "surveying") return this.wakeAt(this.deadlineMs);
    const retryTimeoutMs = this.retryTimeoutMs;
    if (latest !== undefined) {
      if (nowMs - latest.sentAtMs < retryTimeoutMs) {
        this.wakeAt(latest.sentAtMs + retryTimeoutMs);
        return;
      }
      for (let open: Attempt | undefined = latest; open !== undefined; open = open.older)
        peers.recordTimeout(open.node, open.sentAtMs);
      if (!peers.isSuspect(latest.node) && !hedges.tryAcquire()) {
        this.wakeAt(nowMs + retryTimeoutMs);
        return;
      }
    }
    const isExcluded = (node: NodeId): boolean =>
      this.#rejectedBy.includes(node) || this.latestTo(node, route) !== undefined;
    const node = chooseReplica(this.context, route, this.#consistency, isExcluded);
    const hasLeader = route.leader !== undefined && !peers.isSuspect(route.leader);
    const isNewRound = this.#rejectedBy.length === 0;
    if (this.isWaiting && isNewRound && node !== undefined && !this.shardCalls?.breaker.takeReadProbe(nowMs))
      return this.wakeAt(nowMs + readProbeMs);
    const isRejectedByAll = node === undefined && latest === undefined;
    if (this.attempts > 0 && (isRejectedByAll || !hasLeader)) this.recordMiss(route, nowMs);
    if (node === undefined) {
      this.#hasFailedRound = true;
      this.#rejectedBy = noNodes;
      this.backOff();
      if (latest !== undefined) this.wakeAt(nowMs + retryTimeoutMs);
      else this.advance();
      return;
    }
    if (latest !== undefined) stats.hedges++;
    this.wakeAt(nowMs + retryTimeoutMs);
    const isRemoteLeader = node === route.leader && node !== this.context.self;
    const maySpread = isRemoteLeader && this.attempts === 0 && this.#consistency === "linearizable";
    const to = maySpread ? spreadRead(this.context, route, node, nowMs) : node;
    this.send(new Attempt(this, to, route, nowMs, 0), 0);
  }

  protected override onMalformed(attempt: Attempt): void {
    this.#tryAnother(attempt, "a replica sent a malformed response");
  }

  protected override onNoResponse(attempt: Attempt, reason: RpcFailure, sent: boolean): void {
    if (sent) this.lostAttempts += 1;
    if (reason === "too_busy")
      this.#onTooBusy(attempt, "send_queue", "the send queue to the replica is full");
    else if (reason === "disconnected") this.#tryAnother(attempt, "this node is disconnected from NATS");
    else this.#tryAnother(attempt, "the shard's replicas are not responding");
  }

  protected override recordResponse(attempt: Attempt, clockMicros: number): void {
    super.recordResponse(attempt, clockMicros);
    if (this.#consistency === "stale") this.context.peers.recordRoundTrip(attempt.node, attempt.sentAtMs);
  }

  /** Handles a response that carries no data. */
  protected onRejection(attempt: Attempt, result: ReadRejection): void {
    const { cache, stats } = this.context;
    switch (result.kind) {
      case "too_stale":
        stats.staleFallbacks++;
        this.#consistency = "linearizable";
        this.#rejectedBy = noNodes;
        break;
      case "no_cut":
        this.#fail("snapshot_gone", snapshotGoneText);
        return;
      case "compacted":
        this.end();
        this.done({ ...beforeWindow(this.spec.at ?? 0, result.earliestMicros), ...this.served(attempt) });
        return;
      case "future":
        this.#onFuture(result.aheadMs);
        break;
      case "epoch_mismatch":
        this.lastError = "the shard is being split or merged";
        if (!this.repairRoutes(attempt, result.current)) {
          this.#tryAnother(attempt, this.lastError);
          return;
        }
        break;
      case "not_leader":
        this.redirected(attempt, result.leader);
        // A hedge is redirected to the leader that already has the request.
        if (result.leader !== undefined && this.latestTo(result.leader, attempt.route) !== undefined)
          this.#tryAnother(attempt, "the shard's leader has not responded yet");
        else this.#tryAnother(attempt, "the shard has no known leader");
        return;
      case "no_replica":
        cache.clearLeader(attempt.shard, attempt.node);
        cache.refresh();
        this.#tryAnother(attempt, "the replica has moved");
        return;
      case "too_busy":
        if (!this.#maySkipLeader) this.recordAvailable();
        this.#onTooBusy(attempt, result.rejectedBy ?? "replica", result.detail);
        return;
      default:
        if (result.holder !== undefined) return this.onLocked(result.holder);
        this.lostAttempts += 1;
        this.#tryAnother(attempt, "the shard's leader is not responding");
        return;
    }
    this.advance();
  }

  /** Handles a replica's report of a lock. Any other replica would meet the same one. */
  protected onLocked(holder: LockHolder): void {
    const { cache, clock } = this.context;
    if (!this.#maySkipLeader) this.recordAvailable();
    this.lastError = lockCause(cache, holder);
    if (this.deadlineMs - clock.nowMs() <= lockMarginMs)
      return this.#fail("timeout", this.lastError, { isOutOfTime: true });
    this.hasMetLock = true;
    this.#rejectedBy = noNodes;
    if (holder.isStalled) return this.awaitHome(holder);
    this.leaveQueues();
    this.advance();
  }

  /** A user's time raises a shard's clock only if some clock has really reached it (R25, R76). */
  #onFuture(aheadMs: number): void {
    const { clock, clocks } = this.context;
    const { at = 0 } = this.spec;
    this.#rejectedBy = noNodes;
    if (this.#future === "surveying") return;
    if (clocks.hasReached(at)) this.#future = "reached";
    // A pause lasts from a half to one and a half times its argument.
    else if (aheadMs <= Math.min(aheadMsMax, (this.deadlineMs - clock.nowMs()) / 2)) this.pause(aheadMs + 1);
    else {
      this.#future = "surveying";
      this.lastError = `${formatTime(at)} is ${aheadMs / 1_000} s in the future`;
      clocks.survey(() => {
        if (this.finished) return;
        if (!clocks.hasReached(at)) return this.#fail("bad_parameter", this.lastError);
        this.#future = "reached";
        this.advance();
      });
    }
  }

  #tryAnother(attempt: Attempt, reason: string): void {
    this.lastError = reason;
    this.#rejectedBy = [...this.#rejectedBy, attempt.node];
    this.advance();
  }

  #onTooBusy(attempt: Attempt, rejectedBy: OverloadMechanism, detail: string): void {
    this.#busyRejections += 1;
    if (this.#busyRejections > busyMax) {
      this.end();
      this.done(tooBusy(this.context.stats, rejectedBy, detail, this.served()));
      return;
    }
    this.backOff();
    this.#tryAnother(attempt, detail);
  }

  #fail(code: Code, detail: string, more?: Pick<Failure, "isOutOfTime">): void {
    const failure = this.withOutage(failureOf(this.context.stats, code, detail, this.served()));
    this.end();
    this.done(more === undefined ? failure : { ...failure, ...more });
  }
}

const noNodes: readonly NodeId[] = [];
