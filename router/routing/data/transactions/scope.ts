import { type Attribution, type Decide, encodeMember, equalBytes, type Fingerprint, timeOfId } from "#proto";
import type { Context } from "../../core/calls/call.ts";
import { type Failure, isIdempotencyConflict, type TxnOutcome } from "../../core/outcome.ts";
import { type Procedure, rejection, start } from "../../core/procedure.ts";
import type { KeyspaceLookup } from "../../core/routes/keyspace-lookup.ts";
import type { KeyspaceRoutes } from "../../core/routes/route-map.ts";
import type { KeyOwner } from "../../core/txn.ts";
import { derivedIdempotencyKey } from "../../core/write-identity.ts";
import { Coordinator, type CoordinatorSpec, undecided } from "./coordinator.ts";
import { fingerprintOfRequest, homeOf, type Resolved, scopeOf, type Target } from "./plan.ts";
import type { StepResult, StepSender } from "./step-sender.ts";
import { failedVote, lookUpVote } from "./tally.ts";
import { emptyPart, type MayDecide } from "./try.ts";

/** The fields that distinguish the decides without a part. */
export type Purpose = Pick<Decide, "txnId" | "votes">;

export const lookUp: Purpose = { txnId: "look-up", votes: lookUpVote };
/**
 * The `txnId` in a binding's record says which idempotency key the attempts start with at the home. Both
 * texts are stored, and never change.
 */
const ownKeyBinding = "claim";
const derivedKeyBinding = "claim-derived";

export interface Coordination {
  readonly context: Context;
  readonly sender: StepSender;
}

/** A request under a caller's idempotency key. */
export interface KeyedRequest {
  readonly spec: CoordinatorSpec;
  /** The keyspace that the request names as its own. */
  readonly keyspace: KeyspaceRoutes;
  readonly id: string;
  readonly owner: KeyOwner;
  readonly attribution: Attribution | undefined;
  readonly keyspaces: KeyspaceLookup;
  /** The setting `idempotency_keep_ms`. */
  readonly keepMs: number;
  /** Runs the request without a claim, with its record at its first key. */
  readonly runAtFirstKey: () => Procedure<TxnOutcome>;
}

/** Runs a transaction by two-phase commit, at most once per idempotency key and first data key (R70). */
export function coordinate(through: Coordination, spec: CoordinatorSpec): Procedure<TxnOutcome> {
  const id = spec.identity?.id;
  const scope = id === undefined ? undefined : scopeOf(spec.txn);
  if (id === undefined || scope === undefined || isSame(scope, homeOf(spec.txn)))
    return new Coordinator(through.context, through.sender, spec).run();
  return new BoundTransaction(through, spec, id, scope).run();
}

/**
 * Requests the result that the home has recorded for a transaction of one entry. It records nothing itself.
 * @returns `not_found` if the idempotency key has no record
 */
export function* replayRecord(
  sender: StepSender,
  txn: Resolved,
  id: string,
  timeoutMs: number,
): Procedure<TxnOutcome> {
  const step = emptyDecide(lookUp, fingerprintOfRequest(txn));
  const result = yield* sender.call(homeOf(txn), step, timeoutMs, { id });
  if (result.kind !== "responded") return result;
  return rejection("not_found", "the idempotency key has no record").failure;
}

/** A decide that changes no key. */
export function emptyDecide(purpose: Purpose, fingerprint: Fingerprint): Decide {
  return {
    kind: "decide",
    ticket: 1,
    priority: 0,
    hasElse: false,
    ...purpose,
    part: emptyPart,
    parts: [],
    fingerprint,
  };
}

export function isSame(a: Target, b: Target): boolean {
  return a.keyspace === b.keyspace && equalBytes(a.key, b.key);
}

/**
 * A transaction whose home is not its first data key, which is the scope of its idempotency key (R70). It
 * binds the idempotency key to the request at the data key, which rejects every different request. The home
 * then records the decision, which a retry replays: under the same idempotency key, or under a derived one
 * if a request with another data key has used that.
 */
class BoundTransaction {
  readonly #through: Coordination;
  readonly #spec: CoordinatorSpec;
  readonly #id: string;
  readonly #scope: Target;
  readonly #fingerprint: Fingerprint;
  #attempts = 0;

