import type { Attribution, TxnOp, TxnResult } from "#proto";
import {
  type Backend,
  type NodeName,
  nodeNames,
  Problem,
  problemOf,
  type ServerExchange,
  servedHead,
} from "#router/http";
import {
  executeOps,
  type Failure,
  isFailure,
  type KeyRange,
  type LeaseApi,
  type OpOutcome,
  type RangeDeleteIntent,
  type RangeDeleteOutcome,
  type ReadIntent,
  type ReadOutcome,
  type Requested,
  type ScanIntent,
  type ScanOutcome,
  type TxnIntent,
  type TxnOutcome,
} from "#router/routing";
import type { Clock } from "#runtime";

/** An intent without its timeout, which is derived from the deadline of the request. */
type WithoutTimeout<Intent> = Omit<Intent, "timeoutMs">;
export type Succeeded<Outcome> = Exclude<Outcome, Failure>;

type LeaseMethod = "grant" | "renew" | "revoke" | "find" | "list";
type IntentOf<Method extends LeaseMethod> = Parameters<LeaseApi[Method]>[0];
type OutcomeOf<Method extends LeaseMethod> = Parameters<Parameters<LeaseApi[Method]>[1]>[0];
type LeaseMethods = {
  [Method in LeaseMethod]: (intent: IntentOf<Method>, done: (outcome: OutcomeOf<Method>) => void) => void;
};

/**
 * Promise-based router calls for one HTTP request. All calls share one deadline. A failed call rejects with
 * the `Problem` to respond with.
 */
export class RouterCalls {
  readonly nodeName: NodeName;
  readonly #router: Backend["router"];
  readonly #leases: LeaseMethods;
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  readonly #exchange: ServerExchange;
  /** The fields that every write of the request carries. */
  readonly #author: { readonly attribution: Attribution | undefined; readonly isRebuild: boolean };
  #deadlineMs: number;

  constructor(
    { router, services, cache, name, clock }: Backend,
    exchange: ServerExchange,
    attribution: Attribution | undefined,
  ) {
    this.#author = { attribution, isRebuild: exchange.isRebuild };
    this.#exchange = exchange;
    this.#router = router;
    this.#leases = services.leases;
    this.#clock = clock;
    this.nodeName = nodeNames(name, cache);
    this.#timeoutMs = exchange.timeoutMs;
    this.#deadlineMs = clock.nowMs() + exchange.timeoutMs;
  }

  /** Restarts the timeout after a deliberate wait, such as a blocking query. */
  restart(): void {
    this.#deadlineMs = this.#clock.nowMs() + this.#timeoutMs;
  }

  /** Time until the deadline; at least 1. */
  get leftMs(): number {
    return Math.max(1, Math.floor(this.#deadlineMs - this.#clock.nowMs()));
  }

  /** The fields that every call of the request carries. */
  get #common(): Requested & { readonly timeoutMs: number } {
    return { timeoutMs: this.leftMs, requester: this.#exchange };
  }

  /** @throws Problem */
  read(intent: WithoutTimeout<ReadIntent>): Promise<Succeeded<ReadOutcome>> {
    return this.#call<ReadOutcome>((done) => this.#router.read({ ...intent, ...this.#common }, done));
  }

  /**
   * Executes a single put or delete.
   * @throws Problem
   */
  write(keyspace: string, op: TxnOp): Promise<Succeeded<OpOutcome>> {
    const request = { keyspace, ops: [op], ...this.#author, ...this.#common };
    return this.#call<OpOutcome>((done) => executeOps(this.#router, request, done));
  }

  /**
   * Executes a transaction. It has not succeeded if an operation's condition fails.
   * @throws Problem
   */
  async run(intent: WithoutTimeout<TxnIntent>): Promise<TxnResult & { kind: "applied" }> {
    const outcome = await this.#call<TxnOutcome>((done) =>
      this.#router.execute({ ...intent, ...this.#author, ...this.#common }, done),
    );
    if (outcome.kind === "applied") return outcome;
    if (outcome.rejection.reason === "precondition_failed")
      return { kind: "applied", succeeded: false, results: [] };
    throw new Problem("internal", "the shard did not apply the transaction atomically", {
      outcome: "unknown",
    });
  }

  /** @throws Problem */
  scan(intent: WithoutTimeout<ScanIntent>): Promise<Succeeded<ScanOutcome>> {
    const timed = { ...intent, ...this.#common, isAbandoned: () => this.#exchange.hasClientEnded() };
    return this.#call<ScanOutcome>((done) => this.#router.scan(timed, done));
  }

  /**
   * Calls a method of the leases.
   * @throws Problem
   */
  leases<Method extends LeaseMethod>(
    method: Method,
    intent: WithoutTimeout<IntentOf<Method>>,
  ): Promise<Succeeded<OutcomeOf<Method>>> {
    const timed = { ...intent, ...this.#common } as IntentOf<Method>;
    return this.#call<OutcomeOf<Method>>((done) => this.#leases[method](timed, done));
  }

  /**
   * Deletes a range in pages, and counts its keys in the request's audit record. The timeout applies to each
   * page, because these APIs have no cursor.
   * @throws Problem; its outcome is `unknown` if keys were deleted
   */
  async deleteRange(keyspace: string, range: KeyRange): Promise<number> {
    const isAbandoned = (): boolean => this.#exchange.hasClientEnded();
    let intent: WithoutTimeout<RangeDeleteIntent> = { keyspace, range, isAbandoned, ...this.#author };
    let count = 0;
    for (;;) {
      this.restart();
      const page = await this.#call<RangeDeleteOutcome>((done) =>
        this.#router.deleteRange({ ...intent, ...this.#common }, (outcome) => {
          if (!isFailure(outcome)) return done(outcome);
          this.#exchange.audit?.note({ count: outcome.deletedAtLeast });
          done(afterDeletes(outcome, count));
        }),
      );
      const { deleted, rest, from, action } = page;
      count += deleted;
      this.#exchange.audit?.note({ count: deleted, action });
      if (rest === undefined) return count;
      // All pages share the action of the first, so that one undo selects them.
      const attribution =
        action === undefined ? intent.attribution : { by: "", ...intent.attribution, action };
      intent = { ...intent, range: { ...range, start: rest }, from, attribution };
    }
  }

  async #call<Outcome extends { readonly kind: string }>(
    send: (done: (outcome: Outcome) => void) => void,
  ): Promise<Succeeded<Outcome>> {
    const outcome = await new Promise<Outcome>((resolve) =>
      send((ended) => {
        this.#exchange.keepEndedCall();
        resolve(ended);
      }),
    );
    if (!isFailure(outcome)) return outcome as Succeeded<Outcome>;
    throw problemOf(outcome, servedHead(outcome, this.nodeName));
  }
}

/** Adds the keys that the earlier pages of a range delete have deleted to the failure of a page (R24). */
function afterDeletes(failure: Failure, count: number): Failure {
  const deletedAtLeast = count + (failure.deletedAtLeast ?? 0);
  if (deletedAtLeast === 0) return failure;
  const detail = `some keys were deleted (at least ${deletedAtLeast}); retry to delete the rest: ${failure.detail}`;
  return { ...failure, detail, outcome: "unknown", deletedAtLeast };
}
