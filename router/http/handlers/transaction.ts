import { type Txn, type TxnCompare, type TxnOp, type TxnResult, txnOpsMax } from "#proto";
import { type Router, stepFailureTexts, type TxnOutcome } from "#router/routing";
import { Problem } from "../api/problem.ts";
import { authorise } from "../auth/access.ts";
import type { Format } from "../request/formats.ts";
import { idempotencyKey } from "../request/idempotency-key.ts";
import { isObject, OperationFields } from "../request/operation-fields.ts";
import { type OperationRules, readOperation, readOperationsRequest } from "../request/operations.ts";
import type { Exchange } from "../server/exchange.ts";
import { type NodeName, problemOf, servedHead } from "./failures.ts";
import { resultFields } from "./results.ts";

export interface TransactionOptions {
  readonly router: Pick<Router, "execute">;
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
    const { keyspace, timeoutMs, format, rules, parse } = readOperationsRequest(
      exchange,
      body,
      maxValueBytes,
    );
    const program = readTransaction(parse(), rules);
    const id = idempotencyKey(exchange);
    const intent = { keyspace, program, timeoutMs, ...(id === undefined ? {} : { id }) };
    this.#options.router.execute(intent, (outcome) => this.#respond(exchange, format, outcome));
  }

  #respond(exchange: Exchange, format: Format, outcome: TxnOutcome): void {
    const head = servedHead(outcome, this.#options.nodeName);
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

const parts = ["if", "then", "else"];

/** @throws Problem if any part is invalid */
function readTransaction(value: unknown, rules: OperationRules): Txn {
  if (!isObject(value) || !Object.keys(value).every((name) => parts.includes(name)))
    throw new Problem("bad_request", 'the body must be {"if":[…],"then":[…],"else":[…]}');
  const [guards = [], steps = [], otherwise = []] = parts.map((name) => listIn(value, name));
  const length = guards.length + steps.length + otherwise.length;
  if (length === 0 || length > txnOpsMax) {
    throw new Problem(
      "bad_request",
      `a transaction must have 1 to ${txnOpsMax} conditions and operations, not ${length}`,
    );
  }
  return {
    guards: guards.map((guard, i) => within(`if[${i}]`, {}, () => readCompare(guard, rules))),
    steps: steps.map((step, i) => readStep(step, `then[${i}]`, i, rules)),
    otherwise: otherwise.map((step, i) => readStep(step, `else[${i}]`, i, rules)),
  };
}

function listIn(value: Readonly<Record<string, unknown>>, name: string): readonly unknown[] {
  const list = value[name] ?? [];
  if (Array.isArray(list)) return list;
  throw new Problem("bad_request", `${name} must be an array`);
}

function readStep(value: unknown, where: string, op: number, rules: OperationRules): TxnOp {
  return within(where, { op }, () => {
    const { step } = readOperation(value, "an operation", rules);
    if (step instanceof Problem) throw step;
    return step;
  });
}

/** Runs `read`, and prefixes any `Problem` with the position in the transaction. */
function within<T>(where: string, fields: Readonly<Record<string, unknown>>, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    throw new Problem(error.code, `${where}: ${error.message}`, { ...error.more, fields });
  }
}

/** @throws Problem */
function readCompare(value: unknown, { grant }: OperationRules): TxnCompare {
  const fields = new OperationFields(value, ["key", ...compareKinds]);
  const key = fields.key();
  authorise(grant, "read", key);
  const [kind, ...others] = compareKinds.filter((name) => fields.has(name));
  if (kind === undefined || others.length > 0) {
    throw new Problem(
      "bad_request",
      `a condition must have a key and exactly one of ${compareKinds.join(", ")}`,
    );
  }
  if (kind === "revision") return { kind, key, revision: fields.integer(kind) };
  return kind === "value"
    ? { kind, key, value: fields.bytes(kind) }
    : { kind, key, exists: fields.boolean(kind) };
}

const compareKinds = ["revision", "value", "exists"] as const;
