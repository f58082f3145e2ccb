import type { AdminRequest, CommitRecord, PartAddress, TxnResolver, Verdict } from "#proto";
import type { AdminOutcome } from "../calls/admin-call.ts";
import { backgroundMs, type StepSender } from "./step-sender.ts";

type Admin = (request: AdminRequest, timeoutMs: number, done: (outcome: AdminOutcome) => void) => void;

/** Sends the steps with which a shard's leader settles a transaction whose coordinator has failed. */
export class Resolver implements TxnResolver {
  readonly #sender: StepSender;
  readonly #admin: Admin;

  constructor(sender: StepSender, admin: Admin) {
    this.#sender = sender;
    this.#admin = admin;
  }

  resolve(...[{ txnId, ticket, home }, done]: Parameters<TxnResolver["resolve"]>): void {
    const target = this.#sender.targetOf(home);
    // A home in a keyspace that can be deleted has all its parts there, so they are deleted with it.
    if (target === undefined) return done(undefined);
    this.#sender.send(target, { kind: "resolve", txnId, ticket }, backgroundMs, (result) => {
      done(
        result.kind === "responded" && result.response.kind === "resolved"
          ? result.response.verdict
          : undefined,
      );
    });
  }

  finishParts({ txnId, verdict, parts }: CommitRecord, done: (areFinished: boolean) => void): void {
    let pending = parts.length;
    let areFinished = true;
    if (pending === 0) done(true);
    for (const part of parts) {
      this.#finish(part, txnId, verdict, (isFinished) => {
        areFinished &&= isFinished;
        pending -= 1;
        if (pending === 0) done(areFinished);
      });
    }
  }

  #finish(part: PartAddress, txnId: string, verdict: Verdict, done: (isFinished: boolean) => void): void {
    const target = this.#sender.targetOf(part);
    if (target !== undefined) {
      this.#sender.send(target, { kind: "finish", txnId, verdict }, backgroundMs, (result) => {
        done(result.kind === "responded" && result.response.kind === "finished");
      });
      return;
    }
    // R50: the route cache may not know the keyspace yet, so only placement can say that it is deleted.
    this.#admin(
      { operation: "keyspaces.exists", parameters: { id: part.keyspace } },
      backgroundMs,
      (outcome) => {
        done(outcome.kind === "ok" && outcome.body === false);
      },
    );
  }
}
