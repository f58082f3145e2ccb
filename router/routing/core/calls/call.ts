import { type Backoff, backoffMs } from "#client/shared";
import {
  addressOf,
  appendRelayHeader,
  type ByteWriter,
  type GroupId,
  type LeaderTiming,
  type LockHolder,
  type NodeId,
  ProtocolError,
  relayMethod,
  relayStatus,
} from "#proto";
import { type Cancel, type Clock, jittered, type Logger, type Random } from "#runtime";
import { Request, type Rpc, type RpcFailure } from "#transport";
import type { ReadAdmission } from "../admission/read-admission.ts";
import type { Failure, RouterStats, Served } from "../outcome.ts";
import type { RouteCache } from "../routes/route-cache.ts";
import type { KeyspaceRoutes, RouteEntry } from "../routes/route-map.ts";
import type { KeyTraffic } from "../traffic/key-traffic.ts";
import type { InFlight, InFlightPermit, Requester } from "./in-flight.ts";
import type { LateResponses } from "./late-responses.ts";
import type { PeerHints } from "./peers.ts";
import type { RetryBudget } from "./retry-budget.ts";
import { type CallsByShard, ShardCall, type ShardCalls } from "./shard-calls.ts";
import type { TimerWheel } from "./timer-wheel.ts";
import type { CallTiming, EndedCall } from "./timing.ts";

/** How long a call waits for a response before it hedges or probes. Much shorter than a failover (R21). */
const retryTimeoutMinMs = 300;
/** Jitter on that timeout, so that requests sent together are not retried together. */
const retrySpreadMs = 150;
/** Poll interval while no route is known for the key. */
const routeWaitMs = 50;
const backoff: Backoff = { minMs: 10, maxMs: 250 };
/** Attempts per call. With backoff, only the longest deadlines allow this many. */
export const attemptsMax = 200;

/** A call whose lock waits for an unavailable home checks this often whether the lock has gone anyway. */
export const homeWaitMs = 1_000;

/** An encoded key, which locates a shard. */
export interface ShardAddress {
  readonly keyspace: KeyspaceRoutes;
  readonly key: Uint8Array;
}

/** Waits until a shard serves a linearizable read, as a call of `requester` does (R111). */
export type AwaitShard = (
  address: ShardAddress,
  timeoutMs: number,
  requester: Requester | undefined,
  done: (failure: Failure | undefined) => void,
) => Cancel;

/** What a call waits for, other than a response or a backoff (R111). */
type Wait =
  /** The end of its shard's outage. The waiting calls take turns to probe the shard. */
  | { readonly kind: "outage"; readonly calls: ShardCalls }
  /** The outage has ended, and the call's request waits for its place in a queue. */
  | { readonly kind: "queue" }
  /** The home of the transaction that has locked its key. */
  | { readonly kind: "home"; cancel?: Cancel };

/** What a router knows of the clocks of all shards. */
export interface ShardClocks {
  hasReached(micros: number): boolean;
  /** Requests every shard's clock, and then calls `done`. Concurrent callers share the requests. */
  survey(done: () => void): void;
}

/** The dependencies and state that all calls of a router share. */
export interface Context {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** Undefined in a stateless router, which has no heartbeats. */
  readonly lateResponses?: LateResponses | undefined;
  readonly rpc: Pick<Rpc, "call" | "send" | "forget">;
  readonly cache: RouteCache;
  readonly peers: PeerHints;
  readonly wheel: TimerWheel;
  readonly stats: RouterStats;
  readonly traffic: KeyTraffic;
  readonly inFlight: InFlight;
  readonly largeReads: ReadAdmission;
  readonly shards: CallsByShard;
  /** Budget for reads sent to a second replica. */
  readonly hedges: RetryBudget;
  /** Budget for writes resent to a slow leader. */
  readonly resends: RetryBudget;
  readonly ended: EndedCall;
  readonly clocks: ShardClocks;
  readonly awaitShard: AwaitShard;
  /** This process's node; undefined in a stateless router. */
  readonly self: NodeId | undefined;
}

