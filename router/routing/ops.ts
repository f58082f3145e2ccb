import {
  batchIdempotencyKey,
  equalBytes,
  type Txn,
  type TxnOp,
  type TxnOpFailure,
  type TxnOpResult,
} from "#proto";
import type { Clock } from "#runtime";
import { rejectedAmong } from "./core/admission/size-gate.ts";
import type { ReadSpec } from "./core/calls/replica-read-call.ts";
import type { Failure, Served, TxnOutcome } from "./core/outcome.ts";
import { isFailure, type Procedure, run, wait } from "./core/procedure.ts";
import type { RouteCache } from "./core/routes/route-cache.ts";
import type { TxnIntent } from "./core/txn.ts";
import { derivedIdempotencyKey } from "./core/write-identity.ts";
import { writeByShard } from "./data/bulk-writes.ts";
import type { Router } from "./router.ts";

/** The outcome of one independent operation. */
export type OpOutcome = (Served & TxnOpResult) | Failure;

export interface OpsRequest extends Omit<TxnIntent, "txn"> {
  /** Without `spansShards`, all in one shard, or else the outcome is `cross_shard`. */
  readonly ops: readonly TxnOp[];
  /** Applies if all operations are gets of one shard. Linearizable by default. */
  readonly freshness?: ReadSpec;
}

const linearizable: ReadSpec = { consistency: "linearizable" };
const none = [] as const;

/**
 * Runs independent operations in order, as one request. If all are gets of one shard, they bypass the log,
 * and those of one key share one read.
 * @param done - called once for each operation
 */
export function executeOps(
  router: Pick<Router, "read" | "execute">,
  request: OpsRequest,
  done: (outcome: OpOutcome, index: number) => void,
): void {
  const { keyspace, ops, timeoutMs, requester, spansShards, freshness = linearizable } = request;
  const first = ops[0];
  if (first !== undefined && spansShards !== true && ops.every(({ kind }) => kind === "get")) {
    const other = ops.findIndex(({ key }) => key !== first.key && !equalBytes(key, first.key));
    const shared = other < 0 ? ops.length : other;
    const onRead = (outcome: OpOutcome): void => {
      // A failure also ends the later gets, or each would wait for a timeout of its own.
      const ended = outcome.kind === "failed" ? ops.length : shared;
      for (let i = 0; i < ended; i++) done(outcome, i);
      if (ended === ops.length) return;
      // The next key is read afterwards, so that it shows no older state (R133).
      const rest = { keyspace, ops: ops.slice(shared), timeoutMs, requester, freshness };
      executeOps(router, rest, (own, i) => done(own, shared + i));
    };
    router.read({ keyspace, key: first.key, timeoutMs, ...freshness, requester }, onRead, shared);
    return;
  }
  const { id, owner, client, attribution, isRebuild, onCommitted } = request;
  const txn = { if: none, then: ops, else: none, mode: "independent" } as const;
  const intent = {
    keyspace,
    txn,
    timeoutMs,
    id,
    owner,
    client,
    attribution,
    isRebuild,
    requester,
    spansShards,
    onCommitted,
  };
  router.execute(intent, (given) => {
    const outcome = given.kind === "aborted" && spansShards === true ? tooMuchRead : given;
    const isRejected = rejectedAmong(outcome, ops) ?? rejectedByStandby(outcome, ops);
    if (isRejected !== undefined) {
      const others = ops.flatMap((op, i) => (isRejected(op) ? [] : [i]));
      const rest = { ...request, ops: ops.filter((op) => !isRejected(op)), freshness: linearizable };
      for (const [i, op] of ops.entries()) if (isRejected(op)) done(outcomeOfOp(outcome, i), i);
      executeOps(router, rest, (own, i) => done(own, others[i] ?? 0));
      return;
    }
    for (let i = 0; i < ops.length; i++) done(outcomeOfOp(outcome, i), i);
  });
}

/** The only cause for which independent operations in several shards abort. */
const tooMuchRead: Failure = {
  kind: "failed",
  code: "request_too_large",
  detail: "the values read exceed 4 MiB in total",
  outcome: "not_applied",
  attempts: 1,
};

/** A standby rejects only the writes of a request, and serves the gets that share it. */
function rejectedByStandby(outcome: TxnOutcome, ops: readonly TxnOp[]): ((op: TxnOp) => boolean) | undefined {
  const isWrite = ({ kind }: TxnOp): boolean => kind !== "get";
  return outcome.kind === "failed" && outcome.code === "standby" && !ops.every(isWrite) ? isWrite : undefined;
}

