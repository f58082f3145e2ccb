import { createHash } from "node:crypto";
import { equalBytes, type Fingerprint, systemKeyspace } from "#proto";
import { isIdempotencyConflict, type TxnOutcome } from "../../core/outcome.ts";
import { type Procedure, ProcedureFailure, rejection } from "../../core/procedure.ts";
import type { KeyspaceLookup } from "../../core/routes/keyspace-lookup.ts";
import { encodedIn } from "../../core/routes/route-map.ts";
import type { KeyOwner } from "../../core/txn.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import { derivedIdempotencyKey } from "../../core/write-identity.ts";
import { Coordinator, type CoordinatorSpec, undecided } from "./coordinator.ts";
import { fingerprintOfRequest, homeOf, scopeOf, type Target } from "./plan.ts";
import { bindingVote, type Coordination, emptyDecide, isSame, lookUp, type Purpose } from "./scope.ts";
import type { StepResult } from "./step-sender.ts";

/** A pointer matches every request, so only the home tells two requests apart. */
const anyRequest: Fingerprint = { length: 0, checksum: 0 };

export interface KeyedRequest {
  readonly spec: CoordinatorSpec;
  /** The keyspace that the request names as its own. */
  readonly keyspace: string;
  readonly id: string;
  readonly owner: KeyOwner;
  readonly keyspaces: KeyspaceLookup;
  /** Runs the transaction with its record at its first key, as below cluster version 11. */
  readonly runAtFirstKey: () => Procedure<TxnOutcome>;
}

/**
 * A transaction under a caller's idempotency key. Its home is an internal key that derives from that
 * idempotency key and its owner alone, so two requests meet there whatever keys they use (R70, ADR 119).
 *
 * The row in which cluster version 10 records the request gets a *pointer* to that home first. A row holds
 * either a record or a pointer, so all attempts of a request take the same path, at any version.
 */
export class KeyedTransaction {
  readonly #through: Coordination;
  readonly #request: KeyedRequest;
  /** The rows of cluster version 10: at the former home, and last at the first data key. */
  readonly #rows: readonly Target[];

  constructor(through: Coordination, request: KeyedRequest) {
    this.#through = through;
    this.#request = request;
    const home = homeOf(request.spec.txn);
    const scope = scopeOf(request.spec.txn) ?? home;
    this.#rows = isSame(home, scope) ? [home] : [home, scope];
  }

  *run(): Procedure<TxnOutcome> {
    const { spec, id, owner, keyspaces, runAtFirstKey } = this.#request;
    const system = yield* keyspaces.find(systemKeyspace, spec.deadlineMs);
    if ("code" in system) throw rejection(system.code, system.detail);
    // A pointer's `txnId` is stored, and never changes: the request's checksum, and the name of its home.
    const fingerprint = fingerprintOfRequest(spec.txn);
    const start = `${fingerprint.checksum}/`;
    let name = yield* this.#nameOfHome();
    for (const row of this.#rows) {
      const result = yield* this.#decideNothing(row, id, { txnId: start + name, votes: bindingVote });
      if (isIdempotencyConflict(result)) return yield* runAtFirstKey();
      // A retry follows the pointer of its first attempt, whose token may have had other prefixes.
      const pointer =
        result.kind === "responded" && result.response.kind === "decided" && result.response.txnId;
      if (pointer !== false && pointer.startsWith(start)) name = pointer.slice(start.length);
    }
    const { context, sender } = this.#through;
    const home = { keyspace: system, key: encodedIn(system, Buffer.from(`once/${name}`)) };
    const { commitOf } = owner;
    if (commitOf !== undefined && isClaim(spec.txn.request)) return yield* this.#probe(home, commitOf);
    const identity = { id: commitOf ?? id };
    const abortId = commitOf && abortIdOf(id, fingerprint);
    return yield* new Coordinator(context, sender, { ...spec, home, identity, abortId }).run();
  }

  /**
   * A commit that can never succeed asks whether another one has. It needs no record, and the replay of one
   * would hide a later commit.
   */
  *#probe(home: Target, commitOf: string): Procedure<TxnOutcome> {
    const result = yield* this.#decideNothing(home, commitOf, lookUp);
    if (result.kind !== "responded") return result;
    const { shard, servedBy, attempts } = result;
    return { kind: "applied", succeeded: false, results: [], shard, servedBy, attempts, replayed: false };
  }

  /** It includes the keyspace's id, so a keyspace that is created again starts without used keys. */
  *#nameOfHome(): Procedure<string> {
    const { spec, keyspace, owner, keyspaces } = this.#request;
    const found = yield* keyspaces.find(keyspace, spec.deadlineMs);
    if ("code" in found && found.code !== "no_such_keyspace") throw rejection(found.code, found.detail);
    const keyspaceId = "code" in found ? 0 : found.descriptor.id;
    return createHash("sha256").update(`${keyspaceId} ${owner.name}`).digest("hex").slice(0, 32);
  }

  /** @throws ProcedureFailure for any failure but a conflict */
  *#decideNothing(target: Target, id: string, purpose: Purpose): Procedure<StepResult> {
    const { context, sender } = this.#through;
    const { deadlineMs, requester } = this.#request.spec;
    const step = emptyDecide(purpose, anyRequest);
    const leftMs = deadlineMs - context.clock.nowMs();
    const result = yield* sender.call({ ...target, requester }, step, leftMs, { id });
    if (result.kind !== "failed" || isIdempotencyConflict(result)) return result;
    throw new ProcedureFailure(result.code === "idempotency_expired" ? result : undecided(result));
  }
}

/**
 * The idempotency key of a commit's abort, which all copies of the request share. It covers the fingerprint,
 * because the calls under one key give the same `id` to different commits. Records are stored under it: never
 * change it.
 */
export function abortIdOf(id: string, { length, checksum }: Fingerprint): string {
  const derived = derivedIdempotencyKey(id, Buffer.from(`abort ${length} ${checksum}`));
  // With a suffix, a UUIDv7 with `700` would count as a session's key, and expire with those (`kindOfId`).
  return derived.replace(/(?<=^.{13})-700/, "-7ff");
}

/**
 * Whether a key must both have a value and be absent for the transaction to write. Clients send such requests
 * to leave a record at one key (ADR 39), so that record stays there.
 */
export function isClaim({ if: [first, second], else: otherwise }: TxnRequest): boolean {
  if (first?.kind !== "value" || second?.kind !== "exists" || otherwise.length > 0) return false;
  return !second.exists && first.keyspace === second.keyspace && equalBytes(first.key, second.key);
}