/** One RPC of a call. */
export class Attempt extends Request {
  readonly call: Call;
  /** The node that the RPC is sent to. */
  readonly node: NodeId;
  /** The final recipient. It differs from `node` if `node` is a relay. */
  readonly target: NodeId;
  readonly route: RouteEntry;
  readonly shard: GroupId;
  readonly version: number;
  readonly sentAtMs: number;
  /** The write's deadline on the shard's clock; 0 for reads. */
  readonly deadlineMicros: number;
  /** The previous attempt of the same call that is still in flight. */
  older: Attempt | undefined;
  /** The time spent on the leader, from the response to a slow write. */
  onLeader: LeaderTiming | undefined;

  constructor(
    call: Call,
    node: NodeId,
    route: RouteEntry,
    sentAtMs: number,
    deadlineMicros: number,
    target: NodeId = node,
  ) {
    super();
    this.call = call;
    this.node = node;
    this.target = target;
    this.route = route;
    this.shard = route.shard.id;
    this.version = route.shard.epoch.version;
    this.sentAtMs = sentAtMs;
    this.deadlineMicros = deadlineMicros;
  }

  get isRelayed(): boolean {
    return this.target !== this.node;
  }

  write(body: ByteWriter): void {
    const { call, target: to } = this;
    if (this.isRelayed)
      appendRelayHeader(body, { to, method: call.method, timeoutMs: call.deadlineMs - this.sentAtMs });
    call.append(this, body);
  }

  onResponse(message: Uint8Array, start: number, end: number): void {
    if (!this.isRelayed) this.call.onResponse(this, message, start, end);
    else if (message[start] === relayStatus.answered) this.call.onResponse(this, message, start + 1, end);
    else this.call.onNotRelayed(this, message[start] !== relayStatus.refused);
  }

  onFailure(reason: RpcFailure, sent: boolean): void {
    this.call.onFailure(this, reason, sent);
  }
}

/**
 * Base class of requests to a shard. Tracks the route, the deadline and the attempts in flight. Every event
 * (a response, a timeout, a leader change) ends in `advance`, which derives the next action from the current
 * state. The call is its own timer, which saves an allocation.
 */
export abstract class Call extends ShardCall {
  protected readonly context: Context;
  protected readonly keyspace: KeyspaceRoutes;
  /** Encoded. */
  protected readonly key: Uint8Array;
  readonly deadlineMs: number;
  readonly #timeoutMs: number;
  readonly #permit: InFlightPermit;
  /** The attempts in flight, newest first, linked by `older`. */
  protected latest: Attempt | undefined;
  protected attempts = 0;
  protected finished = false;
  /** Why the call has not succeeded yet. Goes into the error message. */
  protected lastError = "";
  protected shardCalls: ShardCalls | undefined;
  #notBeforeMs = 0;
  #backoffs = 0;
  /** Attempts that were sent and will never get a response. */
  protected lostAttempts = 0;
  /** The attempt whose response is being handled. */
  #responded: Attempt | undefined;
  #wait: Wait | undefined;
  /** What the call's failure reports, if an unavailable shard causes it. */
  #outage: Pick<Failure, "unavailableShard" | "isOverWaitBudget"> | undefined;

