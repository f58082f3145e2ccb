import {
  type CountedRange,
  type Decide,
  emptyTxn,
  type Fingerprint,
  type PartAddress,
  type TxnPart,
  type TxnTry,
  type Vote,
} from "#proto";
import type { WriteIdentity } from "../write-identity.ts";
import type { Part, Plan } from "./plan.ts";
import type { TxnRequest } from "./request.ts";
import { backgroundMs, type StepResult, type StepSender } from "./step-sender.ts";
import { failedVote, Tally } from "./tally.ts";

export const emptyPart: TxnPart = { txn: emptyTxn, ranges: [], positions: { then: [], else: [] } };

export interface TrySpec extends Pick<TxnTry, "txnId" | "ticket" | "priority"> {
  readonly request: TxnRequest;
  readonly plan: Plan;
  readonly identity: WriteIdentity | undefined;
  readonly fingerprint: Fingerprint;
  /** The cluster version allows the steps' options. */
  readonly hasOptions: boolean;
  readonly leftMs: () => number;
}

/** How a try has ended. */
export type TryEnd =
  /** A prepare did not vote, so no decide was sent. The parts are being aborted. */
  | { readonly kind: "unprepared"; readonly result: StepResult }
  /** The result of the decide. The parts still hold their locks. */
  | { readonly kind: "decide"; readonly result: StepResult }
  /** A condition failed, and there is neither a second branch nor an idempotency key to record that under. */
  | { readonly kind: "condition_failed"; readonly result: StepResult };

/** One try of a two-phase commit, from the prepares to the decide. */
export class Try {
  /** The RPCs sent so far. */
  attempts = 0;
  readonly #sender: StepSender;
  readonly #spec: TrySpec;
  readonly #onEnd: (end: TryEnd) => void;
  readonly #tally: Tally;
  /** The parts that may hold locks, and to which no abort has been sent. */
  readonly #locked: Part[] = [];
  #missingVotes: number;
  /** Prepares and aborts in flight. */
  #pending = 0;
  #isAborted = false;
  #onReleased: (() => void) | undefined;

  constructor(sender: StepSender, spec: TrySpec, onEnd: (end: TryEnd) => void) {
    this.#sender = sender;
    this.#spec = spec;
    this.#onEnd = onEnd;
    this.#tally = new Tally(spec.request.counts ?? []);
    this.#missingVotes = spec.plan.others.length;
  }

  start(): void {
    const { plan, leftMs } = this.#spec;
    if (plan.others.length === 0) this.#decideByVotes();
    const home = addressOf(plan.home);
    const isSole = plan.others.length === 1;
    for (const part of plan.others) {
      if (this.#isAborted) return;
      this.#pending += 1;
      const fields = this.#fields(this.#encoded(part, part.ranges));
      const step = { kind: "prepare", ...fields, home, isSole } as const;
      this.#sender.send(part, step, leftMs(), (result) => this.#onPrepared(part, result));
    }
  }

  /**
   * Unlocks all parts, also those whose vote arrives later. The caller must know that no decide of this try
   * was or will be applied with these parts (R48).
   * @param onReleased - called when no prepare or abort is in flight, so that the next try does not meet
   *   these locks
   */
  abort(onReleased?: () => void): void {
    this.#isAborted = true;
    this.#onReleased = onReleased ?? this.#onReleased;
    const step = { kind: "finish", txnId: this.#spec.txnId, verdict: "abort" } as const;
    const parts = this.#locked.splice(0);
    this.#pending += parts.length + 1;
    for (const part of parts) this.#sender.send(part, step, backgroundMs, () => this.#settled());
    this.#settled();
  }

  #settled(): void {
    this.#pending -= 1;
    const onReleased = this.#onReleased;
    if (this.#pending > 0 || onReleased === undefined) return;
    this.#onReleased = undefined;
    onReleased();
  }

  #onPrepared(part: Part, result: StepResult): void {
    this.attempts += result.attempts;
    const voted =
      result.kind === "responded" && result.response.kind === "voted" ? result.response : undefined;
    // An attempt that got no response may have taken the locks.
    if (voted?.isLocked ?? (result.kind === "failed" ? result.outcome === "unknown" : result.attempts > 1))
      this.#locked.push(part);
    const wasAborted = this.#isAborted;
    if (wasAborted || voted?.isLocked !== true) this.abort();
    this.#settled();
    if (wasAborted) return;
    if (voted === undefined) this.#onEnd({ kind: "unprepared", result });
    else if (voted.isLocked) {
      this.#tally.add(part, voted);
      this.#missingVotes -= 1;
      if (this.#missingVotes === 0) this.#decideByVotes();
    } else if (this.#spec.identity === undefined) this.#onEnd({ kind: "condition_failed", result });
    // An earlier request with this idempotency key may be what made the condition fail. Only the home knows
    // (R22).
    else this.#decide(emptyPart, failedVote, []);
  }

  #decideByVotes(): void {
    const { home, others } = this.#spec.plan;
    const { votes, ranges } = this.#tally.close(home);
    this.#decide(this.#encoded(home, ranges), votes, others.map(addressOf));
  }

  #decide(part: TxnPart, votes: Vote, parts: readonly PartAddress[]): void {
    const { plan, fingerprint, identity, leftMs } = this.#spec;
    const step: Decide = { kind: "decide", ...this.#fields(part), votes, parts, fingerprint };
    const done = (result: StepResult): void => {
      this.attempts += result.attempts;
      this.#onEnd({ kind: "decide", result });
    };
    this.#sender.send(plan.home, step, leftMs(), done, identity);
  }

  #fields(part: TxnPart): TxnTry {
    const { txnId, ticket, priority, request } = this.#spec;
    return { txnId, ticket, priority, hasElse: request.else.length > 0, part };
  }

  #encoded({ txn, positions }: Part, planned: readonly CountedRange[]): TxnPart {
    const ranges = planned.map(
      (range): CountedRange =>
        this.#spec.hasOptions && range.keys !== undefined ? { ...range, countsSlots: true } : range,
    );
    return { txn: { ...txn, mode: this.#spec.request.mode }, ranges, positions };
  }
}

function addressOf({ keyspace, key }: Part): PartAddress {
  return { keyspace: keyspace.descriptor.id, key };
}
