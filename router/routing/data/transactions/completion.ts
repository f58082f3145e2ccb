import type { Decided, Receipt, TxnOpResult } from "#proto";
import { invariant } from "#runtime";
import type { Context } from "../../core/calls/call.ts";
import type { Requested } from "../../core/calls/in-flight.ts";
import { failureOf, type Served, type TxnOutcome } from "../../core/outcome.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import type { Target } from "./plan.ts";
import { backgroundMs, type StepResult, type StepSender } from "./step-sender.ts";

/** A decision, from this request's own decide or replayed under its idempotency key. */
export interface Decision extends Requested {
  readonly request: TxnRequest;
  readonly home: Target;
  readonly decided: Decided;
  readonly served: Served;
  readonly deadlineMs: number;
  /** The outcome has no results, and is reported before the parts have finished (R87). */
  readonly omitsResults: boolean | undefined;
  /** No retry will ask for the results, so the parts need not store their receipts. */
  readonly skipsReceipts?: boolean;
  readonly onCommitted?: (() => void) | undefined;
}

/**
 * Finishes the parts of a decided transaction, and builds its result from their receipts. The transaction has
 * been applied by now, so a missing receipt makes the outcome `unknown`, never `not_applied` (R48).
 */
export class Completion {
  readonly #context: Context;
  readonly #sender: StepSender;
  readonly #decision: Decision;
  #done: ((outcome: TxnOutcome) => void) | undefined;
  readonly #results: TxnOpResult[] = [];
  #missingResults: number;
  #pendingParts: number;
  #attempts: number;
  /** Why a part has not acknowledged its finish. */
  #unfinished: string | undefined;

  constructor(context: Context, sender: StepSender, decision: Decision, done: (outcome: TxnOutcome) => void) {
    const { request, decided, served, omitsResults = false } = decision;
    this.#context = context;
    this.#sender = sender;
    this.#decision = decision;
    this.#done = done;
    this.#missingResults = decided.verdict === "abort" || omitsResults ? 0 : request[decided.verdict].length;
    this.#pendingParts = decided.parts.length;
    this.#attempts = served.attempts;
  }

  start(): void {
    const { txnId, verdict, parts, receipt, commitMicros } = this.#decision.decided;
    this.#take(receipt);
    const leftMs = this.#decision.deadlineMs - this.#context.clock.nowMs();
    // A finish that times out is repeated by two leaders, which would add to an overload.
    const timeoutMs = this.#missingResults > 0 ? leftMs : Math.max(leftMs, backgroundMs);
    const skipsReceipt = this.#decision.skipsReceipts || undefined;
    const finish = { kind: "finish", txnId, verdict, commitMicros, skipsReceipt } as const;
    const { requester } = this.#decision;
    for (const part of parts) {
      const target = this.#sender.targetOf(part);
      if (target === undefined) this.#onFinished(undefined);
      else
        this.#sender.send({ ...target, requester }, finish, timeoutMs, (result) => this.#onFinished(result));
    }
    if (verdict !== "abort" && this.#done !== undefined) this.#decision.onCommitted?.();
    this.#respondIfComplete();
  }

  #onFinished(result: StepResult | undefined): void {
    invariant(this.#pendingParts > 0, "each finish has one result, so no record is forgotten early (R50)");
    this.#pendingParts -= 1;
    this.#attempts += result?.attempts ?? 0;
    if (result?.kind === "responded" && result.response.kind === "finished")
      this.#take(result.response.receipt);
    else this.#unfinished = result?.kind === "failed" ? result.detail : "a shard did not finish its part";
    const { home, decided } = this.#decision;
    if (this.#pendingParts === 0 && this.#unfinished === undefined) this.#sender.forget(home, decided.txnId);
    this.#respondIfComplete();
  }

  #take(receipt: Receipt | undefined): void {
    if (receipt === undefined || this.#missingResults === 0) return;
    for (const [i, result] of receipt.results.entries()) {
      const at = receipt.at[i];
      if (at === undefined) return;
      this.#results[at] = result;
      this.#missingResults -= 1;
    }
  }

  /** Parts without an operation in the chosen branch are not waited for. */
  #respondIfComplete(): void {
    const done = this.#done;
    if (done === undefined || (this.#missingResults > 0 && this.#pendingParts > 0)) return;
    this.#done = undefined;
    const { shard, servedBy, replayed = false } = this.#decision.served;
    const served = { shard, servedBy, replayed, attempts: this.#attempts };
    if (this.#missingResults <= 0) {
      const { succeeded, failure } = this.#decision.decided;
      if (failure === undefined) done({ kind: "applied", succeeded, results: this.#results, ...served });
      else done({ ...served, kind: "aborted", succeeded, ...failure });
      return;
    }
    const { stats } = this.#context;
    stats.unknownOutcomes++;
    // A client takes `idempotency_expired` on its first attempt as proof that nothing was applied, and sends
    // a new key.
    const hasExpired = this.#unfinished === undefined && served.replayed;
    const detail = hasExpired
      ? "the transaction was applied, but its results have expired"
      : `the transaction is committed, but results are missing: ${this.#unfinished ?? "they have expired"}`;
    const code = hasExpired ? "idempotency_expired" : "timeout";
    const known = this.#decision.request.mode === "independent" ? { knownResults: this.#results } : {};
    done({ ...failureOf(stats, code, detail, served), outcome: "unknown", ...known });
  }
}
