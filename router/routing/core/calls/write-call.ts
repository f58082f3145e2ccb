import {
  appendWriteRequest,
  type ByteWriter,
  type Code,
  type CommitResponse,
  decodeCommitResponse,
  isVacancy,
  type KvOperation,
  kvMethods,
  type LockHolder,
  type NodeId,
  type Outcome,
  type OverloadMechanism,
  ProtocolError,
  readWriteResponse,
  standbyText,
  type TxnResult,
  type WriteResponse,
  type WriteResult,
} from "#proto";
import type { RpcFailure } from "#transport";
import { failureOf, type Served, type TxnOutcome } from "../outcome.ts";
import type { KeyspaceRoutes, RouteEntry } from "../routes/route-map.ts";
import { idRejections } from "../txn.ts";
import { isReplayOfOther } from "../write-identity.ts";
import { Attempt, Call, type Context } from "./call.ts";
import type { InFlightPermit } from "./in-flight.ts";
import { lockCause } from "./lock-cause.ts";
import type { RouterSession } from "./router-session.ts";

/** Time without a response after which the command is resent to the presumed leader. Doubles each time. */
const resendMs = 1_000;
/** Approximate pause after the leader reports overload. */
const busyPauseMs = 250;
/** At a full send queue, a call pauses for this share of its remaining time, so urgent ones go first. */
const fullPauseShare = 1 / 40;
const fullPauseMsMin = 5;
/** No retry starts with less time left: if it timed out, a certain `not_applied` would become `unknown`. */
export const lastAttemptMs = 50;
/** Shards keep the record of an unacknowledged write for at least this long past its deadline (R23). */
const recordRetentionMicros = 600_000_000;

const storageFullText =
  "the disks of the shard are nearly full; add space, or delete keys. Key history and open snapshots keep " +
  "deleted values, so use kvorum del --prefix PREFIX --purge, shorten the history with kvorum keyspaces set " +
  "NAME --history DURATION, or close snapshots with kvorum snapshots rm ID";

/** The results that do not show that the shard has a leader that serves the key. */
const leaderlessKinds: ReadonlySet<WriteResult["kind"]> = new Set([
  "not_leader",
  "no_replica",
  "epoch_mismatch",
  "dropped",
  "unknown",
]);

/** A shard's response that is not the outcome of a transaction. Only a commit step is told of `locked`. */
export interface Responded extends Served {
  readonly kind: "responded";
  readonly response:
    | Exclude<CommitResponse, TxnResult | { readonly kind: "id_rejected" }>
    | { readonly kind: "locked"; readonly holder?: LockHolder | undefined };
  /** A reading of the shard's clock, from no earlier than the command's apply. */
  readonly clockMicros: number;
}

/**
 * One write. All attempts carry the same router session and sequence number, so the write is applied at most
 * once (R23). The session is that of the shard to which the write was first sent. If any attempt may have
 * been applied, a failure's outcome is `unknown` (R24).
 *
 * All attempts that can still be applied carry the same deadline. The deadline is renewed only after a shard
 * has rejected it: that shard's clock has passed it, so the older attempts are rejected permanently. With two
 * live deadlines, the shard could drop the record of the earlier one while an attempt with the later one is
 * still in transit.
 */
export class WriteCall extends Call {
  /** Whether the write belongs to a rebuild (R95). The creator sets it before the first `advance`. */
  isRebuild = false;
  /** The transaction in its log encoding. */
  readonly #operation: KvOperation;
  readonly #done: (outcome: TxnOutcome) => void;
  readonly #onResponded: ((responded: Responded) => void) | undefined;
  /** The session that numbers the write; undefined until the first attempt is sent. */
  #session: RouterSession | undefined;
  #sequence = 0;
  #deadlineMicros = 0;
  #lastCode: Code = "unavailable";
  /** The mechanism of the last `too_busy`. */
  #rejectedBy: OverloadMechanism = "replica";

