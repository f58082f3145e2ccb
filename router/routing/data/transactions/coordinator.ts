import { type Backoff, backoffMs } from "#client/shared";
import {
  type Code,
  type Fingerprint,
  isUnlimitedTxn,
  type LockHolder,
  noFingerprint,
  type Provenance,
  systemKeyspace,
  txnReadBytesMax,
  txnShardsMax,
  txnSlotsMax,
} from "#proto";
import { jittered } from "#runtime";
import { advancesPosition } from "../../core/admission/standby-gate.ts";
import { awaitShards } from "../../core/calls/await-shard.ts";
import { type Context, homeWaitMs } from "../../core/calls/call.ts";
import type { Requested } from "../../core/calls/in-flight.ts";
import { lockCause } from "../../core/calls/lock-cause.ts";
import { lastAttemptMs } from "../../core/calls/write-call.ts";
import {
  type Failure,
  failureOf,
  type Served,
  type TxnOutcome,
  unexpectedResponse,
} from "../../core/outcome.ts";
import { type Procedure, wait } from "../../core/procedure.ts";
import type { RouteEntry } from "../../core/routes/route-map.ts";
import { overLimitDetails } from "../../core/txn.ts";
import type { WriteIdentity } from "../../core/write-identity.ts";
import { Completion } from "./completion.ts";
import {
  fingerprintOfRequest,
  homeOf,
  type LocatedClaim,
  type Plan,
  planOf,
  type Resolved,
  type Target,
} from "./plan.ts";
import type { StepResult, StepSender } from "./step-sender.ts";
import { type MayDecide, Try, type TryEnd } from "./try.ts";

/** The pause between two tries. Locks last a few milliseconds. */
const backoff: Backoff = { minMs: 2, maxMs: 64 };
/** Below the ticket of every try, so that a probe aborts none (R47). */
const probeTicket = 1;

/**
 * Limits of independent operations, whose caller can send them shard by shard instead. They keep most of the
 * timeout for the decide, because its timeout leaves the outcome unknown.
 */
export const independentLimits = { tries: 3, prepareMs: 1_000 } as const;
const noLimits = { tries: Number.POSITIVE_INFINITY, prepareMs: Number.POSITIVE_INFINITY };

/** Why a try must be repeated, as the error for a request that has no time for another. */
const setbacks = {
  locked: ["contention", "other transactions held locks on the keys until the timeout"],
  stale_ticket: ["contention", "the transaction waited so long that its locks were released"],
  cross_shard: ["unavailable", "a shard of the transaction is being split or merged"],
} as const;

interface Setback {
  readonly kind: keyof typeof setbacks;
  /** The transaction whose lock has ended the try. */
  readonly holder?: LockHolder | undefined;
}

export interface CoordinatorSpec extends Requested {
  readonly txn: Resolved;
  readonly identity: WriteIdentity | undefined;
  readonly deadlineMs: number;
  readonly omitsResults: boolean | undefined;
  readonly onCommitted?: (() => void) | undefined;
  readonly provenance: Provenance;
  readonly isRebuild?: boolean | undefined;
  readonly mayDecide?: MayDecide | undefined;
  /** Default: `homeOf` the transaction. */
  readonly home?: Target;
  /** What the home compares under the identity. Default: the request's fingerprint. */
  readonly fingerprint?: Fingerprint;
  readonly abortId?: string | undefined;
  readonly claim?: LocatedClaim | undefined;
}

/**
 * Runs a transaction by two-phase commit (ADR 28). It keeps no durable state: if this router dies, the
 * shards' leaders settle the transaction. A new try starts only after the previous one has certainly not
 * committed (R48).
 */
export class Coordinator {
  readonly #context: Context;
  readonly #sender: StepSender;
  readonly #spec: CoordinatorSpec;
  readonly #home: Target;
  readonly #fingerprint: Fingerprint;
  /** Kept over tries, so that the transaction becomes the oldest and wins (wait-die). */
  readonly #priority: number;
  /** No wait before a decide lasts beyond this time. */
  readonly #prepareDeadlineMs: number;
  readonly #triesMax: number;
  /** The highest ticket that the home is known to have aborted (R47). */
  #abortedThrough = 0;
  #pauses = 0;
  #attempts = 0;

  constructor(context: Context, sender: StepSender, spec: CoordinatorSpec) {
    this.#context = context;
    this.#sender = sender;
    this.#spec = spec;
    this.#home = spec.home ?? homeOf(spec.txn);
    this.#fingerprint =
      spec.fingerprint ?? (spec.identity === undefined ? noFingerprint : fingerprintOfRequest(spec.txn));
    this.#priority = context.clock.wallMicros();
    const { tries, prepareMs } = spec.txn.request.mode === "independent" ? independentLimits : noLimits;
    this.#prepareDeadlineMs = Math.min(spec.deadlineMs, context.clock.nowMs() + prepareMs);
    this.#triesMax = tries;
  }

