import type { ProgramAnswer, Step } from "#proto";
import { type Behind, type NodeName, nodeNames, Problem, problemOf, servedHead } from "#router/http";
import {
  executeSteps,
  type Failure,
  type ProgramIntent,
  type ProgramOutcome,
  type RangeDeleteIntent,
  type RangeDeleteOutcome,
  type ReadIntent,
  type ReadOutcome,
  type ScanIntent,
  type ScanOutcome,
  type StepOutcome,
} from "#router/routing";
import type { Clock } from "#runtime";

/** Of an intent, all but the time: that is what the request has left. */
type Timeless<Intent> = Omit<Intent, "timeoutMs">;
export type Succeeded<Outcome> = Exclude<Outcome, Failure>;

/**
 * What one request asks of the router: often several things, one after the other, within one time limit. Each is a promise;
 * a failure comes as the problem to answer with.
 */
export class Calls {
  readonly nodeName: NodeName;
  readonly #router: Behind["router"];
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  #deadlineMs: number;

  constructor({ router, cache, name, clock }: Behind, timeoutMs: number) {
    this.#router = router;
    this.#clock = clock;
    this.nodeName = nodeNames(name, cache);
    this.#timeoutMs = timeoutMs;
    this.#deadlineMs = clock.nowMs() + timeoutMs;
  }

  /** The time begins anew: what is over was waited for on purpose. */
  restart(): void {
    this.#deadlineMs = this.#clock.nowMs() + this.#timeoutMs;
  }

  /** At least 1. */
  get leftMs(): number {
    return Math.max(1, Math.floor(this.#deadlineMs - this.#clock.nowMs()));
  }

  /** @throws Problem */
  read(intent: Timeless<ReadIntent>): Promise<Succeeded<ReadOutcome>> {
    return this.#ask<ReadOutcome>((done) => this.#router.read({ ...intent, timeoutMs: this.leftMs }, done));
  }

  /** One write on its own. @throws Problem */
  write(keyspace: string, step: Step): Promise<Succeeded<StepOutcome>> {
    const request = { keyspace, steps: [step], timeoutMs: this.leftMs };
    return this.#ask<StepOutcome>((done) => executeSteps(this.#router, request, done));
  }

  /** As one, or not at all. @throws Problem */
  async run(intent: Timeless<ProgramIntent>): Promise<Extract<ProgramAnswer, { kind: "done" }>> {
    const { answer } = await this.#ask<ProgramOutcome>((done) =>
      this.#router.execute({ ...intent, timeoutMs: this.leftMs }, done),
    );
    if (answer.kind === "done") return answer;
    throw new Problem("internal", "the shard did not apply the transaction atomically", {
      outcome: "unknown",
    });
  }

  /** @throws Problem */
  scan(intent: Timeless<ScanIntent>): Promise<Succeeded<ScanOutcome>> {
    return this.#ask<ScanOutcome>((done) => this.#router.scan({ ...intent, timeoutMs: this.leftMs }, done));
  }

  /** Removes a range, all of it. @throws Problem */
  async deleteRange(intent: Timeless<RangeDeleteIntent>): Promise<number> {
    const { deleted, rest } = await this.#ask<RangeDeleteOutcome>((done) =>
      this.#router.deleteRange({ ...intent, timeoutMs: this.leftMs }, done),
    );
    if (rest === undefined) return deleted;
    throw problemOf(
      { ...outOfTime, detail: `deleted ${deleted} keys before the timeout; retry to delete the rest` },
      "",
    );
  }

  async #ask<Outcome extends { readonly kind: string }>(
    send: (done: (outcome: Outcome) => void) => void,
  ): Promise<Succeeded<Outcome>> {
    const outcome = await new Promise<Outcome>(send);
    if (!isFailure(outcome)) return outcome as Succeeded<Outcome>;
    throw problemOf(outcome, servedHead(outcome, this.nodeName));
  }
}

const outOfTime = { kind: "failed", code: "timeout", outcome: "unknown", attempts: 1 } as const;

function isFailure(outcome: { readonly kind: string }): outcome is Failure {
  return outcome.kind === "failed";
}
