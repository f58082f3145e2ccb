import { type Guard, type Program, type ProgramResult, programStepsMax, type Step } from "#proto";
import { type ProgramOutcome, type Router, stepFailureTexts } from "#router/routing";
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

/** `POST /v1/txn`: operations that are done as one, or not at all. */
export class TransactionHandler {
  readonly #options: TransactionOptions;

  constructor(options: TransactionOptions) {
    this.#options = options;
  }

  /** @throws Problem for what is wrong with the request itself */
  serve(exchange: Exchange, body: Uint8Array): void {
    const { maxValueBytes } = this.#options.limits();
    const { keyspace, timeoutMs, format, rules, parse } = readOperationsRequest(
      exchange,
      body,
      maxValueBytes,
    );
    const program = readProgram(parse(), rules);
    const id = idempotencyKey(exchange);
    const intent = { keyspace, program, timeoutMs, ...(id === undefined ? {} : { id }) };
    this.#options.router.execute(intent, (outcome) => this.#answer(exchange, format, outcome));
  }

  #answer(exchange: Exchange, format: Format, outcome: ProgramOutcome): void {
    const head = servedHead(outcome, this.#options.nodeName);
    if (outcome.kind === "failed") {
      exchange.fail(problemOf(outcome, head));
      return;
    }
    const { answer } = outcome;
    if (answer.kind !== "done") {
      exchange.fail(problemOfAnswer(answer, head));
      return;
    }
    const { succeeded } = answer;
    const results = answer.results.map((result) => resultFields(result, format.bytes));
    exchange.answer(200, `${head}Content-Type: ${format.type}\r\n`, format.write({ succeeded, results }));
  }
}

function problemOfAnswer(answer: Exclude<ProgramResult, { kind: "done" }>, head: string): Problem {
  if (answer.kind === "series")
    return new Problem("internal", "the shard did not apply the transaction atomically", { head });
  const { step, reason, revision, succeeded } = answer;
  const where = `${succeeded ? "then" : "else"}[${step}]`;
  const present = reason === "precondition_failed" ? { revision } : {};
  return new Problem(reason, `${where}: ${stepFailureTexts[reason]}`, {
    head,
    fields: { op: step, succeeded, ...present },
  });
}

const parts = ["if", "then", "else"];

/** @throws Problem; nothing was sent */
function readProgram(value: unknown, rules: OperationRules): Program {
  if (!isObject(value) || !Object.keys(value).every((name) => parts.includes(name)))
    throw new Problem("bad_request", 'the body must be {"if":[…],"then":[…],"else":[…]}');
  const [guards = [], steps = [], otherwise = []] = parts.map((name) => listIn(value, name));
  const length = guards.length + steps.length + otherwise.length;
  if (length === 0 || length > programStepsMax) {
    throw new Problem(
      "bad_request",
      `a transaction must have 1 to ${programStepsMax} conditions and operations, not ${length}`,
    );
  }
  return {
    guards: guards.map((guard, i) => within(`if[${i}]`, {}, () => readGuard(guard, rules))),
    steps: steps.map((step, i) => readStep(step, `then[${i}]`, i, rules)),
    otherwise: otherwise.map((step, i) => readStep(step, `else[${i}]`, i, rules)),
  };
}

function listIn(value: Readonly<Record<string, unknown>>, name: string): readonly unknown[] {
  const list = value[name] ?? [];
  if (Array.isArray(list)) return list;
  throw new Problem("bad_request", `${name} must be an array`);
}

function readStep(value: unknown, where: string, op: number, rules: OperationRules): Step {
  return within(where, { op }, () => {
    const { step } = readOperation(value, "an operation", rules);
    if (step instanceof Problem) throw step;
    return step;
  });
}

/** What is wrong with a part, told with its place. */
function within<T>(where: string, fields: Readonly<Record<string, unknown>>, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    throw new Problem(error.code, `${where}: ${error.message}`, { ...error.more, fields });
  }
}

/** @throws Problem */
function readGuard(value: unknown, { grant }: OperationRules): Guard {
  const fields = new OperationFields(value, ["key", ...guardKinds]);
  const key = fields.key();
  authorise(grant, "read", key);
  const [kind, ...others] = guardKinds.filter((name) => fields.has(name));
  if (kind === undefined || others.length > 0) {
    throw new Problem(
      "bad_request",
      `a condition must have a key and exactly one of ${guardKinds.join(", ")}`,
    );
  }
  if (kind === "revision") return { kind, key, revision: fields.integer(kind) };
  return kind === "value"
    ? { kind, key, value: fields.bytes(kind) }
    : { kind, key, exists: fields.truth(kind) };
}

const guardKinds = ["revision", "value", "exists"] as const;
