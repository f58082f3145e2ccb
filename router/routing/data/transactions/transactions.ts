import { type Code, encodeTxn, inRange, systemKeyspace, txnKeys } from "#proto";
import { invariant } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { InFlightPermit } from "../../core/calls/in-flight.ts";
import { type Responded, WriteCall } from "../../core/calls/write-call.ts";
import { type Failure, failureOf, type TxnOutcome, unexpectedResponse } from "../../core/outcome.ts";
import { type Procedure, ProcedureFailure, run, wait } from "../../core/procedure.ts";
import type { KeyspaceLookup } from "../../core/routes/keyspace-lookup.ts";
import { encodedIn, type KeyspaceRoutes } from "../../core/routes/route-map.ts";
import { crossShardDetail, type KeyOwner, overLimitDetails, type TxnIntent } from "../../core/txn.ts";
import { isReadOnly, provenanceOf } from "../../core/txn-request.ts";
import { attributionIn, entryIdentityOf, identityOf } from "../../core/write-identity.ts";
import { Completion } from "./completion.ts";
import { type CoordinatorSpec, independentLimits } from "./coordinator.ts";
import { isFormerMarker } from "./former-records.ts";
import { runKeyed } from "./keyed-transaction.ts";
import { homeOf, neutralKeyspace, type Resolved } from "./plan.ts";
import { withoutPurged } from "./purged-results.ts";
import { type Coordination, coordinate, replayRecord } from "./scope.ts";
import { continueSlices } from "./slices.ts";
import { StepSender } from "./step-sender.ts";
import { ValidatedReads } from "./validated-reads.ts";

/** Reads may take this share of a timeout. The log gets the rest, and reports the cause of a failure. */
const readsShare = 0.5;

/** A transaction that the router has admitted. The code that holds it must release its permit. */
export interface Admitted {
  readonly intent: TxnIntent;
  /** The names of its keyspaces, and the routes of the first. */
  readonly names: readonly string[];
  readonly keyspace: KeyspaceRoutes;
  readonly timeoutMs: number;
  readonly permit: InFlightPermit;
  /** False if keys in several shards must fail with `cross_shard`. */
  readonly maySpan: boolean;
  readonly done: (outcome: TxnOutcome) => void;
}

/**
 * Runs a transaction as one entry if it has one shard and no range, and otherwise by two-phase commit. One
 * that only reads is first tried without the log. One under a caller's idempotency key claims that key.
 */
export class Transactions {
  readonly sender: StepSender;
  readonly reads: ValidatedReads;
  /** The setting `idempotency_keep_ms`, once it is known. */
  idempotencyKeepMs: number = Number.POSITIVE_INFINITY;
  readonly #context: Context;
  readonly #keyspaces: KeyspaceLookup;
  readonly #through: Coordination;

  constructor(context: Context, keyspaces: KeyspaceLookup) {
    this.sender = new StepSender(context);
    this.reads = new ValidatedReads(context);
    this.#context = context;
    this.#keyspaces = keyspaces;
    this.#through = { context, sender: this.sender };
  }

  run(given: Admitted): void {
    if (given.intent.onlyReplays === true) return this.#replay(given);
    if (!isReadOnly(given.intent.txn)) return this.#runAll(given);
    const admitted = withoutIdentity(given);
    const { intent, timeoutMs } = admitted;
    const sources = this.#canSpan(admitted) ? this.reads.sourcesOf(intent) : undefined;
    if (sources === undefined) return this.#runAll(admitted);
    const { clock } = this.#context;
    const startMs = clock.nowMs();
    const reading = { ...intent, requester: admitted.permit };
    const readsMs = Math.min(
      readsShare * timeoutMs,
      intent.spansShards ? independentLimits.prepareMs : timeoutMs,
    );
    run(this.reads.run(reading, sources, startMs + readsMs), (outcome) => {
      if (outcome === undefined && !this.sender.isClosed)
        return this.#runAll({ ...admitted, timeoutMs: startMs + timeoutMs - clock.nowMs() });
      admitted.permit.release();
      admitted.done(outcome ?? this.sender.shuttingDown());
    });
  }