  /**
   * @param key - encoded
   * @param permit - the call releases it when it ends
   */
  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    key: Uint8Array,
    timeoutMs: number,
    permit: InFlightPermit,
  ) {
    super();
    this.context = context;
    this.keyspace = keyspace;
    this.key = key;
    this.deadlineMs = context.clock.nowMs() + timeoutMs;
    this.#timeoutMs = timeoutMs;
    this.#permit = permit;
  }

  /** @internal Serializes the request of an attempt. */
  abstract append(attempt: Attempt, to: ByteWriter): void;

  /** Sends the next attempt or sets the timer. Called only before the deadline and outside a backoff. */
  protected abstract decide(route: RouteEntry, nowMs: number): void;
  /**
   * Ends or advances the call. A change of the cached leader wakes the shard's calls at once, so this one may
   * expire, or another may cancel it. After such a change, check `finished` before ending the call (R41).
   * @throws ProtocolError if the response is malformed
   */
  protected abstract handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void;
  protected abstract onMalformed(attempt: Attempt): void;
  protected abstract onNoResponse(attempt: Attempt, reason: RpcFailure, sent: boolean): void;

  /** False while a replica may serve the call without a quorum. */
  protected get needsQuorum(): boolean {
    return true;
  }

  override run(): void {
    this.advance();
  }

  override advance(): void {
    if (this.finished) return;
    const { cache, clock } = this.context;
    const nowMs = clock.nowMs();
    if (nowMs >= this.deadlineMs) {
      for (let open = this.latest; open !== undefined; open = open.older)
        this.context.peers.recordTimeout(open.node, open.sentAtMs);
      this.expire(`no response within ${Math.max(0, Math.round(this.#timeoutMs))} ms`);
      return;
    }
    const route = cache.lookup(this.keyspace, this.key);
    if (route === undefined) {
      this.lastError = "no shard is known for the key";
      cache.refresh();
      this.wakeAt(nowMs + routeWaitMs);
      return;
    }
    if (this.shardCalls?.shard !== route.shard.id) {
      this.shardCalls?.leave(this);
      this.shardCalls = this.context.shards.of(route.shard.id);
      this.shardCalls.enter(this);
    }
    if (!this.#followOutage(this.shardCalls, nowMs)) return;
    if (nowMs < this.#notBeforeMs) this.wakeAt(this.#notBeforeMs);
    else if (this.attempts >= attemptsMax) this.wakeAt(this.deadlineMs);
    else this.decide(route, nowMs);
  }

  /**
   * Begins or ends the call's wait, as its shard's circuit breaker says.
   * @returns false if the call must send nothing now
   */
  #followOutage(calls: ShardCalls, nowMs: number): boolean {
    const outage = this.needsQuorum ? calls.breaker.outage(nowMs) : "none";
    const wait = this.#wait;
    if (wait === undefined) return outage === "none" || this.#beginWait(calls, outage);
    if (wait.kind === "outage" && wait.calls === calls && outage !== "none") return true;
    this.wakeAt(this.deadlineMs);
    if (wait.kind === "outage") this.#endWait(wait.calls);
    return false;
  }

  #beginWait(calls: ShardCalls, outage: "short" | "long"): boolean {
    // Only a waiting call probes the shard, so the first one may exceed the small budget.
    const budget = this.context.inFlight.waitBudget(calls.hasWaiting ? outage : "short");
    this.#wait = { kind: "outage", calls };
    this.#outage = { unavailableShard: calls.shard };
    calls.beginWait(this);
    if (!this.#permit.beginWait(budget)) this.#failOverBudget(calls.shard);
    return !this.finished;
  }

  #endWait(calls: ShardCalls): void {
    calls.endWait(this);
    this.#wait = { kind: "queue" };
    this.#outage = undefined;
    this.#permit.endWait(() => this.#resume());
  }

  #resume(): void {
    this.#wait = undefined;
    this.advance();
  }

  #failOverBudget(shard: GroupId): void {
    this.#outage = { unavailableShard: shard, isOverWaitBudget: true };
    this.expire("too many requests are waiting for unavailable shards");
  }

  /** Whether the call waits for the end of its shard's outage. */
  protected get isWaiting(): boolean {
    return this.#wait?.kind === "outage";
  }

  /** Lets the call wait at its replica without its request's place in any queue, if the budget has room. */
  protected leaveQueues(): void {
    this.#permit.beginWait(this.context.inFlight.waitBudget("short"));
  }

  /** Retries the call once the home of a stalled transaction serves, because only that frees the lock. */
  protected awaitHome({ home }: LockHolder): void {
    const { awaitShard, cache } = this.context;
    const keyspace = cache.keyspaceById(home.keyspace);
    this.backOff();
    if (keyspace === undefined || this.#wait !== undefined) return this.advance();
    const wait: Wait = { kind: "home" };
    this.#wait = wait;
    this.wakeAt(this.deadlineMs);
    wait.cancel = awaitShard({ keyspace, key: home.key }, homeWaitMs, this.#permit, (failure) => {
      const shard = failure?.unavailableShard;
      this.#outage = shard === undefined ? undefined : { unavailableShard: shard };
      if (shard !== undefined && failure?.isOverWaitBudget === true) this.#failOverBudget(shard);
      else this.#resume();
    });
  }

  /** Records that the call has found no leader that serves it. */
  protected recordMiss({ leader }: RouteEntry, nowMs: number): void {
    const calls = this.shardCalls;
    if (calls === undefined) return;
    const before = calls.breaker.outage(nowMs);
    calls.breaker.recordMiss(nowMs);
    if (before === "none" && calls.breaker.outage(nowMs) !== "none") this.#wakeOthers(calls);
    // A suspicion lapses each second, and all waiting writes would then be sent to the failed leader again.
    if (leader !== undefined && calls.breaker.outage(nowMs) === "long")
      this.context.cache.clearLeader(calls.shard, leader);
  }

  /** Records a response that the shard gives only while it has a leader. The waiting calls continue. */
  protected recordAvailable(): void {
    const calls = this.shardCalls;
    if (calls === undefined) return;
    calls.breaker.close();
    this.#outage = undefined;
    if (calls.hasWaiting) this.#wakeOthers(calls);
  }

  /** Advances the shard's other calls at the next tick, so that none runs within this one. */
  #wakeOthers({ calls }: ShardCalls): void {
    const { clock, wheel } = this.context;
    for (const call of calls) if (call !== this) wheel.set(call, clock.nowMs());
  }

  /** Names the unavailable shard in a failure of the call, if one has caused it. */
  protected withOutage(failure: Failure): Failure {
    const outage = this.#outage;
    if (outage === undefined) return failure;
    const detail = `shard ${outage.unavailableShard} is unavailable: ${failure.detail}`;
    return { ...failure, ...outage, detail };
  }

  /** @internal */
  onResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    this.#close(attempt);
    this.#responded = attempt;
    try {
      this.handleResponse(attempt, message, start, end);
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
      const { logger, stats } = this.context;
      stats.malformed++;
      logger.warn({ node: attempt.node, err: error }, "malformed response from a shard");
      this.onMalformed(attempt);
    }
    if (!this.finished) this.#responded = undefined;
  }

  /** @internal */
  onFailure(attempt: Attempt, reason: RpcFailure, sent: boolean): void {
    this.#close(attempt);
    if (reason === "unreachable") this.context.peers.recordUnreachable(attempt.node);
    this.onNoResponse(attempt, reason, sent);
  }

  /** @internal The relay could not reach the target either. */
  onNotRelayed(attempt: Attempt, sent: boolean): void {
    this.#close(attempt);
    this.context.peers.clearRelay(attempt.target);
    this.onNoResponse(attempt, "unreachable", sent);
  }

  protected send(attempt: Attempt, bytes: number): void {
    const { rpc, stats } = this.context;
    attempt.older = this.latest;
    this.latest = attempt;
    this.attempts += 1;
    stats.attempts++;
    if (attempt.node !== this.context.self) this.context.lateResponses?.expect(attempt);
    rpc.send(addressOf(attempt.node), attempt.isRelayed ? relayMethod : this.method, attempt, bytes);
  }

  /** @internal */
  abstract readonly method: number;

  protected wakeAt(atMs: number): void {
    this.context.wheel.set(this, Math.min(atMs, this.deadlineMs));
  }

  /** Pauses the call, with exponential backoff and jitter. */
  protected backOff(): void {
    this.pause(backoffMs(backoff, this.#backoffs));
    this.#backoffs += 1;
  }

  /** Sends nothing for `aboutMs`, ±50 %. */
  protected pause(aboutMs: number): void {
    const { clock, random } = this.context;
    this.#notBeforeMs = clock.nowMs() + jittered(aboutMs, random);
  }

  /** How long to wait for a response before hedging or probing. */
  protected get retryTimeoutMs(): number {
    return retryTimeoutMinMs + ((this.context.stats.attempts * 37) % retrySpreadMs);
  }

  /** The newest attempt in flight to `node`. Ignores attempts for a shard that no longer owns the key. */
  protected latestTo(node: NodeId, { shard }: RouteEntry, target: NodeId = node): Attempt | undefined {
    let attempt = this.latest;
    while (
      attempt !== undefined &&
      (attempt.node !== node || attempt.target !== target || attempt.shard !== shard.id)
    )
      attempt = attempt.older;
    return attempt;
  }

  #close(attempt: Attempt): void {
    if (this.latest === attempt) {
      this.latest = attempt.older;
      return;
    }
    for (let newer = this.latest; newer !== undefined; newer = newer.older) {
      if (newer.older !== attempt) continue;
      newer.older = attempt.older;
      return;
    }
  }

  /** Handles a `not_leader` response. `hint` is the leader that the replica named, if any. */
  protected redirected(attempt: Attempt, hint: NodeId | undefined): void {
    const { cache, peers, self, stats } = this.context;
    stats.redirects++;
    if (hint !== undefined && hint !== attempt.target) {
      if (attempt.node !== self) peers.recordRelay(attempt.node, hint);
      if (peers.nextHop(hint) !== undefined) cache.setLeader(attempt.shard, hint);
    }
    cache.clearLeader(attempt.shard, attempt.target);
  }

  /**
   * Updates the route cache from the descriptors in an `epoch_mismatch` response.
   * @returns true if the key's route changed
   */
  protected repairRoutes(attempt: Attempt, current: Parameters<RouteCache["heal"]>[0]): boolean {
    const { cache, stats } = this.context;
    stats.epochMismatches++;
    cache.heal(current);
    const route = cache.lookup(this.keyspace, this.key);
    if (route === undefined) return false;
    return route.shard.id !== attempt.shard || route.shard.epoch.version !== attempt.version;
  }

  /** Records that the node responded, and the shard clock that the response carried (R23). */
  protected recordResponse({ node, route }: Attempt, clockMicros: number): void {
    this.context.peers.recordResponse(node);
    if (clockMicros > route.clockMicros) route.clockMicros = clockMicros;
  }

  /** @param attempt - the attempt that got the response, if any did */
  protected served(attempt?: Attempt): Served {
    const shard = attempt?.shard ?? this.shardCalls?.shard;
    return {
      attempts: this.attempts,
      ...(shard === undefined ? {} : { shard }),
      ...(attempt === undefined ? {} : { servedBy: attempt.target }),
    };
  }

  /** Where the time went, for a call that has just ended. */
  timing(): CallTiming {
    const { cache, clock } = this.context;
    const nowMs = clock.nowMs();
    const startMs = this.deadlineMs - this.#timeoutMs;
    let oldest = this.latest;
    while (oldest?.older !== undefined) oldest = oldest.older;
    const attempt = this.#responded ?? oldest;
    const route = attempt?.route ?? cache.lookup(this.keyspace, this.key);
    const sentAtMs = attempt?.sentAtMs ?? nowMs;
    return {
      startMs,
      keyspace: this.keyspace.descriptor.name,
      shard: route?.shard.id,
      leader: route?.leader,
      node: attempt?.target,
      attempts: this.attempts,
      retryMs: sentAtMs - startMs,
      retryReason: this.lastError,
      attemptMs: nowMs - sentAtMs,
      onLeader: this.#responded?.onLeader,
    };
  }

  /** Releases the call's timer, RPCs and permit. */
  protected end(): void {
    const { rpc, wheel } = this.context;
    this.finished = true;
    wheel.clear(this);
    this.shardCalls?.leave(this);
    if (this.#wait?.kind === "outage") this.#wait.calls.endWait(this);
    else if (this.#wait?.kind === "home") this.#wait.cancel?.();
    for (let open = this.latest; open !== undefined; open = open.older) rpc.forget(open);
    this.#permit.release();
  }

  /** Passes the outcome of the ended call to its caller, who can read the call's timing meanwhile. */
  protected deliver<Outcome>(done: (outcome: Outcome) => void, outcome: Outcome): void {
    const { ended } = this.context;
    // A callback may end another call.
    const outer = ended.current;
    ended.current = this;
    try {
      done(outcome);
    } finally {
      ended.current = outer;
    }
  }
}
