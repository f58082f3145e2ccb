import type { StoredValue, Txn, TxnOp, TxnOpRejection, TxnOpResult } from "#proto";
import {
  executeSteps,
  type ReadOutcome,
  type Router,
  type StepOutcome,
  type TxnIntent,
  type TxnOutcome,
} from "#router/routing";
import type { Call, CallResponse, KeyCall, KeyResponse, Transaction, WriteCall } from "../checker/history.ts";
import { bytesOfValue, typeOfValue, valueIn } from "../checker/values.ts";
import { Violation } from "../checker/violation.ts";

type Identity = Pick<TxnIntent, "id" | "client">;

/** Calls a router as the HTTP layer would, and translates the outcome into a history response. */
export function submitCall(
  router: Router,
  key: string,
  call: Call,
  timeoutMs: number,
  done: (response: CallResponse) => void,
  identity: Identity = {},
): void {
  const target = { keyspace: "default", key: keyOf(key), timeoutMs };
  const onRead = (outcome: ReadOutcome): void => done(responseOfRead(outcome));
  const write = (step: TxnOp): void =>
    executeSteps(router, { ...target, ...identity, steps: [step] }, (outcome) =>
      done(responseOfWrite(outcome)),
    );
  switch (call.kind) {
    case "get":
      return router.read({ ...target, consistency: "linearizable" }, onRead);
    case "leaderGet":
      return router.read({ ...target, consistency: "leader" }, onRead);
    case "staleGet": {
      const { kind: _, ...bounds } = call;
      return router.read({ ...target, consistency: "stale", ...bounds }, onRead);
    }
    case "delete":
      return write({ ...call, key: target.key });
    case "put": {
      const { value, ttlMs, ...rest } = call;
      if (ttlMs !== undefined) break;
      return write({ ...rest, key: target.key, value: bytesOfValue(value), contentType: typeOfValue(value) });
    }
    default:
  }
  submitTransaction(router, key, call, timeoutMs, done, identity);
}

/** Submits a write as a transaction, which is the only form that some writes have. */
export function submitTransaction(
  router: Router,
  key: string,
  call: WriteCall,
  timeoutMs: number,
  done: (response: CallResponse) => void,
  identity: Identity,
): void {
  const isSingle = call.kind !== "transaction";
  const program = txnOf(isSingle ? { kind: "transaction", parts: [{ key, call }] } : call);
  const intent = { keyspace: "default", program, timeoutMs, ...identity };
  router.execute(intent, (outcome) => {
    const response = responseOfTxn(outcome);
    if (isSingle && response.kind === "ran") done(response.responses[0] ?? { kind: "unknown" });
    else done(isSingle && response.kind === "stopped" ? response.cause : response);
  });
}

function txnOf({ guard, parts }: Transaction): Txn {
  return {
    guards:
      guard === undefined ? [] : [{ kind: "revision", key: keyOf(guard.key), revision: guard.revision }],
    steps: parts.map(({ key, call }) => txnOpOf(keyOf(key), call)),
    otherwise: parts.map(({ key }) => ({ kind: "get", key: keyOf(key) })),
  };
}

/** Converts a call to a transaction op. Every other key uses the equivalent op of the Redis API, to cover both. */
export function txnOpOf(key: Uint8Array, call: KeyCall): TxnOp {
  const isForRedis = (key.at(-1) ?? 0) % 2 === 1;
  if (call.kind === "touch" && isForRedis)
    return { kind: "expire", key, lifetime: { kind: "for", ms: call.ttlMs } };
  if (call.kind !== "put") return { ...call, key };
  const { value, ...rest } = call;
  const put = { ...rest, key, value: bytesOfValue(value), contentType: typeOfValue(value) };
  if (!isForRedis) return put;
  const { ttlMs, ...replacement } = put;
  const lifetime =
    ttlMs === undefined ? ({ kind: "endless" } as const) : ({ kind: "for", ms: ttlMs } as const);
  return { ...replacement, kind: "replace", lifetime };
}

export function keyOf(key: string): Uint8Array {
  return new Uint8Array(Buffer.from(key, "latin1"));
}

function responseOfWrite(outcome: StepOutcome): CallResponse {
  switch (outcome.kind) {
    case "put":
      return { kind: "put", revision: outcome.revision };
    case "deleted":
      return { kind: "deleted", deleted: outcome.deleted, revision: outcome.revision };
    case "precondition_failed":
      return { kind: "conditionFailed", revision: outcome.revision };
    default:
      return {
        kind: outcome.kind === "failed" && outcome.outcome === "not_applied" ? "notApplied" : "unknown",
      };
  }
}

function responseOfTxn(outcome: TxnOutcome): CallResponse {
  if (outcome.kind !== "ran") {
    if (outcome.code === "idempotency_conflict")
      throw new Violation("one response per idempotency key", outcome.detail);
    return { kind: outcome.outcome === "not_applied" ? "notApplied" : "unknown" };
  }
  const { answer: response } = outcome;
  if (response.kind === "done")
    return { kind: "ran", held: response.succeeded, responses: response.results.map(responseOfOp) };
  if (response.kind !== "failed") return { kind: "notApplied" };
  return { kind: "stopped", part: response.step, cause: responseOfRejection(response) };
}

/**
 * Maps every rejection except a missing key to a failed condition. If the call had none, the checker rejects the
 * history.
 */
export function responseOfRejection({
  reason,
  revision,
}: Pick<TxnOpRejection, "reason" | "revision">): KeyResponse {
  return reason === "not_found" ? { kind: "absent" } : { kind: "conditionFailed", revision };
}

export function responseOfOp(result: TxnOpResult): KeyResponse {
  return result.kind === "found" ? responseOfStored(result.stored) : result;
}

export function responseOfStored(stored: StoredValue): KeyResponse {
  const { revision, expiresMs } = stored;
  const expiry = expiresMs === undefined ? {} : { expiresMs };
  return { kind: "found", revision, value: valueIn(stored), ...expiry };
}

function responseOfRead(outcome: ReadOutcome): CallResponse {
  if (outcome.kind === "failed") return { kind: "noAnswer" };
  const staleness = outcome.stalenessMs === undefined ? {} : { stalenessMs: outcome.stalenessMs };
  const response: KeyResponse =
    outcome.kind === "absent" ? { kind: "absent" } : responseOfStored(outcome.stored);
  return { ...response, ...staleness };
}
