import {
  type Decide,
  encodeMember,
  equalBytes,
  type Fingerprint,
  timeOfId,
  txnReadBytesMax,
  type Vote,
} from "#proto";
import type { Context } from "../calls/call.ts";
import type { Failure, TxnOutcome } from "../outcome.ts";
import { derivedIdempotencyKey, derivedKeysSince } from "../write-identity.ts";
import { Coordinator, type CoordinatorSpec, undecided } from "./coordinator.ts";
import { fingerprintOfRequest, homeOf, scopeOf, type Target } from "./plan.ts";
import type { StepResult, StepSender } from "./step-sender.ts";
import { failedVote } from "./tally.ts";
import { emptyPart } from "./try.ts";

/** A decide with these votes and no part changes no key, and is recorded under its idempotency key. */
const claimVote = failedVote;
/** A decide with these votes replays a record if there is one, and is otherwise rejected unrecorded. */
const lookUpVote: Vote = { ...failedVote, holds: true, then: { readBytes: txnReadBytesMax + 1 } };
/** The `txnId` in a claim's record says which idempotency key the attempts start with at the home. */
const ownKeyClaim = "claim";
const derivedKeyClaim = "claim-derived";

export interface Coordination {
  readonly context: Context;
  readonly sender: StepSender;
  readonly clusterVersion: () => number;
}

/** Runs a transaction by two-phase commit, at most once per idempotency key and first data key (R70). */
export function coordinate(
  through: Coordination,
  spec: CoordinatorSpec,
  done: (outcome: TxnOutcome) => void,
): void {
  const id = spec.identity?.id;
  const scope = id === undefined ? undefined : scopeOf(spec.txn);
  if (id === undefined || scope === undefined || isSame(scope, homeOf(spec.txn)))
    new Coordinator(through.context, through.sender, spec, done).start();
  else new ClaimedTransaction(through, spec, { id, scope }, done).start();
}

function isConflict(result: StepResult): boolean {
  return result.kind === "failed" && result.code === "idempotency_conflict";
}

function isSame(a: Target, b: Target): boolean {
  return a.keyspace === b.keyspace && equalBytes(a.key, b.key);
}

/**
 * A transaction whose home is not its first data key, which is the scope of its idempotency key (ADR 41). It
 * first claims the idempotency key at the data key, which rejects every different request. The home then
 * records the decision, which a retry replays: under the same idempotency key, where routers of cluster
 * version 5 look too, or under a derived one if a request with another data key has used that.
 */
class ClaimedTransaction {
  readonly #through: Coordination;
  readonly #spec: CoordinatorSpec;
  readonly #id: string;
  readonly #scope: Target;
  readonly #done: (outcome: TxnOutcome) => void;
  readonly #fingerprint: Fingerprint;
  #attempts = 0;

  constructor(
    through: Coordination,
    spec: CoordinatorSpec,
    { id, scope }: { readonly id: string; readonly scope: Target },
    done: (outcome: TxnOutcome) => void,
  ) {
    this.#through = through;
    this.#spec = spec;
    this.#id = id;
    this.#scope = scope;
    this.#done = done;
    this.#fingerprint = fingerprintOfRequest(spec.txn);
  }

  /**
   * Another request's record at the home may be dropped at any time, so two attempts could choose different
   * keys there. The claim therefore records the choice. A UUIDv7 needs none, because the home rejects it
   * after it has dropped such a record.
   */
  start(): void {
    if (timeOfId(Buffer.from(this.#id)) !== undefined) return this.#claim(ownKeyClaim);
    this.#lookUp(this.#id, (result) => {
      if (result.kind !== "failed") this.#claim(ownKeyClaim);
      else if (!isConflict(result)) this.#fail(result);
      else if (this.#mayDerive) this.#claim(derivedKeyClaim);
      // Another router may already know of the version.
      else this.#replayDerivedOr(() => this.#fail(result));
    });
  }

  get #mayDerive(): boolean {
    return this.#through.clusterVersion() >= derivedKeysSince;
  }

  #claim(txnId: string): void {
    this.#decideNothing(this.#scope, this.#id, { txnId, votes: claimVote }, (result) => {
      if (result.kind === "failed") return this.#fail(result);
      const recorded = result.kind === "responded" ? result.response : undefined;
      if (recorded?.kind === "decided" && recorded.txnId === derivedKeyClaim)
        this.#run(this.#derivedKey(), this.#done);
      // A record that made an earlier attempt use the derived key after its claim may have been dropped
      // since.
      else if (result.replayed === true) this.#replayDerivedOr(() => this.#runUnderOwnKey());
      else this.#runUnderOwnKey();
    });
  }

  #replayDerivedOr(otherwise: () => void): void {
    const derived = this.#derivedKey();
    this.#lookUp(derived, (result) => {
      if (result.kind === "failed") this.#fail(result);
      else if (result.replayed === true) this.#run(derived, this.#done);
      else otherwise();
    });
  }

  #runUnderOwnKey(): void {
    this.#run(this.#id, (outcome) => {
      if (isConflict(outcome) && this.#mayDerive) this.#run(this.#derivedKey(), this.#done);
      else this.#done(outcome);
    });
  }

  #derivedKey(): string {
    const { keyspace, key } = this.#scope;
    return derivedIdempotencyKey(this.#id, encodeMember({ keyspace: keyspace.descriptor.name, key }));
  }

  #run(id: string, done: (outcome: TxnOutcome) => void): void {
    const { context, sender } = this.#through;
    new Coordinator(context, sender, { ...this.#spec, identity: { id } }, (outcome) => {
      this.#attempts += outcome.attempts;
      done({ ...outcome, attempts: this.#attempts });
    }).start();
  }

  /** @param then - receives a replay if the home has recorded this request as `id`; a conflict if another */
  #lookUp(id: string, then: (result: StepResult) => void): void {
    this.#decideNothing(homeOf(this.#spec.txn), id, { txnId: "look-up", votes: lookUpVote }, then);
  }

  /** Sends a decide that changes no key. */
  #decideNothing(
    target: Target,
    id: string,
    fields: Pick<Decide, "txnId" | "votes">,
    then: (result: StepResult) => void,
  ): void {
    const { context, sender } = this.#through;
    const step: Decide = {
      kind: "decide",
      ticket: 1,
      priority: 0,
      hasElse: false,
      ...fields,
      part: emptyPart,
      parts: [],
      fingerprint: this.#fingerprint,
    };
    const onResult = (result: StepResult): void => {
      this.#attempts += result.attempts;
      then(result);
    };
    sender.send(target, step, this.#spec.deadlineMs - context.clock.nowMs(), onResult, { id });
  }

  #fail(failure: Failure): void {
    const known = failure.code === "idempotency_expired" ? failure : undecided(failure);
    this.#done({ ...known, attempts: this.#attempts });
  }
}