  /**
   * @param key - encoded
   * @param onResponded - called instead of `done`. A compact put or delete needs none.
   */
  constructor(
    context: Context,
    keyspace: KeyspaceRoutes,
    key: Uint8Array,
    operation: KvOperation,
    timeoutMs: number,
    permit: InFlightPermit,
    done: (outcome: TxnOutcome) => void,
    onResponded?: (responded: Responded) => void,
  ) {
    super(context, keyspace, key, timeoutMs, permit);
    this.#onResponded = onResponded;
    this.#operation = operation;
    this.#done = done;
  }

  override get method(): number {
    return this.isRebuild ? kvMethods.rebuildWrite : kvMethods.write;
  }

  override expire(detail: string): void {
    if (this.finished) return;
    const message = this.lastError === "" ? detail : `${detail}: ${this.lastError}`;
    if (this.#outcome === "unknown") this.#fail("timeout", message);
    else this.#fail(this.#lastCode, message);
  }

  override append(attempt: Attempt, to: ByteWriter): void {
    const session = this.#session;
    if (session === undefined) return;
    appendWriteRequest(to, attempt.shard, {
      attempt: {
        session: session.id,
        sequence: this.#sequence,
        lowestUnanswered: session.lowestUnanswered,
        deadlineMicros: attempt.deadlineMicros,
      },
      version: attempt.version,
      keyspace: this.keyspace.descriptor.id,
      key: this.key,
      operation: this.#operation,
    });
  }

  protected override decide(route: RouteEntry, nowMs: number): void {
    const { peers, resends } = this.context;
    const { leader } = route;
    if (this.attempts > 0 && this.deadlineMs - nowMs < lastAttemptMs && this.#outcome === "not_applied") {
      this.wakeAt(this.deadlineMs);
      return;
    }
    const hop = leader === undefined ? undefined : peers.nextHop(leader);
    if (leader === undefined || hop === undefined) {
      this.#probe(route, nowMs);
      return;
    }
    const latest = this.latestTo(hop, route, leader);
    const retryTimeoutMs = this.retryTimeoutMs;
    if (latest === undefined) {
      this.wakeAt(nowMs + retryTimeoutMs);
      this.#send(route, hop, nowMs, leader);
      return;
    }
    const ageMs = nowMs - latest.sentAtMs;
    if (ageMs < retryTimeoutMs) {
      this.wakeAt(latest.sentAtMs + retryTimeoutMs);
      return;
    }
    peers.recordTimeout(hop, latest.sentAtMs);
    // The request or its response may have been lost.
    if (ageMs >= resendMs * 2 ** (this.#inFlightTo(hop) - 1) && resends.tryAcquire())
      this.#send(route, hop, nowMs, leader);
    // A leader that still sends packets is slow, not down. A probe would cost a write and only confirm the
    // leader (R42).
    if (peers.isSuspect(hop)) this.#probe(route, nowMs);
    else this.wakeAt(nowMs + retryTimeoutMs);
  }

  #inFlightTo(node: NodeId): number {
    let count = 0;
    for (let open = this.latest; open !== undefined; open = open.older) if (open.node === node) count += 1;
    return count;
  }

  /**
   * Probes for the leader by sending the write to a replica that may lead by now. The calls to a shard share
   * one probe at a time, with exponential backoff. When the leader is found, all of them wake up.
   */
  #probe(route: RouteEntry, nowMs: number): void {
    const calls = this.shardCalls;
    if (calls === undefined) return;
    this.recordMiss(route, nowMs);
    this.lastError ||= "the shard's leader is unknown or not responding";
    const node = nowMs >= calls.nextProbeMs ? this.#probeTarget(route, calls.rotation, nowMs) : undefined;
    if (node !== undefined) calls.recordProbe(nowMs, this.#learnsOfSuccessor(route));
    this.wakeAt(Math.max(calls.nextProbeMs, nowMs + 10));
    if (node === undefined) return;
    this.context.stats.scouts++;
    this.#send(route, node, nowMs);
  }

  /**
   * Whether the leader's node is suspect and a local replica will report its successor. Frequent probes for
   * hundreds of shards would then only delay their elections.
   */
  #learnsOfSuccessor({ leader, shard }: RouteEntry): boolean {
    const { peers, self } = this.context;
    return (
      leader !== undefined && peers.isSuspect(leader) && shard.replicas.some(({ nodeId }) => nodeId === self)
    );
  }

  #probeTarget(route: RouteEntry, rotation: number, nowMs: number): NodeId | undefined {
    const { peers, self } = this.context;
    const voters = route.shard.replicas
      .filter((r) => r.role !== "learner" && !isVacancy(r.nodeId))
      .map((r) => r.nodeId);
    const free = voters.filter((node) => {
      const latest = this.latestTo(node, route);
      return latest === undefined || nowMs - latest.sentAtMs >= resendMs;
    });
    const live = free.filter((node) => !peers.isSuspect(node));
    // The local replica is the first to learn of a new leader.
    if (self !== undefined && rotation % voters.length === 0 && live.includes(self)) return self;
    const among = live.length > 0 ? live : free;
    return among[rotation % Math.max(1, among.length)];
  }

