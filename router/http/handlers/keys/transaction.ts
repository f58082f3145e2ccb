import type { TxnResult } from "#proto";
import { opFailureTexts, type TxnIntent, type TxnOutcome } from "#router/routing";
import { Problem } from "../../api/problem.ts";
import { readAttribution } from "../../request/attribution.ts";
import type { Format } from "../../request/formats.ts";
import { readTransactionKey } from "../../request/key-owner.ts";
import { readOperationsRequest } from "../../request/operations.ts";
import { readReservationId } from "../../request/reservation.ts";
import { hasSwitch } from "../../request/switches.ts";
import { readTransaction } from "../../request/transaction.ts";
import { readWriteIdentity } from "../../request/write-identity.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf, servedHead } from "../failures.ts";
import { resultFields } from "../results.ts";

/**
 * `POST /v1/txn`: operations that are applied atomically.
 * @throws Problem if the request is invalid
 */
export function serveTransaction(exchange: Exchange, body: Uint8Array, context: HandlerContext): void {
  const { maxValueBytes } = context.limits();
  const { keyspace, query, timeoutMs, format, rules, parse } = readOperationsRequest(
    exchange,
    body,
    maxValueBytes,
  );
  const txn = readTransaction(parse(), rules, exchange.permissions);
  exchange.countOperations(
    txn.if.length + (txn.counts?.length ?? 0) + Math.max(txn.then.length, txn.else.length),
  );
  const { router, services, nodeName } = context;
  const identity = readWriteIdentity(exchange, query);
  const attribution = readAttribution(exchange);
  const omitsResults = hasSwitch(exchange, "Kvorum-Results", "none") || undefined;
  const reservation = query.take("reservation");
  const id =
    reservation === undefined ? undefined : readReservationId(reservation, 'parameter "reservation"');
  const { isRebuild } = exchange;
  const intent = {
    keyspace,
    txn,
    timeoutMs,
    attribution,
    omitsResults,
    isRebuild,
    requester: exchange,
    id: identity.id,
    owner: readTransactionKey(exchange, keyspace, identity.id, txn),
    client: identity.client,
  };
  const execute = (passed: TxnIntent): void =>
    router.execute(passed, (outcome) => {
      if (id !== undefined) services.reservations.release(id);
      const shown = omitsResults ? withoutResults(outcome) : outcome;
      respond(exchange, format, shown, servedHead(outcome, nodeName));
    });
  if (id === undefined) services.reservations.exclusions.pass(intent, execute);
  else execute(intent);
}

function respond(exchange: Exchange, format: Format, outcome: TxnOutcome, head: string): void {
  if (outcome.kind === "failed") return exchange.fail(problemOf(outcome, head));
  if (outcome.kind === "aborted") return exchange.fail(problemOfAbort(outcome, head));
  if (!outcome.results.every((result) => result.kind !== "rejected"))
    return exchange.fail(
      new Problem("internal", "the shard did not apply the transaction atomically", { head }),
    );
  const { succeeded } = outcome;
  const results = outcome.results.map((result) => resultFields(result, format.bytes));
  exchange.respond(200, `${head}Content-Type: ${format.type}\r\n`, format.write({ succeeded, results }));
}

/** The response must not depend on how the keys are divided among shards. */
function withoutResults(outcome: TxnOutcome): TxnOutcome {
  return outcome.kind === "applied" ? { ...outcome, results: [] } : outcome;
}

function problemOfAbort(
  { succeeded, index, rejection }: TxnResult & { kind: "aborted" },
  head: string,
): Problem {
  const { reason, revision } = rejection;
  const detail = `${succeeded ? "then" : "else"}[${index}]: ${opFailureTexts[reason]}`;
  const present = reason === "precondition_failed" ? { revision } : {};
  return new Problem(reason, detail, { head, fields: { op: index, succeeded, ...present } });
}
