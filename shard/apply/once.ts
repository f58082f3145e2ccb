/**
 * Evaluates a write at most once, although its client may retry it through other routers. The write is looked
 * up before any condition is evaluated; otherwise a retry of a successful compare-and-swap would fail against
 * its own write (R22).
 * @module
 */

import {
  type ClientWrite,
  commandAttribution,
  commandClientWrite,
  commandFingerprint,
  commandId,
  commandKey,
  commandKeyspace,
  type DecodedWrite,
  encodeCommitResponse,
  encodeTxnResponse,
  equalBytes,
  type IdempotencyRejection,
  idempotencyKeyOf,
} from "#proto";
import { invariant } from "#runtime";
import type { OverlayBatch } from "#storage";
import { idempotencyRowOf } from "../dedup/idempotency/record-row.ts";
import type { IdempotentRequest } from "../dedup/idempotency/records.ts";
import type { Effect } from "../dedup/sessions/effect.ts";
import { hashOfKey } from "../dedup/sessions/page.ts";
import type { Allowance } from "./cost.ts";
import type { ShardState } from "./shard-state.ts";
import { TxnEvaluator } from "./txn.ts";

const crossShard = encodeCommitResponse({ kind: "cross_shard" });

/** What a write is recorded under: a sequence number in its client's session, or an idempotency key. */
type Identity = SessionIdentity | { readonly kind: "key"; readonly request: IdempotentRequest };

interface SessionIdentity {
  readonly kind: "session";
  readonly decoded: DecodedWrite;
  readonly write: ClientWrite;
  readonly keyHash: number;
}

/** Evaluates a transaction or a compact command, unless its identity has a record or excludes it. */
export function evaluateOnce(
  shard: ShardState,
  decoded: DecodedWrite,
  tx: OverlayBatch,
  wallMicros: number,
  allowance: Allowance,
): Effect {
  const identity = identityOf(decoded);
  if (identity === undefined) return evaluate(shard, decoded, tx, wallMicros, allowance);
  const known = findRecord(shard, identity, tx, wallMicros);
  if (known !== undefined) return known;
  const effect = evaluate(shard, decoded, tx, wallMicros, allowance);
  // The decide of a transaction over several shards follows under the same sequence number.
  if (identity.kind === "session" && isCrossShard(effect)) return effect;
  addRecord(shard, identity, tx, wallMicros, effect);
  return effect;
}

/** @returns undefined if the write has no identity, so that it is never recorded */
export function identityOf(decoded: DecodedWrite): Identity | undefined {
  const write = commandClientWrite(decoded.command);
  if (write !== undefined) return { kind: "session", decoded, write, keyHash: keyHashOf(decoded) };
  const id = commandId(decoded.command);
  return id.length === 0 ? undefined : { kind: "key", request: requestOf(decoded, id) };
}

/** What a decide's abort is recorded under, if that is not the write's own identity (R70). */
export function abortIdentityOf(decoded: DecodedWrite): Identity | undefined {
  const request = abortRequestOf(decoded);
  return request && { kind: "key", request };
}

function abortRequestOf(decoded: DecodedWrite): IdempotentRequest | undefined {
  const id = decoded.step?.kind === "decide" ? decoded.step.abortId : undefined;
  return id === undefined ? undefined : requestOf(decoded, Buffer.from(id, "latin1"));
}

/** @returns undefined if the write may be evaluated; otherwise its replay or its rejection */
export function findRecord(
  shard: ShardState,
  identity: Identity,
  tx: OverlayBatch,
  wallMicros: number,
): Effect | undefined {
  return identity.kind === "session"
    ? findInSession(shard, identity, tx, wallMicros)
    : findRow(shard, tx, identity.request, wallMicros);
}

/** Looks in the write's client session and, if that was full, in an idempotency row (R59). */
function findInSession(
  shard: ShardState,
  { decoded, write, keyHash }: SessionIdentity,
  tx: OverlayBatch,
  wallMicros: number,
): Effect | undefined {
  const { clients } = shard;
  const known = clients.find(write, keyHash);
  if (typeof known === "string") return rejection(shard, known);
  if (known !== undefined) return txnEffect(shard, responseOf(known), true);
  const inRow = clients.mayHaveRow(write)
    ? findRow(shard, tx, overflowOf(decoded, write), wallMicros)
    : undefined;
  if (inRow !== undefined) return inRow;
  const reason = clients.checkStart(write, wallMicros / 1_000);
  return reason === undefined ? undefined : rejection(shard, reason);
}

