import {
  type Code,
  type Fingerprint,
  type LockHolder,
  systemKeyspace,
  txnReadBytesMax,
  txnShardsMax,
  txnSlotsMax,
} from "#proto";
import type { Context } from "../calls/call.ts";
import { lockCause } from "../calls/lock-cause.ts";
import { lastAttemptMs } from "../calls/write-call.ts";
import { type Failure, failureOf, type Served, type TxnOutcome, unexpectedResponse } from "../outcome.ts";
import type { RouteEntry } from "../routes/route-map.ts";
import type { WriteIdentity } from "../write-identity.ts";
import { Completion } from "./completion.ts";
import { fingerprintOfRequest, homeOf, type Plan, planOf, type Resolved, type Target } from "./plan.ts";
import type { StepResult, StepSender } from "./step-sender.ts";
import { Try, type TryEnd } from "./try.ts";

/** The pause between two tries doubles within these bounds. Locks last a few milliseconds. */
const pauseMsMin = 2;
const pauseMsMax = 64;
/** Below the ticket of every try, so that a probe fences none (R47). */
const probeTicket = 1;
const noFingerprint: Fingerprint = { length: 0, checksum: 0 };

/** Why a try must be repeated, as the error for a request that has no time for another. */
const setbacks = {
  locked: ["contention", "other transactions held locks on the keys until the timeout"],
  fenced: ["contention", "the transaction waited so long that its locks were released"],
  cross_shard: ["unavailable", "a shard of the transaction is being split or merged"],
} as const;

export interface CoordinatorSpec {
  readonly txn: Resolved;
  readonly identity: WriteIdentity | undefined;
  readonly deadlineMs: number;
  /** The cluster version allows the steps' options. */
  readonly hasOptions: boolean;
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
  readonly #done: (outcome: TxnOutcome) => void;
  readonly #home: Target;
  readonly #fingerprint: Fingerprint;
  /** Kept over tries, so that the transaction becomes the oldest and wins (wait-die). */
  readonly #priority: number;
  /** The transaction whose lock has ended the latest try. */
  #holder: LockHolder | undefined;
  #fence = 0;
  #pauseMs = pauseMsMin;
  #attempts = 0;

  constructor(
    context: Context,
    sender: StepSender,
    spec: CoordinatorSpec,
    done: (outcome: TxnOutcome) => void,
  ) {
    this.#context = context;
    this.#sender = sender;
    this.#spec = spec;
    this.#done = done;
    this.#home = homeOf(spec.txn);
    this.#fingerprint = spec.identity === undefined ? noFingerprint : fingerprintOfRequest(spec.txn);
    this.#priority = context.clock.wallMicros();
  }

  readonly #leftMs = (): number => this.#spec.deadlineMs - this.#context.clock.nowMs();