  #send(route: RouteEntry, node: NodeId, nowMs: number, target: NodeId = node): void {
    if (this.#session === undefined && this.shardCalls !== undefined) {
      this.#session = this.shardCalls.session;
      this.#sequence = this.#session.open();
      this.#renewDeadline(route.clockMicros, this.deadlineMs - nowMs);
    }
    this.send(
      new Attempt(this, node, route, nowMs, this.#deadlineMicros, target),
      payloadBytes(this.#operation),
    );
  }

  #renewDeadline(shardMicros: number, leftMs: number): void {
    const nowMicros = Math.max(shardMicros, this.context.clock.wallMicros());
    this.#deadlineMicros = nowMicros + Math.floor(leftMs * 1000);
  }

  protected override onMalformed(attempt: Attempt): void {
    this.#recordLost(attempt);
    this.#retryAfterBackoff("a replica sent a malformed response");
  }

  protected override onNoResponse(attempt: Attempt, reason: RpcFailure, sent: boolean): void {
    if (sent) this.#recordLost(attempt);
    switch (reason) {
      case "too_large":
        this.#fail("value_too_large", "the command exceeds the maximum message size between nodes");
        return;
      case "too_busy":
        if (sent) this.#onTooBusy("send_queue", "the shard's leader is overloaded");
        else this.#onSendQueueFull();
        return;
      case "disconnected":
        this.lastError = "this node is disconnected from NATS";
        this.backOff();
        break;
      default:
        this.lastError = "the shard's leader is not responding";
    }
    this.advance();
  }

  protected override handleResponse(attempt: Attempt, message: Uint8Array, start: number, end: number): void {
    const response = readWriteResponse(message, start, end);
    this.recordResponse(attempt, response.clockMicros);
    attempt.onLeader = response.timing;
    this.#handleResult(attempt, response);
  }

