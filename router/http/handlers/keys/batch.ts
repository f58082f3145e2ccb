import { type Attribution, batchIdempotencyKey, hasLease, type TxnOpSuccess } from "#proto";
import {
  executeGroup,
  executeInBulk,
  executeOps,
  type Failure,
  type OpOutcome,
  type ReadPermit,
  type ReadSpec,
  subjectOf,
} from "#router/routing";
import { Problem, problemFields } from "../../api/problem.ts";
import { readAttribution } from "../../request/attribution.ts";
import { type BatchGroup, bulkOpsOf, readGroups } from "../../request/batch-groups.ts";
import { overBudget } from "../../request/body.ts";
import { readFreshness } from "../../request/data-request.ts";
import type { Format } from "../../request/formats.ts";
import { idempotencyKey } from "../../request/idempotency-key.ts";
import { isObject } from "../../request/operation-fields.ts";
import { type Operation, readOperation, readOperationsRequest } from "../../request/operations.ts";
import { badParameter } from "../../request/query.ts";
import { hasSwitch } from "../../request/switches.ts";
import type { Exchange } from "../../server/exchange.ts";
import type { HandlerContext } from "../context.ts";
import { problemOf, problemOfRejection, ServedByMany } from "../failures.ts";
import { keysChangedBy, resultFields } from "../results.ts";
import { KeyScheduler, readsMaxOf, type Task } from "./sequence.ts";

const operationsMax = 1_000;
/** The limit on the total encoded size of the values that one batch reads. */
const readBytesMax = 16 * 1024 * 1024;

/**
 * `POST /v1/batch`: many independent operations in one request.
 * @throws Problem if the request as a whole is invalid
 */
export function serveBatch(exchange: Exchange, body: Uint8Array, context: HandlerContext): void {
  const { maxValueBytes } = context.limits();
  const { keyspace, query, timeoutMs, format, rules, parse } = readOperationsRequest(
    exchange,
    body,
    maxValueBytes,
  );
  const id = idempotencyKey(exchange);
  const attribution = readAttribution(exchange);
  const isBulk = hasSwitch(exchange, "Kvorum-Bulk", "1");
  const freshness = readFreshness(query);
  const operations = listOf(parse()).map((value, i) => readOperation(value, `ops[${i}]`, rules));
  const sizes = query.take("groups");
  const groups = sizes === undefined ? undefined : readGroups(sizes, operations);
  exchange.countOperations(operations.length);
  const isRead = operations.every(({ name }) => name === "get");
  if (isRead) exchange.serveAgain = () => serveBatch(exchange, body, context);
  else if (freshness.snapshot !== undefined || freshness.at !== undefined)
    throw badParameter(freshness.at === undefined ? "snapshot" : "at", "the batch may contain only gets");
  const request = { exchange, format, operations, keyspace, timeoutMs, id, attribution, freshness };
  const batch = new Batch(context, { ...request, isBulk, groups, isRebuild: exchange.isRebuild });
  if (isRead) return batch.startReads();
  const isWrite = ({ op }: Operation): boolean => !(op instanceof Problem) && op.kind !== "get";
  if (exchange.audit && operations.some(isWrite) && exchange.audit.holds(() => batch.start())) return;
  batch.start();
}

/** @throws Problem */
function listOf(value: unknown): readonly unknown[] {
  const ops = isObject(value) && Object.keys(value).length === 1 ? value["ops"] : undefined;
  if (!Array.isArray(ops)) throw new Problem("bad_request", 'the body must be {"ops":[…]}');
  if (ops.length <= operationsMax) return ops;
  throw new Problem("bad_request", `a batch can have at most ${operationsMax} operations, not ${ops.length}`);
}

/** The key up to its last `/` or `:`. Values under one such prefix tend to have similar sizes. */
function folderOf(key: Uint8Array): Uint8Array {
  return key.subarray(0, Math.max(key.lastIndexOf(0x2f), key.lastIndexOf(0x3a)) + 1);
}

