/**
 * Enforces the size limit of a keyspace (R85). Some work that frees space must write first, such as the claim
 * of a job. A router cannot tell whether a write makes the keyspace grow, so it admits the shapes of write
 * that such work has, and a reserve above the limit bounds what they can add.
 * @module
 */
import { addsData, type Condition, isDeletion, type TxnOp } from "#proto";
import type { Failure } from "../outcome.ts";
import type { RouteCache } from "../routes/route-cache.ts";
import type { TxnIntent } from "../txn.ts";
import type { TxnRequest } from "../txn-request.ts";
import { advancesPosition } from "./standby-gate.ts";

/** The reserve is this share of the limit, which covers the error of the estimated size. */
const reserveShare = 0.1;
/** The size lags, so the writes of about a second have exceeded even a small limit when it takes effect. */
const reserveBytesMin = 64 * 2 ** 20;
const lockValueBytesMax = 1_024;

/** Whether the operation creates a small key that expires, as a lock or a queue's worker does. */
function takesLock(op: TxnOp): boolean {
  if (op.kind !== "put" || !requiresAbsence(op.condition)) return false;
  const expires = op.lease !== undefined || op.lifetime?.kind === "for";
  return expires && op.value.length <= lockValueBytesMax;
}

/** Revision 0 stands for an absent key. */
function requiresAbsence({ match, noneMatch }: Condition = {}): boolean {
  return noneMatch === "any" || (typeof match === "object" && match.every((revision) => revision === 0));
}

function addsDataWithoutLock(op: TxnOp): boolean {
  return addsData(op) && !takesLock(op);
}

/**
 * Rejects a transaction if either branch adds data to a keyspace that has reached its size limit. A lock, and
 * a branch that also deletes a key of that keyspace, pass until the reserve is used up. A standby's replayer
 * is exempt, because a standby must hold whatever its source holds.
 */
export function sizeLimitFailure(
  cache: Pick<RouteCache, "keyspace">,
  intent: TxnIntent,
): Failure | undefined {
  const { txn, addsNoData } = intent;
  const failure = failureIn(cache, intent, txn.then) ?? failureIn(cache, intent, txn.else);
  return failure === undefined || addsNoData === true || advancesPosition(txn) ? undefined : failure;
}

function failureIn(
  cache: Pick<RouteCache, "keyspace">,
  { txn, keyspace }: TxnIntent,
  branch: TxnRequest["then"],
): Failure | undefined {
  let deletesIn: ReadonlySet<string> | undefined;
  for (const op of branch) {
    if (!addsData(op)) continue;
    const name = op.keyspace ?? keyspace;
    const limit = cache.keyspace(name)?.descriptor.sizeLimit;
    if (limit?.fullBytes === undefined) continue;
    const { fullBytes, maxBytes } = limit;
    // Independent operations share a request only by chance.
    deletesIn ??= txn.mode === "independent" ? new Set() : keyspacesOfDeletes(branch, keyspace);
    const reserveBytes = Math.max(reserveBytesMin, Math.floor(maxBytes * reserveShare));
    const hasReserve = fullBytes < maxBytes + reserveBytes;
    if (hasReserve && (takesLock(op) || deletesIn.has(name))) continue;
    const size = `keyspace ${name} holds about ${fullBytes} bytes, and its limit max_bytes is ${maxBytes}`;
    const reserve = hasReserve ? "" : `; its reserve of ${reserveBytes} more bytes is used up too`;
    const detail = `${size}${reserve}: delete keys, or raise the limit`;
    return { kind: "failed", code: "keyspace_full", detail, outcome: "not_applied", attempts: 0 };
  }
  return undefined;
}

function keyspacesOfDeletes(branch: TxnRequest["then"], own: string): Set<string> {
  return new Set(branch.filter(isDeletion).map(({ keyspace = own }) => keyspace));
}

/**
 * For independent operations that a size limit has rejected together, although some may pass alone.
 * @returns the test for those that are certainly rejected; undefined if the outcome is that of them all
 */
export function rejectedAmong(
  outcome: { readonly kind: string; readonly code?: string },
  ops: readonly TxnOp[],
): ((op: TxnOp) => boolean) | undefined {
  if (outcome.code !== "keyspace_full") return undefined;
  const isRejected = ops.some(addsDataWithoutLock) ? addsDataWithoutLock : addsData;
  return ops.every(isRejected) ? undefined : isRejected;
}
