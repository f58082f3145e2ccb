import { type Decide, encodeMember, equalBytes, type Fingerprint, txnReadBytesMax, type Vote } from "#proto";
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
/** A decide with these votes replays a record if there is one. Otherwise it is rejected, which records nothing. */
const lookUpVote: Vote = { ...failedVote, holds: true, steps: { readBytes: txnReadBytesMax + 1 } };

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

function isSame(a: Target, b: Target): boolean {
  return a.keyspace === b.keyspace && equalBytes(a.key, b.key);
}

/**
 * A transaction whose home is not its first data key, which is the scope of its idempotency key (ADR 41). It first claims
 * the idempotency key at the data key, which rejects every different request. The home then records the decision, which
 * a retry replays: under the same idempotency key, where routers of cluster version 5 look too, or under a derived one if
 * a request with another data key has used that.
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

  start(): void {
    this.#decideNothing(this.#scope, this.#id, claimVote, (isRetry) => {
      if (!isRetry) return this.#runUnderOwnKey();
      // The record that made an earlier attempt use the derived key may have been dropped since.
      const derived = this.#derivedKey();
      this.#decideNothing(homeOf(this.#spec.txn), derived, lookUpVote, (isRecorded) => {
        if (isRecorded) this.#run(derived, this.#done);
        else this.#runUnderOwnKey();
      });
    });
  }

  #runUnderOwnKey(): void {
    this.#run(this.#id, (outcome) => {
      const isTaken = outcome.kind === "failed" && outcome.code === "idempotency_conflict";
      if (isTaken && this.#through.clusterVersion() >= derivedKeysSince)
        this.#run(this.#derivedKey(), this.#done);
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

  /** Sends a decide that changes no key. @param then - receives whether `id` had a record of this request at `target` */
  #decideNothing(target: Target, id: string, votes: Vote, then: (isRecorded: boolean) => void): void {
    const { context, sender } = this.#through;
    const step: Decide = {
      ...{ kind: "decide", txnId: "claim", ticket: 1, priority: 0, hasOtherwise: false },
      ...{ part: emptyPart, votes, parts: [], fingerprint: this.#fingerprint },
    };
    const onResult = (result: StepResult): void => {
      this.#attempts += result.attempts;
      if (result.kind === "failed") this.#fail(result);
      else then(result.replayed === true);
    };
    sender.send(target, step, this.#spec.deadlineMs - context.clock.nowMs(), onResult, { id });
  }

  #fail(failure: Failure): void {
    const known = failure.code === "idempotency_expired" ? failure : undecided(failure);
    this.#done({ ...known, attempts: this.#attempts });
  }
}
