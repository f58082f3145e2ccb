import type { CommitRecord, Finish, PartAddress, TxnResolver } from "#proto";
import { type Clock, type StepAttempt, type StepLimits, StepTimeout } from "#runtime";
import type { Admin, AdminOutcome } from "../../core/calls/admin-call.ts";
import { all, isFailure, type Procedure, run, wait } from "../../core/procedure.ts";
import { backgroundMs, type StepResult, type StepSender } from "./step-sender.ts";

const limits: StepLimits = { name: "the settlement of a transaction", firstMs: backgroundMs, maxMs: 27_000 };

/** Sends the steps with which a shard's leader settles a transaction whose coordinator has failed. */
export class Resolver implements TxnResolver {
  readonly #sender: StepSender;
  readonly #admin: Admin;
  readonly #clock: Clock;
  /** By the part or commit record, which its leader passes again until it is settled. */
  readonly #timeouts = new WeakMap<object, StepTimeout>();

  constructor(clock: Clock, sender: StepSender, admin: Admin) {
    this.#clock = clock;
    this.#sender = sender;
    this.#admin = admin;
  }

  resolve(...[part, done]: Parameters<TxnResolver["resolve"]>): void {
    const { txnId, ticket, home } = part;
    const target = this.#sender.targetOf(home);
    // A home in a keyspace that can be deleted has all its parts there, so they are deleted with it.
    if (target === undefined) return done(undefined);
    const attempt = this.#begin(part);
    this.#sender.send(target, { kind: "resolve", txnId, ticket }, attempt.limitMs, (result) => {
      endUnlessOutage(attempt, result);
      const response = result.kind === "responded" ? result.response : undefined;
      done(response?.kind === "resolved" ? response : undefined);
    });
  }

  finishParts(record: CommitRecord, done: (areFinished: boolean) => void): void {
    const { txnId, verdict, commitMicros, parts } = record;
    const attempt = this.#begin(record);
    const finishes = parts.map((part) =>
      this.#finish(part, { kind: "finish", txnId, verdict, commitMicros }, attempt),
    );
    run(all(finishes), (finished) => done(!isFailure(finished) && finished.every(Boolean)));
  }

  #begin(item: object): StepAttempt {
    return this.#timeouts.getOrInsertComputed(item, () => new StepTimeout(this.#clock, limits)).begin();
  }

  /** @returns whether the part is known to hold no lock */
  *#finish(part: PartAddress, finish: Finish, attempt: StepAttempt): Procedure<boolean> {
    const target = this.#sender.targetOf(part);
    if (target !== undefined) {
      const result = yield* this.#sender.call(target, finish, attempt.limitMs);
      endUnlessOutage(attempt, result);
      return result.kind === "responded" && result.response.kind === "finished";
    }
    // R50: the route cache may not know the keyspace yet, so only placement can say that it is deleted.
    const request = { operation: "keyspaces.exists", parameters: { id: part.keyspace } };
    const outcome = yield* wait<AdminOutcome>((done) => this.#admin(request, attempt.limitMs, done));
    if (outcome.kind !== "ok") attempt.end(false);
    return outcome.kind === "ok" && outcome.body === false;
  }
}

/** A longer wait for an unavailable shard would only keep the places of other settlements (R111). */
function endUnlessOutage(attempt: StepAttempt, result: StepResult): void {
  if (result.kind === "failed" && result.unavailableShard === undefined) attempt.end(false);
}