  #handleResult(attempt: Attempt, { clockMicros, result }: WriteResponse): void {
    this.#lastCode = "unavailable";
    const { cache, clock } = this.context;
    if (!leaderlessKinds.has(result.kind)) this.recordAvailable();
    switch (result.kind) {
      case "put":
      case "deleted":
      case "rejected":
        // The shard records the result under the sequence number, so every other attempt gets it too.
        this.#applied(attempt, { kind: "applied", succeeded: true, results: [result] }, false);
        if (result.kind !== "rejected") this.#succeeded(attempt);
        return;
      case "evaluated":
        if (result.replayed && isReplayOfOther(this.#operation, result.response))
          this.#applied(attempt, { kind: "id_rejected", reason: "conflict" }, false);
        else this.#applied(attempt, decodeCommitResponse(result.response), result.replayed, clockMicros);
        this.#succeeded(attempt);
        return;
      case "locked":
        this.#onLocked(attempt, result.holder);
        return;
      case "storage_full":
        this.#fail("storage_full", storageFullText, attempt);
        return;
      case "standby":
        cache.refresh();
        this.#fail("standby", standbyText, attempt);
        return;
      case "bad_command":
        this.#fail("bad_request", result.detail, attempt);
        return;
      case "too_busy":
        this.#onTooBusy(result.rejectedBy ?? "replica", result.detail);
        return;
      case "unknown":
        this.#recordLost(attempt);
        cache.clearLeader(attempt.shard, attempt.target);
        this.#retryAfterBackoff("the shard's leader lost its leadership");
        return;
      case "deadline":
        this.#onDeadline(attempt, clockMicros);
        return;
      case "epoch_mismatch":
        this.lastError = "the shard is being split or merged";
        if (this.repairRoutes(attempt, result.current)) break;
        // A frozen shard stays so while the other shard of its merge is unavailable.
        this.recordMiss(attempt.route, clock.nowMs());
        this.backOff();
        break;
      case "not_leader":
        this.lastError = "the shard has no known leader";
        this.redirected(attempt, result.leader);
        if (this.attempts > 3) this.backOff();
        break;
      case "no_replica":
        this.lastError = "the replica has moved";
        cache.clearLeader(attempt.shard, attempt.target);
        cache.refresh();
        this.backOff();
        break;
      case "not_now":
        this.lastError = result.detail;
        cache.clearLeader(attempt.shard, attempt.target);
        this.backOff();
        break;
      default:
        this.lastError = "the shard's leader changed";
        cache.clearLeader(attempt.shard, attempt.target);
        this.backOff();
    }
    this.advance();
  }

  /** Finishes with the result that the shard computed when it applied the command. */
  #applied(
    { shard, target: servedBy }: Attempt,
    response: CommitResponse | Responded["response"],
    replayed: boolean,
    clockMicros = 0,
  ): void {
    const { attempts } = this;
    if (response.kind === "applied") {
      const { kind, succeeded, results } = response;
      this.#finish({ kind, succeeded, results, replayed, shard, servedBy, attempts });
    } else if (response.kind === "aborted") {
      this.#finish({ ...response, replayed, shard, servedBy, attempts });
    } else if (response.kind === "id_rejected") {
      const { stats } = this.context;
      const { code, detail, outcome } = idRejections[response.reason];
      if (outcome === "unknown") stats.unknownOutcomes++;
      this.#finish({ ...failureOf(stats, code, detail, { shard, servedBy, attempts, replayed }), outcome });
    } else if (response.kind === "decided" && this.#onResponded === undefined) {
      // The first request with this idempotency key had a claim, so a decide has recorded its result.
      const results =
        response.failure === undefined ? response.receipt.results : [response.failure.rejection];
      this.#finish({ kind: "applied", succeeded: true, results, replayed, shard, servedBy, attempts });
    } else {
      if (this.#onResponded === undefined) throw new ProtocolError(`a plain write got ${response.kind}`);
      this.#release();
      const kind = "responded";
      this.deliver(this.#onResponded, { kind, response, clockMicros, replayed, shard, servedBy, attempts });
    }
  }

  /**
   * Handles a lock that outlasted the leader's wait. No attempt with this sequence number was or will be
   * applied, so the write starts again under a new one (R51). A commit step must not: its coordinator gives
   * the try up (R49).
   */
  #onLocked(attempt: Attempt, holder: LockHolder | undefined): void {
    if (this.#operation.kind === "step") {
      this.#applied(attempt, { kind: "locked", holder }, false);
      return;
    }
    for (let open = this.latest; open !== undefined; open = open.older) this.context.rpc.forget(open);
    this.latest = undefined;
    this.lostAttempts = 0;
    this.#session?.close(this.#sequence);
    this.#session = undefined;
    this.#lastCode = "contention";
    this.lastError = lockCause(this.context.cache, holder);
    if (holder?.isStalled === true) this.awaitHome(holder);
    else this.#retryAfterBackoff(this.lastError);
  }

  #succeeded({ route, shard, target: node }: Attempt): void {
    this.context.resends.recordResponse();
    if (route.leader !== node) this.context.cache.setLeader(shard, node);
  }

