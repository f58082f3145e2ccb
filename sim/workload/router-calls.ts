import {
  emptyTxn,
  lifetimeOf,
  noBytes,
  type StoredValue,
  type Txn,
  type TxnOp,
  type TxnOpResult,
} from "#proto";
import {
  executeOps,
  type KeyOwner,
  type OpOutcome,
  type ReadOutcome,
  type Router,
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
  const write = (op: TxnOp): void =>
    executeOps(router, { ...target, ...identity, ops: [op] }, (outcome) => done(responseOfWrite(outcome)));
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
  const txn = txnOf(isSingle ? { kind: "transaction", parts: [{ key, call }] } : call);
  const intent = { keyspace: "default", txn, timeoutMs, ...identity };
  router.execute(intent, (outcome) => {
    const response = responseOfTxn(outcome);
    if (isSingle && response.kind === "applied") done(response.responses[0] ?? { kind: "unknown" });
    else done(isSingle && response.kind === "stopped" ? response.cause : response);
  });
}

function txnOf({ condition, parts }: Transaction): Txn {
  return {
    ...emptyTxn,
    if:
      condition === undefined
        ? []
        : [{ kind: "revision", key: keyOf(condition.key), revision: condition.revision }],
    then: parts.map(({ key, call }) => txnOpOf(keyOf(key), call)),
    else: parts.map(({ key }) => ({ kind: "get", key: keyOf(key) })),
  };
}

/** Converts a call to an operation. Every other key uses the extended encoding, to cover both. */
export function txnOpOf(key: Uint8Array, call: KeyCall): TxnOp {
  const encoding = (key.at(-1) ?? 0) % 2 === 1 ? ({ isExtended: true } as const) : {};
  if (call.kind === "touch")
    return { kind: "touch", key, lifetime: { kind: "for", ms: call.ttlMs }, ...encoding };
  if (call.kind !== "put") return { ...call, key };
  const { value, ttlMs, condition } = call;
  const content = { value: bytesOfValue(value), contentType: typeOfValue(value) };
  return { kind: "put", key, ...content, lifetime: lifetimeOf(ttlMs), condition, ...encoding };
}

/** The owner of a transaction's idempotency key, as the HTTP layer finds it for a token without limits. */
export function ownerOf(key: string): KeyOwner {
  return {
    key,
    view: noBytes,
    tenants: ["[]"],
    formerKey: key,
    formerName: key,
    isAttempt: false,
    isKeyRoute: false,
  };
}

export function keyOf(key: string): Uint8Array {
  return new Uint8Array(Buffer.from(key, "latin1"));
}

function responseOfWrite(outcome: OpOutcome): CallResponse {
  switch (outcome.kind) {
    case "put":
      return { kind: "put", revision: outcome.revision };
    case "deleted":
      return { kind: "deleted", deleted: outcome.deleted, revision: outcome.revision };
    case "rejected":
      return responseOfOp(outcome);
    default:
      return {
        kind: outcome.kind === "failed" && outcome.outcome === "not_applied" ? "notApplied" : "unknown",
      };
  }
}

function responseOfTxn(outcome: TxnOutcome): CallResponse {
  if (outcome.kind === "failed") {
    if (outcome.code === "idempotency_conflict")
      throw new Violation("one response per idempotency key", outcome.detail);
    return { kind: outcome.outcome === "not_applied" ? "notApplied" : "unknown" };
  }
  if (outcome.kind === "aborted")
    return { kind: "stopped", part: outcome.index, cause: responseOfOp(outcome.rejection) };
  return { kind: "applied", held: outcome.succeeded, responses: outcome.results.map(responseOfOp) };
}

/**
 * Maps every rejection except a missing key to a failed condition. If the call had none, the checker rejects
 * the history.
 */
export function responseOfOp(result: TxnOpResult): KeyResponse {
  if (result.kind === "rejected")
    return result.reason === "not_found"
      ? { kind: "absent" }
      : { kind: "conditionFailed", revision: result.revision };
  return result.kind === "found" ? responseOfStored(result.stored) : result;
}

export function responseOfStored(stored: StoredValue): KeyResponse {
  const { revision, expiresMs } = stored;
  const expiry = expiresMs === undefined ? {} : { expiresMs };
  return { kind: "found", revision, value: valueIn(stored), ...expiry };
}

function responseOfRead(outcome: ReadOutcome): CallResponse {
  if (outcome.kind === "failed") return { kind: "noResponse" };
  const staleness = outcome.stalenessMs === undefined ? {} : { stalenessMs: outcome.stalenessMs };
  const response: KeyResponse =
    outcome.kind === "absent" ? { kind: "absent" } : responseOfStored(outcome.stored);
  return { ...response, ...staleness };
}
