import {
  type CountedRange,
  type Decide,
  emptyTxn,
  type Fingerprint,
  type PartAddress,
  type Prepare,
  type Provenance,
  type TxnPart,
  type TxnTry,
  type Vote,
  type Voted,
} from "#proto";
import { invariant } from "#runtime";
import type { Requested } from "../../core/calls/in-flight.ts";
import { type Failure, isUsedKey } from "../../core/outcome.ts";
import { type Procedure, wait } from "../../core/procedure.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import type { WriteIdentity } from "../../core/write-identity.ts";
import type { Part, Plan } from "./plan.ts";
import { backgroundMs, type StepResult, type StepSender, type StepTarget } from "./step-sender.ts";
import { failedVote, lookUpVote, Tally } from "./tally.ts";

export const emptyPart: TxnPart = { txn: emptyTxn, ranges: [], positions: { then: [], else: [] } };

/** Waits for a step that runs beside the prepares. No decide is sent unless it returns true (R70). */
export type MayDecide = () => Procedure<boolean>;

export interface TrySpec extends Pick<TxnTry, "txnId" | "ticket" | "priority">, Requested {
  readonly request: TxnRequest;
  readonly plan: Plan;
  readonly identity: WriteIdentity | undefined;
  readonly fingerprint: Fingerprint;
  readonly provenance: Provenance;
  readonly isUnlimited: true | undefined;
  readonly abortId: string | undefined;
  readonly leftMs: () => number;
  readonly prepareMs: number;
  readonly isRebuild: boolean | undefined;
  readonly mayDecide: MayDecide | undefined;
}

/** The result of the decide. The parts still hold their locks. */
interface DecideEnd {
  readonly kind: "decide";
  readonly result: StepResult;
}

/** How a try has ended. */
export type TryEnd =
  /** `mayDecide` has returned false, so no decide was sent. The parts are being aborted. */
  | { readonly kind: "withdrawn" }
  /** A prepare did not vote, so no decide was sent. The parts are being aborted. */
  | { readonly kind: "unprepared"; readonly result: StepResult }
  /** The claim's idempotency key was rejected, and the home has no record of this request. */
  | { readonly kind: "unclaimed"; readonly result: Failure }
  | DecideEnd
  /** A condition failed, and there is neither a second branch nor an idempotency key to record that under. */
  | { readonly kind: "condition_failed"; readonly result: StepResult };

/** One try of a two-phase commit, from the prepares to the decide. */
export class Try {
  /** The RPCs sent so far. */
  attempts = 0;
  readonly #sender: StepSender;
  readonly #spec: TrySpec;
  readonly #tally: Tally;
  /** The parts that may hold locks, and to which no abort has been sent. */
  readonly #locked: Part[] = [];
  /** `deciding`: a decide that can commit is in flight. `aborted` is final. */
  #state: "preparing" | "deciding" | "decided" | "aborted" = "preparing";
  /** Prepares and aborts in flight. */
  #pending = 0;
  #onReleased: (() => void) | undefined;
  /** The highest clock among the votes (R75). */
  #votedMicros = 0;

  constructor(sender: StepSender, spec: TrySpec) {
    this.#sender = sender;
    this.#spec = spec;
    this.#tally = new Tally(spec.request.counts ?? []);
  }

  *run(): Procedure<TryEnd> {
    const { plan, identity, mayDecide } = this.#spec;
    const result = plan.others.length === 0 ? undefined : yield* this.#prepare();
    if (mayDecide !== undefined && !(yield* mayDecide())) {
      this.abort();
      return { kind: "withdrawn" };
    }
    if (result !== undefined) {
      if (isUsedKey(result)) return yield* this.#replay(result);
      if (votedIn(result) === undefined) return { kind: "unprepared", result };
      if (identity === undefined) return { kind: "condition_failed", result };
      // Only the home knows whether an earlier request with this idempotency key failed the condition (R22).
      return yield* this.#decide(emptyPart, failedVote, []);
    }
    const isPrepared = this.#state === "preparing" && this.#pending === 0;
    invariant(isPrepared, "a try asks to commit only after every part has voted and is locked (R48)");
    const { votes, ranges } = this.#tally.close(plan.home);
    this.#state = "deciding";
    const end = yield* this.#decide(this.#encoded(plan.home, ranges), votes, plan.others.map(addressOf));
    this.#state = "decided";
    return end;
  }