interface BulkAccess {
  readonly router: Pick<Router, "execute">;
  readonly clock: Clock;
  readonly cache: Pick<RouteCache, "keyspace" | "lookup">;
}

interface BulkRequest
  extends Pick<TxnIntent, "keyspace" | "timeoutMs" | "attribution" | "isRebuild" | "requester"> {
  /** Puts without a lease, and deletes. No two have the same key. */
  readonly ops: readonly TxnOp[];
}

/**
 * Runs each operation as a transaction of its own, in few commands per shard. The operations of one command
 * wait for each other's locks, and fail together.
 * @param done - called once for each operation
 */
export function executeInBulk(
  { router, clock, cache }: BulkAccess,
  { keyspace, ops, timeoutMs, attribution, isRebuild, requester }: BulkRequest,
  done: (outcome: OpOutcome, op: TxnOp) => void,
): void {
  const deadlineMs = clock.nowMs() + timeoutMs;
  const command = (txn: Txn): Procedure<TxnOutcome> =>
    wait((executed) => {
      const leftMs = Math.max(1, deadlineMs - clock.nowMs());
      router.execute({ keyspace, txn, attribution, isRebuild, requester, timeoutMs: leftMs }, executed);
    });
  run(writeByShard(cache, keyspace, ops, command), (outcomes) => {
    for (const { ops: some, outcome } of isFailure(outcomes) ? [{ ops, outcome: outcomes }] : outcomes)
      for (const [i, op] of some.entries()) done(outcomeOfOp(outcome, i), op);
  });
}

interface GroupRequest extends BulkRequest {
  /** The idempotency key of the batch. */
  readonly id: string | undefined;
  /** The position of the group's first operation in the batch. */
  readonly start: number;
}

/**
 * Runs a group of a batch as one command with one idempotency record (ADR 88). If the shard of the first key
 * lacks another key, it records `cross_shard`, and each operation runs alone. Only that record may decide,
 * never the route cache: every retry then takes the same path, even after a split or a merge (R22).
 * @param done - called once for each operation, with its position in the batch
 */
export function executeGroup(
  { router, clock }: { readonly router: Pick<Router, "execute" | "stats">; readonly clock: Clock },
  { keyspace, ops, start, id: batchId, timeoutMs, attribution, isRebuild, requester }: GroupRequest,
  done: (outcome: OpOutcome, position: number) => void,
): void {
  const deadlineMs = clock.nowMs() + timeoutMs;
  const intentOf = (some: readonly TxnOp[], id: string | undefined): TxnIntent => ({
    keyspace,
    txn: { if: none, then: some, else: none, mode: "independent" },
    id,
    attribution,
    isRebuild,
    requester,
    timeoutMs: Math.max(1, deadlineMs - clock.nowMs()),
  });
  const executeEach = (): void => {
    for (const [i, op] of ops.entries()) {
      const id = batchId && batchIdempotencyKey(batchId, start + i);
      router.execute(intentOf([op], id), (outcome) => done(outcomeOfOp(outcome, 0), start + i));
    }
  };
  if (ops.length === 1) return executeEach();
  const groupId = batchId && derivedIdempotencyKey(batchId, Buffer.from(`group ${start}`));
  router.execute(intentOf(ops, groupId), (outcome) => {
    if (outcome.kind === "failed" && outcome.code === "cross_shard") return executeEach();
    // Each operation counts as a write, as it does without groups.
    router.stats.writes += ops.length - 1;
    for (const i of ops.keys()) done(outcomeOfOp(outcome, i), start + i);
  });
}

/** Selects one operation's outcome. One that is aborted is alone in its request. */
function outcomeOfOp(outcome: TxnOutcome, index: number): OpOutcome {
  if (outcome.kind === "failed") {
    const known = outcome.knownResults?.[index];
    return known === undefined ? outcome : { attempts: outcome.attempts, ...known };
  }
  const { shard, servedBy, attempts, replayed } = outcome;
  const result = outcome.kind === "applied" ? outcome.results[index] : outcome.rejection;
  return { shard, servedBy, attempts, replayed, ...(result ?? noResult) };
}

const detail = "the shard's response has no result for this operation";
const noResult = { kind: "failed", code: "internal", detail, outcome: "unknown" } as const;

/** The error message for each reason why an operation can fail. */
export const opFailureTexts: Readonly<Record<TxnOpFailure, string>> = {
  precondition_failed: "the condition is not met",
  not_found: "the key does not exist",
  not_a_number: "the value is not a decimal integer",
  out_of_range: "the result would exceed ±(2^53 − 1)",
  request_too_large: tooMuchRead.detail,
  value_too_large: "the value would exceed the size limit",
};
