import { createHash } from "node:crypto";
import {
  encodeLeaseMembers,
  type LeaseId,
  leaseIdOfHex,
  leaseRowKey,
  lifetimeOf,
  type TxnResult,
  timeOfId,
} from "#proto";
import type { Random } from "#runtime";
import type { Requested } from "../../core/calls/in-flight.ts";
import { isIdempotencyConflict } from "../../core/outcome.ts";
import {
  attempt,
  isFailure,
  orFail,
  type Procedure,
  ProcedureFailure,
  rejection,
} from "../../core/procedure.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import type { Calls } from "./calls.ts";
import type { LeaseLimit, LeaseOwner } from "./limit.ts";
import { decodeLease, encodeLease, findLease, type Lease } from "./rows.ts";

export interface GrantIntent extends Pick<Lease, "ttlMs" | "session">, Requested {
  /** How long the lease's keys stay in lock delay after it has ended. Default: 0. */
  readonly lockDelayMs?: number;
  /** Without it, no limit applies to the lease. */
  readonly owner?: LeaseOwner;
  /** Idempotency key: a retry returns the same lease. */
  readonly id?: string | undefined;
  readonly timeoutMs: number;
}

/** The id of a new lease, and the operations that precede its rows in the transaction that creates them. */
interface Candidate {
  readonly lease: LeaseId;
  readonly leadingOps: TxnRequest["then"];
  /** An earlier attempt has drawn the id, and may have created the lease. */
  readonly wasDrawnBefore?: boolean | undefined;
}

/**
 * Creates leases. A retry with an idempotency key gets the same id, and no id is used twice, so an ended
 * lease cannot come back (R61).
 */
export class Granter {
  readonly #limit: LeaseLimit;
  readonly #random: Random;

  constructor(limit: LeaseLimit, random: Random) {
    this.#limit = limit;
    this.#random = random;
  }

  /** @throws ProcedureFailure */
  *grant(calls: Calls, intent: GrantIntent): Procedure<Lease> {
    const { id } = intent;
    if (id === undefined) {
      const lease = leaseIdOfHex(this.#random.hex(16));
      return yield* this.#create(calls, intent, { lease, leadingOps: [] });
    }
    if (timeOfId(Buffer.from(id)) !== undefined) {
      const outcome = yield* attempt(this.#create(calls, intent, deriveId(id)));
      // A release below cluster version 7 has recorded its grants with a drawn id. Both forms are recorded at
      // one key, so only one of them is ever applied.
      if (!isIdempotencyConflict(outcome)) return orFail<Lease>(outcome);
    }
    return yield* this.#create(calls, intent, yield* drawId(calls, id));
  }

  /** Creates the lease within its owner's limit (R86). */
  *#create(calls: Calls, intent: GrantIntent, candidate: Candidate): Procedure<Lease> {
    const { lease } = candidate;
    const { owner } = intent;
    const excess = owner && (yield* this.#limit.take(owner, lease, calls.leftMs));
    // The lease that has reached the limit may be this one, from an attempt whose response was lost.
    if (excess !== undefined && (intent.id === undefined || (yield* findLease(calls, lease)) === undefined))
      throw new ProcedureFailure(excess);
    let outcome = yield* attempt(writeRows(calls, intent, candidate, owner?.name));
    // The first attempt may have had another token of the same scope, or have named no owner.
    if (isIdempotencyConflict(outcome)) outcome = yield* attempt(writeRowsAsBefore(calls, intent, candidate));
    this.#limit.settle(lease, !isFailure(outcome) || outcome.outcome !== "not_applied");
    return orFail<Lease>(outcome);
  }
}

function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

/** The hash tag of an idempotent grant's lease, and the key at which its first transaction is recorded. */
function scopeOf(id: string): { readonly tag: string; readonly key: Uint8Array } {
  const tag = digestOf(id).slice(0, 8);
  return { tag, key: Buffer.from(`grant/{${tag}}`) };
}

/**
 * Derives the id from a UUIDv7 alone, which takes no entry. A shard that has dropped the record of such an
 * idempotency key rejects the key permanently, so it creates the lease only once.
 */
function deriveId(id: string): Candidate {
  const { tag, key } = scopeOf(id);
  const lease = leaseIdOfHex(tag + digestOf(`derived ${id}`).slice(0, 24));
  return { lease, leadingOps: [{ kind: "get", key }] };
}

/**
 * Derives the id from a revision that is itself drawn under the idempotency key. A reuse of the key after its
 * record has aged out gets another id. Both records have one hash tag, so the first ages out first.
 */
function* drawId(calls: Calls, id: string): Procedure<Candidate> {
  const { tag, key } = scopeOf(id);
  const result = yield* calls.execute({ then: [{ kind: "delete", key }] }, id);
  const drawn = result.kind === "applied" ? result.results[0] : undefined;
  if (drawn?.kind !== "deleted") throw rejection("internal", "the shard did not draw a revision");
  const lease = leaseIdOfHex(tag + digestOf(`${drawn.revision} ${id}`).slice(0, 24));
  return { lease, leadingOps: [], wasDrawnBefore: result.replayed };
}

/**
 * Finds the result of an earlier attempt to create the lease. Its record may have aged out since the id was
 * drawn again, and the transaction would then revive the lease, or empty its list (R61). The record of the
 * draw ages out first, so if that is still there afterwards, no other has existed.
 * @returns undefined if no attempt has created the lease
 */
function* replayCreation(
  calls: Calls,
  txn: Partial<TxnRequest>,
  id: string,
  lease: LeaseId,
): Procedure<TxnResult | undefined> {
  const recorded = yield* calls.replay(txn, id);
  if (recorded !== undefined || (yield* drawId(calls, id)).lease === lease) return recorded;
  throw rejection("unavailable", "the record of this Idempotency-Key has just expired: repeat the grant");
}

/** Writes both rows of the lease. */
function* writeRows(
  calls: Calls,
  { ttlMs, session, lockDelayMs = 0, id }: GrantIntent,
  { lease, leadingOps, wasDrawnBefore }: Candidate,
  owner: string | undefined,
): Procedure<Lease> {
  const key = leaseRowKey("lease", lease);
  const members = encodeLeaseMembers({ lockDelayMs, prunedTo: 0, members: [] });
  const put = { kind: "put", contentType: "" } as const;
  const ops = [
    ...leadingOps,
    { ...put, key, value: encodeLease({ ttlMs, session, owner }), lifetime: lifetimeOf(ttlMs) },
    { ...put, key: leaseRowKey("members", lease), value: members },
    { kind: "get", key } as const,
  ];
  const txn = { then: ops };
  const isRetry = id !== undefined && wasDrawnBefore === true;
  const recorded = isRetry ? yield* replayCreation(calls, txn, id, lease) : undefined;
  const result = recorded ?? (yield* calls.execute(txn, id));
  const row = result.kind === "applied" ? result.results.at(-1) : undefined;
  if (row?.kind !== "found") throw rejection("internal", "the shard did not create the lease");
  return decodeLease(lease, row.stored);
}

/** Sends a grant with the owner of its lease, so that it matches the record of the first attempt. */
function* writeRowsAsBefore(calls: Calls, intent: GrantIntent, candidate: Candidate): Procedure<Lease> {
  const existing = yield* findLease(calls, candidate.lease);
  return yield* writeRows(calls, intent, candidate, existing?.owner);
}