  /** Plans the transaction by the current routes, and starts a try. */
  start(): void {
    const { cache } = this.#context;
    const { txn } = this.#spec;
    if (this.#sender.isClosed) return this.#done(this.#sender.shuttingDown());
    const deleted = txn.names.find((name) => cache.keyspace(name) !== txn.routesOf(name));
    if (deleted !== undefined) return this.#fail("no_such_keyspace", `keyspace ${deleted} does not exist`);
    const plan = planOf(txn, this.#home, cache);
    if (plan === undefined) return this.#retry("cross_shard");
    const shards = userShardsOf(plan);
    if (shards > txnShardsMax) {
      const detail = `the transaction involves ${shards} shards; the limit of shards per transaction is ${txnShardsMax}`;
      return this.#fail("request_too_large", detail);
    }
    if (plan.others.length === 0 || this.#isLeaderUp(plan.home.route)) this.#try(plan);
    else this.#probeHome(plan);
  }

  #isLeaderUp({ leader }: RouteEntry): boolean {
    const { self, peers } = this.#context;
    return leader !== undefined && (leader === self || peers.isKnownUp(leader));
  }

  /**
   * Takes no lock until the home has applied a step, because only the home can release the locks again. The
   * step is a resolve of a transaction that does not exist.
   */
  #probeHome(plan: Plan): void {
    const probe = { kind: "resolve", txnId: "probe", ticket: probeTicket } as const;
    this.#sender.send(this.#home, probe, this.#leftMs(), (result) => {
      this.#attempts += result.attempts;
      if (result.kind !== "failed") return this.#try(plan);
      const detail = `the transaction's home, shard ${plan.home.route.shard.id}: ${result.detail}`;
      this.#done({ ...undecided(result), ...this.#served(result), detail });
    });
  }

  #try(plan: Plan): void {
    const { txn, identity, hasOptions } = this.#spec;
    const txnId = this.#context.random.hex(12);
    const ticket = Math.max(plan.home.route.clockMicros, this.#fence + 1, probeTicket + 1);
    const common = { request: txn.request, priority: this.#priority, fingerprint: this.#fingerprint };
    const spec = { ...common, txnId, ticket, plan, identity, hasOptions, leftMs: this.#leftMs };
    const current: Try = new Try(this.#sender, spec, (end) => this.#onEnd(current, txnId, end));
    current.start();
  }

  #onEnd(ended: Try, txnId: string, { kind, result }: TryEnd): void {
    this.#attempts += ended.attempts;
    const served = this.#served(result);
    if (kind === "condition_failed")
      return this.#done({ ...served, kind: "applied", succeeded: false, results: [] });
    if (result.kind === "failed") {
      // R48: a decide without a response may still commit, so its parts keep their locks.
      if (kind === "decide" && result.outcome === "unknown" && result.code !== "idempotency_expired")
        return this.#done({ ...result, ...served });
      ended.abort();
      return this.#done({ ...(kind === "decide" ? result : undecided(result)), ...served });
    }
    if (result.kind !== "responded") {
      ended.abort();
      return this.#done({ ...result, ...served });
    }
    const { response } = result;
    switch (response.kind) {
      case "decided": {
        if (response.txnId !== txnId || response.parts.length === 0) ended.abort();
        const { txn, deadlineMs, identity, hasOptions } = this.#spec;
        const skipsReceipts = hasOptions && identity === undefined;
        const [request, home] = [txn.request, this.#home];
        const decision = { request, home, decided: response, served, deadlineMs, skipsReceipts };
        return new Completion(this.#context, this.#sender, decision, this.#done).start();
      }
      case "fenced":
        this.#fence = Math.max(this.#fence, response.fence);
        return this.#retry(response.kind, ended);
      case "locked":
        this.#holder = response.holder;
        return this.#retry(response.kind, ended);
      case "cross_shard":
        return this.#retry(response.kind, ended);
      case "read_limit":
        ended.abort();
        return this.#fail(
          "request_too_large",
          `the counted ranges exceed the limit of bytes read per transaction, ${txnReadBytesMax}, or of slots searched per shard, ${txnSlotsMax}`,
        );
      default:
        return this.#done(unexpectedResponse(this.#context.stats, response.kind, served));
    }
  }

  #retry(setback: keyof typeof setbacks, ended?: Try): void {
    const { cache, random, stats } = this.#context;
    if (setback === "cross_shard") cache.refresh();
    else stats.txnConflicts++;
    const pauseMs = this.#pauseMs / 2 + random.below(this.#pauseMs);
    this.#pauseMs = Math.min(2 * this.#pauseMs, pauseMsMax);
    // The aborts may outlast the deadline, so the timer also ends the request.
    let isDecided = false;
    const next = (): void => {
      if (isDecided) return;
      isDecided = true;
      const [code, general] = setbacks[setback];
      const isStalled = setback === "locked" && this.#holder?.isStalled === true;
      const detail = isStalled ? lockCause(cache, this.#holder) : general;
      if (this.#leftMs() < pauseMs + lastAttemptMs) this.#fail(code, detail);
      else this.#sender.after(pauseMs, () => this.start());
    };
    if (ended === undefined) return next();
    ended.abort(next);
    if (!isDecided) this.#sender.after(Math.max(0, Math.min(pauseMsMax, this.#leftMs())), next);
  }

  #served({ shard, servedBy, replayed = false }: StepResult): Served & { readonly replayed: boolean } {
    return { shard, servedBy, replayed, attempts: this.#attempts };
  }

  #fail(code: Code, detail: string): void {
    const failure = failureOf(this.#context.stats, code, detail, { attempts: this.#attempts });
    this.#done({ ...failure, outcome: "not_applied" });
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
