import type { TxnResult } from "#proto";
import { type Router, stepFailureTexts, type TxnOutcome } from "#router/routing";
import { Problem } from "../api/problem.ts";
import type { Format } from "../request/formats.ts";
import { readOperationsRequest } from "../request/operations.ts";
import { readTransaction } from "../request/transaction.ts";
import { readWriteIdentity, sessionsOffer } from "../request/write-identity.ts";
import type { Exchange } from "../server/exchange.ts";
import { type NodeName, problemOf, servedHead } from "./failures.ts";
import { resultFields } from "./results.ts";

export interface TransactionOptions {
  readonly router: Pick<Router, "execute" | "clusterVersion">;
  readonly nodeName: NodeName;
  readonly limits: () => { readonly maxValueBytes: number };
}

/** `POST /v1/txn`: operations that are applied atomically. */
export class TransactionHandler {
  readonly #options: TransactionOptions;

  constructor(options: TransactionOptions) {
    this.#options = options;
  }

  /** @throws Problem if the request is invalid */
  serve(exchange: Exchange, body: Uint8Array): void {
    const { maxValueBytes } = this.#options.limits();
    const { keyspace, query, timeoutMs, format, rules, parse } = readOperationsRequest(
      exchange,
      body,
      maxValueBytes,
    );
    const program = readTransaction(parse(), rules, exchange.grant);
    const { router } = this.#options;
    const identity = readWriteIdentity(exchange, query);
    router.execute({ keyspace, program, timeoutMs, ...identity }, (outcome) =>
      this.#respond(exchange, format, outcome, sessionsOffer(identity.id, router)),
    );
  }

  #respond(exchange: Exchange, format: Format, outcome: TxnOutcome, offer: string): void {
    const head = servedHead(outcome, this.#options.nodeName) + offer;
    if (outcome.kind === "failed") {
      exchange.fail(problemOf(outcome, head));
      return;
    }
    const { answer } = outcome;
    if (answer.kind !== "done") {
      exchange.fail(problemOfResult(answer, head));
      return;
    }
    const { succeeded } = answer;
    const results = answer.results.map((result) => resultFields(result, format.bytes));
    exchange.respond(200, `${head}Content-Type: ${format.type}\r\n`, format.write({ succeeded, results }));
  }
}

function problemOfResult(result: Exclude<TxnResult, { kind: "done" }>, head: string): Problem {
  if (result.kind === "series")
    return new Problem("internal", "the shard did not apply the transaction atomically", { head });
  const { step, reason, revision, succeeded } = result;
  const where = `${succeeded ? "then" : "else"}[${step}]`;
  const present = reason === "precondition_failed" ? { revision } : {};
  return new Problem(reason, `${where}: ${stepFailureTexts[reason]}`, {
    head,
    fields: { op: step, succeeded, ...present },
  });
}