/** A write whose session is full is recorded in an idempotency row (R59). */
export function addRecord(
  shard: ShardState,
  identity: Identity,
  tx: OverlayBatch,
  wallMicros: number,
  effect: Effect,
): void {
  const isInSession = identity.kind === "session";
  if (isInSession && shard.clients.record(identity.write, identity.keyHash, effect, wallMicros / 1_000))
    return;
  const request = isInSession ? overflowOf(identity.decoded, identity.write) : identity.request;
  shard.idempotency.record(tx, request, responseOf(effect), shard.clockMicros);
}

/** Whether the effect says that the request was sent to one shard, and has not run. */
export function isCrossShard(effect: Effect): boolean {
  return effect.kind === "evaluated" && equalBytes(effect.response, crossShard);
}

function keyHashOf({ command }: DecodedWrite): number {
  return hashOfKey(commandKeyspace(command), commandKey(command));
}

function evaluate(
  shard: ShardState,
  { command, txn }: DecodedWrite,
  tx: OverlayBatch,
  wallMicros: number,
  allowance: Allowance,
): Effect {
  const evaluator = new TxnEvaluator(
    shard,
    commandKeyspace(command),
    tx,
    wallMicros,
    commandAttribution(command),
  );
  if (txn === undefined) return evaluator.runCompact(command, commandKey(command));
  const response = evaluator.run(txn, allowance);
  const encoded =
    response.kind === "over_limit" ? encodeCommitResponse(response) : encodeTxnResponse(response, txn.mode);
  return txnEffect(shard, encoded, false);
}

/** Whether a retry of the command would be served from a record, and therefore needs no disk space. */
export function hasRecord(
  shard: ShardState,
  decoded: DecodedWrite,
  hasRow: (row: Uint8Array) => boolean,
): boolean {
  const write = commandClientWrite(decoded.command);
  if (write === undefined) {
    const abort = abortRequestOf(decoded);
    if (abort !== undefined && hasRow(abort.row)) return true;
    const id = commandId(decoded.command);
    return id.length > 0 && hasRow(idempotencyRowOf(decoded.command, id));
  }
  return (
    shard.clients.find(write, keyHashOf(decoded)) !== undefined || hasRow(overflowOf(decoded, write).row)
  );
}

/** The rows that the look-up of a write's records may read; undefined if there is none. */
export function recordRowsOf(shard: ShardState, decoded: DecodedWrite): readonly Uint8Array[] | undefined {
  const own = ownRowsOf(shard, decoded);
  const abort = abortRequestOf(decoded);
  return abort === undefined ? own : [...shard.idempotency.rowsOf(abort), ...(own ?? [])];
}

function ownRowsOf(shard: ShardState, decoded: DecodedWrite): readonly Uint8Array[] | undefined {
  const write = commandClientWrite(decoded.command);
  if (write !== undefined)
    return shard.clients.mayHaveRow(write) ? [overflowOf(decoded, write).row] : undefined;
  const id = commandId(decoded.command);
  return id.length === 0
    ? undefined
    : shard.idempotency.rowsOf({ row: idempotencyRowOf(decoded.command, id), id });
}

function requestOf(decoded: DecodedWrite, id: Uint8Array): IdempotentRequest {
  return { row: idempotencyRowOf(decoded.command, id), id, fingerprint: commandFingerprint(decoded) };
}

function overflowOf(decoded: DecodedWrite, write: ClientWrite): IdempotentRequest {
  return requestOf(decoded, Buffer.from(idempotencyKeyOf(write), "latin1"));
}

function findRow(
  shard: ShardState,
  tx: OverlayBatch,
  request: IdempotentRequest,
  wallMicros: number,
): Effect | undefined {
  const known = shard.idempotency.find(tx, request, { clockMicros: shard.clockMicros, wallMicros });
  if (known === undefined) return undefined;
  return known.kind === "done" ? txnEffect(shard, known.response, true) : rejection(shard, known.reason);
}

/** A compact command has the equivalent transaction's response, so either encoding can replay the other. */
function responseOf(effect: Effect): Uint8Array {
  if (effect.kind === "evaluated") return effect.response;
  invariant(effect.kind !== "locked", "locks are checked before a write is evaluated (R51)");
  return encodeTxnResponse({ kind: "applied", succeeded: true, results: [effect] }, "independent");
}

function rejection(shard: ShardState, reason: IdempotencyRejection): Effect {
  return txnEffect(shard, encodeTxnResponse({ kind: "id_rejected", reason }), false);
}

export function txnEffect(shard: ShardState, response: Uint8Array, replayed: boolean): Effect {
  return { kind: "evaluated", revision: shard.clockMicros, response, replayed };
}