  constructor(through: Coordination, spec: CoordinatorSpec, id: string, scope: Target) {
    this.#through = through;
    this.#spec = spec;
    this.#id = id;
    this.#scope = scope;
    this.#fingerprint = fingerprintOfRequest(spec.txn);
  }

  /**
   * Another request's record at the home may be dropped at any time, so two attempts could choose different
   * keys there. The binding therefore records the choice. A UUIDv7 needs none, because the home rejects it
   * after it has dropped such a record.
   */
  *run(): Procedure<TxnOutcome> {
    const own = timeOfId(Buffer.from(this.#id)) === undefined ? yield* this.#lookUp(this.#id) : undefined;
    if (own?.kind !== "failed") return yield* this.#bindAndRun();
    if (!isIdempotencyConflict(own)) return this.#failed(own);
    return yield* this.#continueAfter(yield* this.#bind(derivedKeyBinding));
  }

  /**
   * Prepares the parts beside the binding, with which the data key's part then shares an entry. A prepare has
   * no effect until its decide, and that is sent only after the binding has turned out to be the first.
   */
  *#bindAndRun(): Procedure<TxnOutcome> {
    const awaitBinding = start(this.#bind(ownKeyBinding));
    function* isFirstBinding(): Procedure<boolean> {
      const binding = yield* awaitBinding();
      return binding.kind !== "failed" && binding.replayed !== true;
    }
    const outcome = yield* this.#runAs(this.#id, isFirstBinding);
    if (yield* isFirstBinding()) return yield* this.#deriveAfterConflict(outcome);
    return yield* this.#continueAfter(yield* awaitBinding());
  }

  #bind(txnId: string): Procedure<StepResult> {
    return this.#decideNothing(this.#scope, this.#id, { txnId, votes: failedVote });
  }

  *#continueAfter(binding: StepResult): Procedure<TxnOutcome> {
    if (binding.kind === "failed") return this.#failed(binding);
    if (
      binding.kind === "responded" &&
      binding.response.kind === "decided" &&
      binding.response.txnId === derivedKeyBinding
    )
      return yield* this.#runAs(this.#derivedKey());
    // A record that made an earlier attempt use the derived key after its binding may have been dropped
    // since.
    const replay = binding.replayed === true ? yield* this.#replayDerived() : undefined;
    if (replay !== undefined) return replay;
    return yield* this.#deriveAfterConflict(yield* this.#runAs(this.#id));
  }

  *#deriveAfterConflict(outcome: TxnOutcome): Procedure<TxnOutcome> {
    return isIdempotencyConflict(outcome) ? yield* this.#runAs(this.#derivedKey()) : outcome;
  }

  /** @returns undefined if the home has no record under the derived key */
  *#replayDerived(): Procedure<TxnOutcome | undefined> {
    const derived = this.#derivedKey();
    const result = yield* this.#lookUp(derived);
    if (result.kind === "failed") return this.#failed(result);
    return result.replayed === true ? yield* this.#runAs(derived) : undefined;
  }

  #derivedKey(): string {
    const { keyspace, key } = this.#scope;
    return derivedIdempotencyKey(this.#id, encodeMember({ keyspace: keyspace.descriptor.name, key }));
  }

  *#runAs(id: string, mayDecide?: MayDecide): Procedure<TxnOutcome> {
    const { context, sender } = this.#through;
    const spec = { ...this.#spec, identity: { id }, mayDecide };
    const outcome = yield* new Coordinator(context, sender, spec).run();
    this.#attempts += outcome.attempts;
    return { ...outcome, attempts: this.#attempts };
  }

  /** @returns a replay if the home has recorded this request as `id`; a conflict if another */
  #lookUp(id: string): Procedure<StepResult> {
    return this.#decideNothing(homeOf(this.#spec.txn), id, lookUp);
  }

  *#decideNothing(target: Target, id: string, purpose: Purpose): Procedure<StepResult> {
    const { context, sender } = this.#through;
    const step = emptyDecide(purpose, this.#fingerprint);
    const { deadlineMs, requester } = this.#spec;
    const result = yield* sender.call({ ...target, requester }, step, deadlineMs - context.clock.nowMs(), {
      id,
    });
    this.#attempts += result.attempts;
    return result;
  }

  #failed(failure: Failure): Failure {
    const known = failure.code === "idempotency_expired" ? failure : undecided(failure);
    return { ...known, attempts: this.#attempts };
  }
}
