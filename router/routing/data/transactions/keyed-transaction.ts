/**
 * A transaction, or a single write, under a caller's idempotency key (R70, ADR 138). It carries a claim of
 * that key, which lies in the request's keyspace and depends on no data key, so two requests meet there. The
 * transaction's own home decides it, and stores the result for the retries of that one request.
 * @module
 */
import { createHash } from "node:crypto";
import {
  type Branch,
  concatBytes,
  type Fingerprint,
  fingerprintOf,
  keyBytesMax,
  noBytes,
  noFingerprint,
  timeOfId,
} from "#proto";
import { type Failure, isIdempotencyConflict, isUsedKey, type TxnOutcome } from "../../core/outcome.ts";
import { type Procedure, rejection } from "../../core/procedure.ts";
import { encodedIn } from "../../core/routes/route-map.ts";
import { derivedIdempotencyKey } from "../../core/write-identity.ts";
import { Coordinator, type CoordinatorSpec, undecided } from "./coordinator.ts";
import { checkFormerUpdate, formerHomeOf, mayHaveFormerRecords } from "./former-records.ts";
import { encodeRequest, type LocatedClaim } from "./plan.ts";
import { type Coordination, emptyDecide, type KeyedRequest } from "./scope.ts";
import { failedVote } from "./tally.ts";

/** The hex digits of a claim's key. Claims with equal digits only wait for each other's locks. */
const claimDigits = 12;

export function* runKeyed(through: Coordination, request: KeyedRequest): Procedure<TxnOutcome> {
  const { spec, id, owner, keyspace } = request;
  const hasClaims = keyspace.descriptor.claimsSinceMicros !== undefined;
  if (!hasClaims && owner.isKeyRoute) return yield* request.runAtFirstKey();
  const encoded = encodeRequest(spec.txn);
  const fingerprint = fingerprintOf(encoded);
  const claim = hasClaims ? claimOf(request, fingerprint) : undefined;
  const abortId = owner.isAttempt ? abortIdOf(id, fingerprint) : undefined;
  const record = yield* recordOf(through, request, encoded);
  const outcome = yield* record === undefined
    ? request.runAtFirstKey()
    : new Coordinator(through.context, through.sender, { ...spec, ...record, claim, abortId }).run();
  if (claim === undefined || outcome.kind !== "failed") return outcome;
  // A full shard rejects the record of a repeat's new data key before it looks at the claim.
  const mayBeUsed = outcome.code === "too_many_idempotency_keys" || isUsedKey(outcome);
  return mayBeUsed ? yield* withCertainty(through, request, claim, outcome) : outcome;
}

/**
 * Chooses where the result is recorded, and under which id.
 * @returns undefined if the request already has a record at its first key
 */
function* recordOf(
  through: Coordination,
  request: KeyedRequest,
  encoded: Uint8Array,
): Procedure<Partial<CoordinatorSpec> | undefined> {
  const { spec, id, owner, keyspace, attribution } = request;
  const isRecent = mayHaveFormerRecords(through, request);
  if (spec.txn.request.mode === "independent") {
    if (isRecent) yield* checkFormerUpdate(through, request);
    // The record is the one that the write has without a claim, so either form replays the other.
    const txn = { ...spec.txn, request: { ...spec.txn.request, mode: "atomic" } } as const;
    const identity = { id: owner.key, ...(attribution?.isPurge && { attribution }) };
    return { txn, fingerprint: fingerprintOf(encoded), identity };
  }
  if (isRecent) {
    const home = yield* formerHomeOf(through, request);
    return home && { home, identity: { id: owner.isAttempt ? owner.formerKey : id } };
  }
  // The id covers the whole request, so only a request that is allowed the same keys can find the record. The
  // home may be in another keyspace, and a record without a fingerprint counts towards no limit there.
  const name = JSON.stringify([keyspace.descriptor.id, owner.isAttempt ? "" : id, owner.view.length]);
  const recordId = recordIdOf(owner.key, name, concatBytes(owner.view, encoded));
  return { fingerprint: noFingerprint, identity: { id: recordId } };
}

/** The key starts with the view's prefix, so it usually lies in the shard of the view's keys. */
function claimOf({ spec, owner, keyspace }: KeyedRequest, fingerprint: Fingerprint): LocatedClaim {
  const { key, view, tenants } = owner;
  const digits = createHash("sha256").update(key).digest("hex").slice(0, claimDigits);
  const place = concatBytes(view.subarray(0, keyBytesMax - claimDigits), Buffer.from(digits));
  const ids = tenants.map((tenant) => recordIdOf(key, `claim ${tenant}`, view));
  const writes = (branch: Branch): boolean => spec.txn.request[branch].some(({ kind }) => kind !== "get");
  const branches = (["then", "else"] as const).filter(writes);
  return { keyspace, key: encodedIn(keyspace, place), ids, branches, fingerprint };
}

/** Adds to a rejection whether the key has committed. Only a commit records a claim. */
function* withCertainty(
  { context, sender }: Coordination,
  { spec, owner }: KeyedRequest,
  claim: LocatedClaim,
  rejected: Failure,
): Procedure<Failure> {
  const probe = {
    ...emptyDecide({ txnId: "probe", votes: failedVote }, noFingerprint),
    provenance: spec.provenance,
    claim: { ...claim, fingerprint: noFingerprint },
  };
  const target = { keyspace: claim.keyspace, key: claim.key, requester: spec.requester };
  const result = yield* sender.call(target, probe, spec.deadlineMs - context.clock.nowMs());
  if (result.kind === "responded" && result.response.kind === "locked")
    throw rejection("contention", "another request with this Idempotency-Key is being committed");
  if (result.kind !== "failed") return rejected;
  if (!isUsedKey(result)) return undecided(result);
  // A UUIDv7 also counts as expired if it is merely old.
  const isCertain = isIdempotencyConflict(result) || timeOfId(Buffer.from(owner.key)) === undefined;
  if (!isCertain) return rejected;
  const code = rejected.code === "idempotency_expired" ? rejected.code : "idempotency_conflict";
  const detail = "a request with this Idempotency-Key has already committed";
  return { ...rejected, code, detail, isCommitted: true };
}

/** The id of an attempt's abort, which all copies of the request share. Attempts may share an `id`. */
export function abortIdOf(id: string, { length, checksum }: Fingerprint): string {
  return recordIdOf(id, `abort ${length} ${checksum}`);
}

/** An id of the same kind as `key`. Records are stored under it: never change it. */
function recordIdOf(key: string, purpose: string, subject: Uint8Array = noBytes): string {
  const derived = derivedIdempotencyKey(key, concatBytes(Buffer.from(purpose), subject));
  // With a suffix, a UUIDv7 with `700` would count as a session's key, and expire with those (`kindOfId`).
  return derived.replace(/(?<=^.{13})-700/, "-7ff");
}
