/**
 * Finds the records that cluster versions up to 11 have stored for a caller's idempotency key (R132). They
 * have no claim, so a request looks for them until the last one has expired.
 * @module
 */
import { createHash } from "node:crypto";
import { fnv1a } from "#client/shared";
import { equalBytes, noFingerprint, systemKeyspace } from "#proto";
import { isUsedKey } from "../../core/outcome.ts";
import { type Procedure, ProcedureFailure, rejection } from "../../core/procedure.ts";
import { encodedIn } from "../../core/routes/route-map.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import { undecided } from "./coordinator.ts";
import { fingerprintOfRequest, homeOf, scopeOf, type Target } from "./plan.ts";
import { type Coordination, emptyDecide, isSame, type KeyedRequest, lookUp } from "./scope.ts";
import type { StepResult } from "./step-sender.ts";

/** A router whose routes are outdated stores such records for a while after the upgrade. */
const marginMs = 600_000;

export function mayHaveFormerRecords({ context }: Coordination, { keyspace, keepMs }: KeyedRequest): boolean {
  const { claimsSinceMicros } = keyspace.descriptor;
  if (claimsSinceMicros === undefined) return true;
  return (
    claimsSinceMicros > 0 && context.clock.wallMicros() < claimsSinceMicros + (keepMs + marginMs) * 1_000
  );
}

/**
 * The home in the internal keyspace at which version 11 records a transaction. All routers meet there,
 * whether or not they know of the upgrade.
 * @returns undefined if the key has a record at the transaction's first key, as below version 11
 */
export function* formerHomeOf(through: Coordination, request: KeyedRequest): Procedure<Target | undefined> {
  const { spec, owner, keyspace, keyspaces } = request;
  const system = yield* keyspaces.find(systemKeyspace, spec.deadlineMs);
  if ("code" in system) throw rejection(system.code, system.detail);
  const hash = createHash("sha256").update(`${keyspace.descriptor.id} ${owner.formerName}`).digest("hex");
  let name = hash.slice(0, 32);
  const start = `${fingerprintOfRequest(spec.txn).checksum}/`;
  const home = homeOf(spec.txn);
  const firstKey = scopeOf(spec.txn) ?? home;
  for (const row of isSame(home, firstKey) ? [home] : [home, firstKey]) {
    const found = yield* find(through, request, row, owner.key);
    if (isUsedKey(found)) return undefined;
    // Version 11 has left the name there, which differs if the token had other grants.
    const pointer =
      found.kind === "responded" && found.response.kind === "decided" ? found.response.txnId : "";
    if (pointer.startsWith(start)) name = pointer.slice(start.length);
  }
  return { keyspace: system, key: encodedIn(system, Buffer.from(`once/${name}`)) };
}

/**
 * An `update` of the clients up to 0.11.0 whose function had thrown has committed under a derived key. It has
 * then left a record that it had begun a second attempt.
 * @throws ProcedureFailure `idempotency_conflict` if the key has that record
 */
export function* checkFormerUpdate(through: Coordination, request: KeyedRequest): Procedure {
  const { key } = request.owner;
  const digits = fnv1a(`${key} claim1`).toString(16).padStart(8, "0");
  const isUuid = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i.test(key);
  const id = isUuid ? key.slice(0, -digits.length) + digits : `${key.slice(0, 119)}~${digits}`;
  const found = yield* find(through, request, homeOf(request.spec.txn), id);
  if (isUsedKey(found) && found.code === "idempotency_conflict") throw new ProcedureFailure(found);
}

/**
 * Whether a key must both have a value and be absent for the transaction to write. A client of 0.11.0 sends
 * such requests under one idempotency key to several data keys, and expects a record at each.
 */
export function isFormerMarker({ if: [first, second], else: otherwise }: TxnRequest): boolean {
  if (first?.kind !== "value" || second?.kind !== "exists" || otherwise.length > 0) return false;
  return !second.exists && first.keyspace === second.keyspace && equalBytes(first.key, second.key);
}

/** @throws ProcedureFailure if the shard does not tell whether `id` has a record */
function* find(
  { context, sender }: Coordination,
  { spec }: KeyedRequest,
  row: Target,
  id: string,
): Procedure<StepResult> {
  const leftMs = spec.deadlineMs - context.clock.nowMs();
  const target = { ...row, requester: spec.requester };
  const result = yield* sender.call(target, emptyDecide(lookUp, noFingerprint), leftMs, { id });
  if (result.kind !== "failed" || isUsedKey(result)) return result;
  throw new ProcedureFailure(undecided(result));
}