  /** The request that has used the claim's key may be this one, and then the home has its result. */
  *#replay(rejection: Failure): Procedure<TryEnd> {
    const end = yield* this.#decide(emptyPart, lookUpVote, []);
    const { result } = end;
    const hasNoRecord = result.kind === "failed" ? isUsedKey(result) : result.replayed !== true;
    return hasNoRecord ? { kind: "unclaimed", result: rejection } : end;
  }

  /**
   * @returns the first result that is no vote under locks, which aborts the try; undefined if none is. That
   *   of the claim takes precedence, because a used key explains a failed condition (R22).
   */
  #prepare(): Procedure<StepResult | undefined> {
    const { plan, prepareMs } = this.#spec;
    const home = addressOf(plan.home);
    const isSole = plan.others.length === 1;
    let awaitsClaim = plan.others.some(({ claim }) => claim !== undefined);
    let setback: StepResult | undefined;
    return wait((done) => {
      for (const part of plan.others) {
        if (this.#state === "aborted" && part.claim === undefined) continue;
        this.#pending += 1;
        const step: Prepare = {
          kind: "prepare",
          ...this.#stepOf(this.#encoded(part, part.ranges)),
          home,
          isSole,
          claim: part.claim,
        };
        this.#sender.send(this.#targetOf(part), step, prepareMs, (result) => {
          this.#onPrepared(part, result);
          const isClaim = part.claim !== undefined;
          if (isClaim) awaitsClaim = false;
          if (votedIn(result)?.isLocked !== true && (isClaim || setback === undefined)) setback = result;
          if (awaitsClaim) return;
          if (setback !== undefined) done(setback);
          else if (this.#locked.length === plan.others.length) done(undefined);
        });
      }
    });
  }

  /**
   * Unlocks all parts, also those whose vote arrives later. The caller must know that no decide of this try
   * was or will be applied with these parts (R48).
   * @param onReleased - called when no prepare or abort is in flight, so that the next try does not meet
   *   these locks
   */
  abort(onReleased?: () => void): void {
    invariant(this.#state !== "deciding", "no part is aborted while the decide may commit (R48)");
    this.#state = "aborted";
    this.#onReleased = onReleased ?? this.#onReleased;
    const step = { kind: "finish", txnId: this.#spec.txnId, verdict: "abort" } as const;
    const parts = this.#locked.splice(0);
    this.#pending += parts.length + 1;
    for (const part of parts) this.#sender.send(part, step, backgroundMs, () => this.#settled());
    this.#settled();
  }

  #settled(): void {
    invariant(this.#pending > 0, "each step of a try has one result");
    this.#pending -= 1;
    const onReleased = this.#onReleased;
    if (this.#pending > 0 || onReleased === undefined) return;
    this.#onReleased = undefined;
    onReleased();
  }

  #onPrepared(part: Part, result: StepResult): void {
    this.attempts += result.attempts;
    const voted = votedIn(result);
    if (result.kind === "responded") this.#votedMicros = Math.max(this.#votedMicros, result.clockMicros);
    // An attempt that got no response may have taken the locks.
    if (voted?.isLocked ?? (result.kind === "failed" ? result.outcome === "unknown" : result.attempts > 1))
      this.#locked.push(part);
    if (this.#state === "aborted" || voted?.isLocked !== true) this.abort();
    else this.#tally.add(part, voted);
    this.#settled();
  }

  *#decide(part: TxnPart, votes: Vote, parts: readonly PartAddress[]): Procedure<DecideEnd> {
    const { plan, fingerprint, identity, leftMs } = this.#spec;
    const step: Decide = {
      kind: "decide",
      ...this.#stepOf(part),
      votes,
      parts,
      fingerprint,
      votedMicros: this.#votedMicros,
      abortId: this.#spec.abortId,
      claim: plan.home.claim,
    };
    const result = yield* this.#sender.call(this.#targetOf(plan.home), step, leftMs(), identity);
    this.attempts += result.attempts;
    return { kind: "decide", result };
  }

  /** The fields that the prepares and the decide share. */
  #stepOf(part: TxnPart): Omit<Prepare, "kind" | "home" | "isSole"> {
    const { txnId, ticket, priority, provenance, isUnlimited, request } = this.#spec;
    return { txnId, ticket, priority, hasElse: request.else.length > 0, part, provenance, isUnlimited };
  }

  #targetOf({ keyspace, key }: Part): StepTarget {
    const { isRebuild = false, requester } = this.#spec;
    return { keyspace, key, isRebuild, requester };
  }

  #encoded({ txn, positions }: Part, planned: readonly CountedRange[]): TxnPart {
    const ranges = planned.map(
      (range): CountedRange => (range.keys === undefined ? range : { ...range, countsSlots: true }),
    );
    // A part has one commit, in which a rejected operation leaves the others alone.
    const { mode } = this.#spec.request;
    return {
      txn: {
        if: txn.if,
        then: txn.then,
        else: txn.else,
        mode: mode === "independent" ? "best_effort" : mode,
      },
      ranges,
      positions,
    };
  }
}

function votedIn(result: StepResult): Voted | undefined {
  return result.kind === "responded" && result.response.kind === "voted" ? result.response : undefined;
}

function addressOf({ keyspace, key }: Part): PartAddress {
  return { keyspace: keyspace.descriptor.id, key };
}