  readonly #leftMs = (): number => this.#spec.deadlineMs - this.#context.clock.nowMs();

  get #prepareMs(): number {
    return this.#prepareDeadlineMs - this.#context.clock.nowMs();
  }

  /** Plans the transaction by the current routes and tries it, until it has an outcome. */
  *run(): Procedure<TxnOutcome> {
    const { cache } = this.#context;
    const { txn } = this.#spec;
    while (!this.#sender.isClosed) {
      const deleted = txn.names.find((name) => cache.keyspace(name) !== txn.routesOf(name));
      if (deleted !== undefined)
        return this.#failed("no_such_keyspace", `keyspace ${deleted} does not exist`);
      const plan = planOf(txn, this.#home, cache, this.#spec.claim);
      const outcome = yield* plan === undefined ? this.#backOff({ kind: "cross_shard" }) : this.#try(plan);
      if (outcome !== undefined) return outcome;
    }
    return this.#sender.shuttingDown();
  }

  #isLeaderUp({ leader, shard }: RouteEntry): boolean {
    const { self, peers, shards, clock } = this.#context;
    if (leader === undefined || shards.isUnavailable(shard.id, clock.nowMs())) return false;
    return leader === self || peers.isKnownUp(leader);
  }

  /**
   * Takes no lock until the home has applied a step, because only the home can release the locks again. The
   * step is a resolve of a transaction that does not exist.
   */
  *#probeHome({ home }: Plan): Procedure<Failure | undefined> {
    const probe = { kind: "resolve", txnId: "probe", ticket: probeTicket } as const;
    const target = { ...this.#home, requester: this.#spec.requester };
    const result = yield* this.#sender.call(target, probe, this.#prepareMs);
    this.#attempts += result.attempts;
    if (result.kind !== "failed") return undefined;
    const detail = `the transaction's home, shard ${home.route.shard.id}: ${result.detail}`;
    return { ...undecided(result), ...this.#served(result), detail };
  }

  /** @returns undefined if the next try may start */
  *#try(plan: Plan): Procedure<TxnOutcome | undefined> {
    const shards = userShardsOf(plan);
    // A standby may have more shards than its source, whose transactions must all fit (R82).
    if (shards > txnShardsMax && !advancesPosition(this.#spec.txn.request)) {
      const detail = `the transaction involves ${shards} shards; the limit of shards per transaction is ${txnShardsMax}`;
      return this.#failed("request_too_large", detail);
    }
    if (plan.others.length > 0 && !this.#isLeaderUp(plan.home.route)) {
      const failure = yield* this.#probeHome(plan);
      if (failure !== undefined) return failure;
    }
    const { txn, identity, provenance, mayDecide, isRebuild, requester } = this.#spec;
    const unavailable = yield* awaitShards(this.#context, plan.others, this.#prepareDeadlineMs, requester);
    if (unavailable !== undefined) return { ...undecided(unavailable), ...this.#served(unavailable) };
    const txnId = this.#context.random.hex(12);
    const ticket = Math.max(plan.home.route.clockMicros, this.#abortedThrough + 1, probeTicket + 1);
    const current = new Try(this.#sender, {
      request: txn.request,
      priority: this.#priority,
      fingerprint: this.#fingerprint,
      txnId,
      ticket,
      plan,
      identity,
      provenance,
      isUnlimited: isUnlimitedTxn(txn.request) || undefined,
      abortId: this.#spec.abortId,
      leftMs: this.#leftMs,
      prepareMs: this.#prepareMs,
      mayDecide,
      isRebuild,
      requester,
    });
    return yield* this.#conclude(current, txnId, yield* current.run());
  }

  *#conclude(ended: Try, txnId: string, end: TryEnd): Procedure<TxnOutcome | undefined> {
    this.#attempts += ended.attempts;
    if (end.kind === "withdrawn") return this.#withdrawn();
    const served = this.#served(end.result);
    if (end.kind === "unclaimed") return { ...end.result, ...served };
    const { kind, result } = end;
    if (kind === "condition_failed") return { ...served, kind: "applied", succeeded: false, results: [] };
    if (result.kind === "failed" && kind !== "decide") return { ...undecided(result), ...served };
    if (result.kind !== "responded") {
      // R48: a decide without a response may still commit, so its parts keep their locks.
      const mayCommit =
        result.kind === "failed" && result.outcome === "unknown" && result.code !== "idempotency_expired";
      if (!mayCommit) ended.abort();
      return { ...result, ...served };
    }
    const { response } = result;
    switch (response.kind) {
      case "decided": {
        if (response.txnId !== txnId || response.parts.length === 0) ended.abort();
        const { txn, identity, omitsResults } = this.#spec;
        const skipsReceipts = identity === undefined || omitsResults === true;
        const decided = { request: txn.request, home: this.#home, decided: response, served, skipsReceipts };
        const decision = { ...this.#spec, ...decided };
        return yield* wait<TxnOutcome>((done) =>
          new Completion(this.#context, this.#sender, decision, done).start(),
        );
      }
      case "stale_ticket":
        this.#abortedThrough = Math.max(this.#abortedThrough, response.abortedThrough);
        return yield* this.#backOff(response, ended);
      case "locked":
      case "cross_shard":
        return yield* this.#backOff(response, ended);
      case "over_limit":
        ended.abort();
        return this.#failed("request_too_large", overLimitDetails[response.limit]);
      case "read_limit":
        ended.abort();
        return this.#failed(
          "request_too_large",
          `the counted ranges exceed the limit of bytes read per transaction, ${txnReadBytesMax}, or of slots searched per shard, ${txnSlotsMax}`,
        );
      default:
        return unexpectedResponse(this.#context.stats, response.kind, served);
    }
  }

  /**
   * Aborts a try and pauses.
   * @returns a failure if no time remains for another try
   */
  *#backOff({ kind, holder }: Setback, ended?: Try): Procedure<Failure | undefined> {
    const { cache, random, stats } = this.#context;
    if (kind === "cross_shard") cache.refresh();
    else stats.txnConflicts++;
    const pauseMs = jittered(backoffMs(backoff, this.#pauses), random);
    this.#pauses += 1;
    if (this.#pauses >= this.#triesMax) {
      ended?.abort();
      return this.#withdrawn();
    }
    if (ended !== undefined)
      yield* wait((done) => {
        ended.abort(done);
        // The aborts may outlast the deadline, so a timer also ends the wait.
        this.#sender.after(Math.max(0, Math.min(backoff.maxMs, this.#leftMs())), done);
      });
    const [code, detail] = setbacks[kind];
    const isStalled = holder?.isStalled === true;
    const outage = isStalled ? yield* this.#awaitHomeOf(holder) : {};
    if (outage.isOverWaitBudget === true || this.#prepareMs < pauseMs + lastAttemptMs)
      return { ...this.#failed(code, isStalled ? lockCause(cache, holder) : detail), ...outage };
    yield* wait((done) => this.#sender.after(pauseMs, done));
    return undefined;
  }

  /** Waits for the home of a stalled transaction, because only that frees its locks (R111). */
  *#awaitHomeOf({ home }: LockHolder): Procedure<Pick<Failure, "unavailableShard" | "isOverWaitBudget">> {
    const target = this.#sender.targetOf(home);
    if (target === undefined || this.#sender.isClosed) return {};
    const timeoutMs = Math.min(homeWaitMs, this.#prepareMs - lastAttemptMs);
    const failure = yield* wait<Failure | undefined>((done) =>
      this.#context.awaitShard(target, timeoutMs, this.#spec.requester, done),
    );
    if (failure?.unavailableShard === undefined) return {};
    const { unavailableShard, isOverWaitBudget } = failure;
    return isOverWaitBudget ? { unavailableShard, isOverWaitBudget } : { unavailableShard };
  }

  #served({ shard, servedBy, replayed = false }: StepResult): Served & { readonly replayed: boolean } {
    return { shard, servedBy, replayed, attempts: this.#attempts };
  }

  /** The caller has withdrawn the try and continues in another way, so no failure is counted. */
  #withdrawn(): Failure {
    const detail = "the transaction was withdrawn before its decision";
    return { kind: "failed", code: "unavailable", detail, outcome: "not_applied", attempts: this.#attempts };
  }

  #failed(code: Code, detail: string): Failure {
    const failure = failureOf(this.#context.stats, code, detail, { attempts: this.#attempts });
    return { ...failure, outcome: "not_applied" };
  }
}

/** Only a decide can commit, so the failure of a prepare is certain, whatever became of the prepare. */
export function undecided(failure: Failure): Failure {
  const known = { ...failure, outcome: "not_applied" } as const;
  return failure.code === "timeout" ? { ...known, code: "unavailable", retryAfterMs: 1_000 } : known;
}

function userShardsOf({ home, others }: Plan): number {
  return [home, ...others].filter((part) => !part.isEmpty && part.keyspace.descriptor.name !== systemKeyspace)
    .length;
}