  #replay({ intent, names, keyspace, timeoutMs, permit, done }: Admitted): void {
    invariant(intent.id !== undefined && names.length === 1, "a replay has one keyspace and a record's key");
    const txn = { request: intent.txn, names, routesOf: () => keyspace };
    run(replayRecord(this.sender, txn, intent.id, timeoutMs), (outcome) => {
      permit.release();
      done(outcome);
    });
  }

  /** Runs a transaction in the log, with further commands if its shard runs only a slice of it (R115). */
  #runAll(admitted: Admitted): void {
    const { intent, timeoutMs, permit, done } = admitted;
    const { id, owner } = intent;
    const { clock, inFlight } = this.#context;
    const deadlineMs = clock.nowMs() + timeoutMs;
    if (id !== undefined && owner !== undefined && this.#needsClaim(admitted, owner))
      return this.#runProcedure(admitted, this.#runKeyed(admitted, id, owner, deadlineMs), deadlineMs);
    const { mode, then: ops } = intent.txn;
    if (mode !== "independent" || ops.length === 1) return this.#runInLog(admitted);
    // Each call releases its permit.
    const execute = (slice: TxnIntent): Procedure<TxnOutcome> =>
      wait((executed) =>
        this.#runInLog({
          ...admitted,
          intent: slice,
          timeoutMs: Math.max(1, deadlineMs - clock.nowMs()),
          permit: inFlight.join(permit.bytes, intent.requester),
          done: executed,
        }),
      );
    const onFirst = (first: TxnOutcome): void => {
      if (first.kind !== "applied" || first.results.length >= ops.length) done(first);
      else run(continueSlices(intent, first, execute), done);
    };
    this.#runInLog({ ...admitted, done: onFirst });
  }

  #needsClaim(admitted: Admitted, { isAttempt }: KeyOwner): boolean {
    return isAttempt || (this.#canSpan(admitted) && !isFormerMarker(admitted.intent.txn));
  }

  #runInLog(admitted: Admitted): void {
    const { intent, keyspace, timeoutMs, permit } = admitted;
    const context = this.#context;
    const deadlineMs = context.clock.nowMs() + timeoutMs;
    const { txn } = intent;
    if (admitted.names.length > 1 || (txn.counts?.length ?? 0) > 0)
      return this.#coordinate(admitted, deadlineMs);
    const [first] = txnKeys(txn);
    invariant(first !== undefined, "a transaction has at least one key");
    const key = encodedIn(keyspace, first);
    const shard = context.cache.lookup(keyspace, key)?.shard;
    let spans = false;
    const encoded = encodeTxn(txn, (userKey) => {
      if (userKey === first) return key;
      const other = encodedIn(keyspace, userKey);
      spans ||= shard !== undefined && !inRange(other, shard.start, shard.end);
      return other;
    });
    // If it cannot span, only the shard may reject it, because it may have applied the transaction before a
    // split.
    if (spans && this.#canSpan(admitted)) return this.#coordinate(admitted, deadlineMs);
    const attribution = attributionIn(intent, keyspace);
    const operation = {
      kind: "txn",
      body: encoded,
      attribution,
      ...entryIdentityOf(intent, keyspace),
    } as const;
    const onResponse = (responded: Responded): void => this.#onResponse(admitted, key, deadlineMs, responded);
    const done = (outcome: TxnOutcome): void => this.#deliver(admitted, deadlineMs, outcome);
    const call = new WriteCall(context, keyspace, key, operation, timeoutMs, permit, done, onResponse);
    call.isRebuild = intent.isRebuild === true;
    call.advance();
  }

  #canSpan({ intent, maySpan }: Admitted): boolean {
    // A two-phase commit has one commit time.
    const { mode, commitSizes } = intent.txn;
    const isOneCommit = mode === "independent" ? intent.spansShards === true : commitSizes === undefined;
    return maySpan && isOneCommit;
  }

  /** Handles a response to the single entry that is no result: the shards are not as the cache had them. */
  #onResponse(admitted: Admitted, key: Uint8Array, deadlineMs: number, responded: Responded): void {
    const { intent, keyspace, permit, done } = admitted;
    const { cache, inFlight, stats } = this.#context;
    const { kind: _, clockMicros: __, response, ...served } = responded;
    if (response.kind === "decided") {
      // The first request with this idempotency key spanned shards, which have since been merged.
      const home = { keyspace, key };
      const { txn: request, omitsResults } = intent;
      const decision = { request, home, decided: response, served, deadlineMs, omitsResults };
      const deliver = (outcome: TxnOutcome): void => this.#deliver(admitted, deadlineMs, outcome);
      new Completion(this.#context, this.sender, decision, deliver).start();
    } else if (response.kind === "over_limit") {
      const detail = overLimitDetails[response.limit];
      done({ ...failureOf(stats, "request_too_large", detail, served), outcome: "not_applied" });
    } else if (response.kind !== "cross_shard") {
      done(unexpectedResponse(stats, response.kind, served));
    } else if (this.#canSpan(admitted)) {
      // The call has released the first permit.
      this.#coordinate({ ...admitted, permit: inFlight.join(permit.bytes, intent.requester) }, deadlineMs);
    } else {
      const detail = crossShardDetail(intent.txn, keyspace, cache);
      done({ ...failureOf(stats, "cross_shard", detail, served), outcome: "not_applied" });
    }
  }

  #coordinate(admitted: Admitted, deadlineMs: number): void {
    this.#runProcedure(admitted, this.#runTwoPhase(admitted, deadlineMs), deadlineMs);
  }

  #runProcedure(admitted: Admitted, procedure: Procedure<TxnOutcome>, deadlineMs: number): void {
    run(procedure, (outcome) => {
      admitted.permit.release();
      this.#deliver(admitted, deadlineMs, outcome);
    });
  }

  /** Runs a request under a caller's idempotency key (R70). */
  *#runKeyed(admitted: Admitted, id: string, owner: KeyOwner, deadlineMs: number): Procedure<TxnOutcome> {
    const { intent } = admitted;
    const { clock, inFlight } = this.#context;
    const runAtFirstKey = (): Procedure<TxnOutcome> =>
      wait((done) =>
        this.#runInLog({
          ...admitted,
          intent: { ...intent, id: owner.isAttempt ? owner.key : id },
          timeoutMs: Math.max(1, deadlineMs - clock.nowMs()),
          permit: inFlight.join(0, intent.requester),
          done,
        }),
      );
    // The claim lies in the request's own keyspace even if no key does, and the home must outlive it (R50).
    const names = [...new Set([...admitted.names, intent.keyspace])];
    const txn = yield* this.#resolve({ intent, names }, deadlineMs);
    return yield* runKeyed(this.#through, {
      spec: { ...specOf(admitted, { ...txn, names: admitted.names }, deadlineMs), home: homeOf(txn) },
      keyspace: txn.routesOf(undefined),
      id,
      owner,
      attribution: intent.attribution,
      keyspaces: this.#keyspaces,
      keepMs: this.idempotencyKeepMs,
      runAtFirstKey,
    });
  }

  /** Ends a request. A replayed outcome first passes the check for purged values. */
  #deliver({ intent, done }: Admitted, deadlineMs: number, outcome: TxnOutcome): void {
    if (outcome.kind === "applied" && outcome.replayed)
      run(withoutPurged(this.#context, this.sender, intent, outcome, deadlineMs), done);
    else done(outcome);
  }

  *#runTwoPhase(admitted: Admitted, deadlineMs: number): Procedure<TxnOutcome> {
    if (!this.#canSpan(admitted))
      return this.#rejected("cross_shard", "these operations must be in one shard, and can count no range");
    this.#context.stats.crossShardTxns++;
    const txn = yield* this.#resolve(admitted, deadlineMs);
    return yield* coordinate(this.#through, specOf(admitted, txn, deadlineMs));
  }

  /**
   * Looks up the keyspaces of a transaction, and that of its home.
   * @throws ProcedureFailure
   */
  *#resolve({ intent, names }: Pick<Admitted, "intent" | "names">, deadlineMs: number): Procedure<Resolved> {
    const needsNeutral =
      names.length > 1 && !names.includes(systemKeyspace) && !names.includes(neutralKeyspace);
    const found = new Map<string, KeyspaceRoutes>();
    for (const name of needsNeutral ? [...names, neutralKeyspace] : names) {
      const routes = yield* this.#keyspaces.find(name, deadlineMs);
      if ("code" in routes) throw new ProcedureFailure(this.#rejected(routes.code, routes.detail));
      found.set(name, routes);
    }
    const routesOf = (name = intent.keyspace): KeyspaceRoutes => {
      const routes = found.get(name);
      invariant(routes !== undefined, "all keyspaces have been looked up");
      return routes;
    };
    return { request: intent.txn, names, routesOf };
  }

  #rejected(code: Code, detail: string): Failure {
    return { ...failureOf(this.#context.stats, code, detail, { attempts: 0 }), outcome: "not_applied" };
  }
}

function specOf({ intent, permit }: Admitted, txn: Resolved, deadlineMs: number): CoordinatorSpec {
  const { omitsResults, onCommitted, isRebuild } = intent;
  const identity = identityOf(intent);
  const provenance = provenanceOf(intent.txn, intent.keyspace, intent.attribution);
  return { txn, identity, deadlineMs, omitsResults, onCommitted, isRebuild, requester: permit, provenance };
}

/** Repeating a read is harmless, and a record of it would only shorten the retention of others (R69). */
function withoutIdentity(admitted: Admitted): Admitted {
  return { ...admitted, intent: { ...admitted.intent, id: undefined, client: undefined } };
}