interface BatchRequest {
  readonly exchange: Exchange;
  readonly format: Format;
  readonly operations: readonly Operation[];
  readonly keyspace: string;
  readonly timeoutMs: number;
  readonly id: string | undefined;
  readonly attribution: Attribution | undefined;
  readonly freshness: ReadSpec;
  readonly isBulk: boolean;
  readonly isRebuild: boolean;
  readonly groups: readonly BatchGroup[] | undefined;
}

/** One batch in flight. */
class Batch {
  readonly #context: HandlerContext;
  readonly #request: BatchRequest;
  readonly #deadlineMs: number;
  readonly #sequence: KeyScheduler<number>;
  /** Already encoded in the response's format. */
  readonly #results: (string | Uint8Array)[];
  readonly #served = new ServedByMany();
  #failure: Failure | undefined;
  #remaining: number;
  #readBytes = 0;
  /** The response does not fit the memory limit. A new `Batch` serves the request later. */
  #isDeferred = false;
  /** Set in a batch of gets. */
  #permit: ReadPermit | undefined;

  constructor(context: HandlerContext, request: BatchRequest) {
    this.#context = context;
    this.#request = request;
    this.#deadlineMs = context.clock.nowMs() + request.timeoutMs;
    this.#results = new Array(request.operations.length);
    this.#remaining = request.operations.length;
    this.#sequence = new KeyScheduler({
      readsMax: readsMaxOf(context.limits()),
      // With an idempotency key each operation needs its own record, because a retry may find only some of
      // them applied. A put with a lease is a transaction of its own.
      joins: (task, op) =>
        request.id === undefined &&
        !task.isRead &&
        op.kind !== "get" &&
        !hasLease(op) &&
        !hasLease(task.ops[0]),
      begin: (task) => this.#begin(task),
    });
  }

  /** Starts a batch of gets. It waits like a scan if the last one under the same prefix was large (R90). */
  startReads(): void {
    const { exchange, operations, keyspace, timeoutMs } = this.#request;
    const first = operations[0]?.op;
    if (first === undefined || first instanceof Problem) return this.start();
    this.#context.router.largeReads.admitIfLarge({
      subject: subjectOf("batch", keyspace, folderOf(first.key)),
      timeoutMs,
      isAbandoned: () => exchange.hasClientEnded(),
      requester: exchange,
      start: (permit) => {
        this.#permit = permit;
        this.start();
      },
      reject: (failure) => exchange.fail(problemOf(failure, "")),
    });
  }

  start(): void {
    const { operations, keyspace, timeoutMs, id, attribution, groups, isRebuild } = this.#request;
    const requester = this.#request.exchange;
    if (groups !== undefined) {
      const take = (outcome: OpOutcome, position: number): void => this.#take(position, outcome);
      for (const group of groups)
        executeGroup(
          this.#context,
          { ...group, keyspace, timeoutMs, id, attribution, isRebuild, requester },
          take,
        );
      return;
    }
    const bulk = this.#request.isBulk && id === undefined ? bulkOpsOf(operations) : undefined;
    if (bulk !== undefined) {
      const positions = new Map(bulk.map((op, position) => [op, position]));
      const request = { keyspace, ops: bulk, timeoutMs, attribution, isRebuild, requester };
      executeInBulk(this.#context, request, (outcome, op) => this.#take(positions.get(op) ?? 0, outcome));
      return;
    }
    for (const [position, { op }] of operations.entries()) {
      if (op instanceof Problem) this.#fail(position, op);
      else this.#sequence.add(op, position);
    }
    this.#sequence.startReady();
    if (operations.length === 0) this.#respond();
  }

  #begin(task: Task<number>): void {
    if (this.#isDeferred) return;
    const { router, clock } = this.#context;
    const { keyspace, id: batchId, attribution, freshness, isRebuild } = this.#request;
    const requester = this.#permit ?? this.#request.exchange;
    const timeoutMs = Math.floor(this.#deadlineMs - clock.nowMs());
    const { ops, slots } = task;
    let open = ops.length;
    const done = (outcome: OpOutcome, index: number): void => {
      this.#take(slots[index] ?? 0, outcome);
      open -= 1;
      if (open === 0) this.#sequence.finished(task);
    };
    const id = batchId === undefined ? undefined : batchIdempotencyKey(batchId, slots[0] ?? 0);
    if (timeoutMs >= 1)
      executeOps(
        router,
        { keyspace, ops, timeoutMs, id, attribution, freshness, isRebuild, requester },
        done,
      );
    else for (const index of ops.keys()) done(noTimeLeft, index);
  }

  #take(index: number, outcome: OpOutcome): void {
    if (outcome.kind === "failed") this.#permit?.countFailure();
    this.#permit?.countValue(outcome.kind === "found" ? outcome.stored.value.length : 0);
    // The results so far count as well, since they reach the socket only with the last one.
    if (outcome.kind === "found" && !this.#isDeferred)
      this.#isDeferred = !this.#request.exchange.admitRead(this.#readBytes + outcome.stored.value.length);
    if (this.#isDeferred) {
      this.#results.length = 0;
      this.#permit?.release();
      return;
    }
    this.#served.add(outcome);
    const { audit } = this.#request.exchange;
    if (outcome.kind === "failed") audit?.failed(outcome.code, outcome.outcome);
    else audit?.note({ count: keysChangedBy(outcome) });
    if (outcome.kind === "failed") this.#failure ??= outcome;
    if (outcome.kind === "rejected") this.#fail(index, problemOfRejection(outcome, ""));
    else if (outcome.kind === "failed") this.#fail(index, problemOf(outcome, ""));
    else this.#succeed(index, outcome);
  }

  #succeed(index: number, result: TxnOpSuccess): void {
    const { exchange, format } = this.#request;
    const written = format.write(resultFields(result, format.bytes));
    if (result.kind === "found") {
      const { limits } = this.#context;
      this.#readBytes += written.length;
      if (this.#readBytes > readBytesMax) {
        this.#readBytes -= written.length;
        this.#fail(
          index,
          new Problem("request_too_large", `the values read by this batch exceed ${readBytesMax} bytes`),
        );
        return;
      }
      if (!exchange.reserve(written.length, limits().maxInflightBytes)) {
        this.#fail(index, overBudget());
        return;
      }
    }
    this.#finish(index, written);
  }

  #fail(index: number, problem: Problem): void {
    const { exchange, format, operations } = this.#request;
    const isRead = operations[index]?.name === "get";
    const outcome = isRead ? undefined : (problem.more.outcome ?? "not_applied");
    const error = problemFields(problem, exchange.requestId, outcome, exchange.headers);
    this.#finish(index, format.write({ error }));
  }

  #finish(index: number, written: string | Uint8Array): void {
    this.#results[index] = written;
    this.#remaining -= 1;
    if (this.#remaining === 0) this.#respond();
  }

  #respond(): void {
    const { exchange, format } = this.#request;
    const head = this.#served.head(this.#context.nodeName);
    // If no shard was contacted, the whole request fails: for example, the keyspace is missing or the node is
    // stopping.
    if (this.#failure !== undefined && this.#served.attempts === 0)
      exchange.fail(problemOf(this.#failure, head));
    else exchange.respond(200, `${head}Content-Type: ${format.type}\r\n`, format.results(this.#results));
    this.#permit?.release();
  }
}

/** The outcome of an operation whose predecessors on the same key used up the timeout. */
const noTimeLeft: OpOutcome = {
  kind: "failed",
  code: "unavailable",
  detail: "the timeout expired before this operation could start",
  outcome: "not_applied",
  attempts: 0,
};