  /**
   * Handles a `deadline` rejection: the shard's clock is further ahead than the router assumed (R23).
   *
   * The shard checks for a duplicate before it checks the deadline (R22), so no attempt with this deadline
   * was applied. The clock only increases, so none ever will be. This is the only way in which a lost attempt
   * becomes `not_applied` (R24).
   *
   * The exception is an expired record, after a clock jump or a merge into a shard whose clock is far ahead.
   * A lost attempt may then have been applied, and a retry would apply the write twice.
   */
  #onDeadline(attempt: Attempt, clockMicros: number): void {
    const { clock, stats } = this.context;
    const pastMicros = clockMicros - this.#deadlineMicros;
    // A late rejection of an earlier deadline says nothing about the current one.
    if (attempt.deadlineMicros === this.#deadlineMicros && pastMicros > 0) {
      if (pastMicros >= recordRetentionMicros && this.#outcome === "unknown") {
        this.#fail(
          "timeout",
          "the shard's clock jumped forward, so the record of an earlier attempt may have expired",
          attempt,
        );
        return;
      }
      stats.deadlinesRenewed++;
      this.lostAttempts = 0;
      this.#renewDeadline(clockMicros, this.deadlineMs - clock.nowMs());
      if (this.attempts > 2) this.backOff();
    } else this.backOff();
    this.advance();
  }

  /** Counts an attempt that will never get a response, unless a shard has since rejected its deadline. */
  #recordLost(attempt: Attempt): void {
    if (attempt.deadlineMicros === this.#deadlineMicros) this.lostAttempts += 1;
  }

  /** Retries until the deadline: the caller decides how long to wait out an overload. */
  #onTooBusy(rejectedBy: OverloadMechanism, detail: string): void {
    this.#rejectedBy = rejectedBy;
    this.lastError = detail;
    this.#lastCode = "too_busy";
    this.pause(busyPauseMs);
    this.advance();
  }

  /** Nothing was sent, so the attempt does not count, and retrying puts no load on other nodes. */
  #onSendQueueFull(): void {
    this.#rejectedBy = "send_queue";
    this.lastError = "the send queue to the shard's leader is full";
    this.#lastCode = "too_busy";
    this.attempts -= 1;
    const leftMs = this.deadlineMs - this.context.clock.nowMs();
    this.pause(Math.max(fullPauseMsMin, leftMs * fullPauseShare));
    this.advance();
  }

  #retryAfterBackoff(reason: string): void {
    this.lastError = reason;
    this.backOff();
    this.advance();
  }

  /** `not_applied` if every attempt was rejected or unsent; `unknown` if any is lost or in flight (R24). */
  get #outcome(): Outcome {
    if (this.lostAttempts > 0) return "unknown";
    for (let open = this.latest; open !== undefined; open = open.older)
      if (open.deadlineMicros === this.#deadlineMicros) return "unknown";
    return "not_applied";
  }

  #fail(code: Code, detail: string, attempt?: Attempt): void {
    const { stats } = this.context;
    const outcome = this.#outcome;
    if (outcome === "unknown") stats.unknownOutcomes++;
    const failure = { ...this.withOutage(failureOf(stats, code, detail, this.served(attempt))), outcome };
    this.#finish(code === "too_busy" ? { ...failure, rejectedBy: this.#rejectedBy } : failure);
  }

  #finish(outcome: TxnOutcome): void {
    this.#release();
    this.deliver(this.#done, outcome);
  }

  #release(): void {
    this.end();
    this.#session?.close(this.#sequence);
    this.#session = undefined;
  }
}

/** The size of a command's value or encoded transaction. */
export function payloadBytes(operation: KvOperation): number {
  if (operation.kind === "put") return operation.value.length;
  return operation.kind === "delete" ? 0 : operation.body.length;
}
