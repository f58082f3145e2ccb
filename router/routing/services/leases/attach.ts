import {
  type Branch,
  encodeMember,
  type LeaseId,
  latin1Of,
  leaseKeysMax,
  leaseRowKey,
  systemKeyspace,
  txnItems,
  txnOpsMax,
} from "#proto";
import type { TxnOutcome } from "../../core/outcome.ts";
import { all, type Procedure, rejection, wait } from "../../core/procedure.ts";
import type { TxnIntent } from "../../core/txn.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import { derivedIdempotencyKey, idempotencyKeyIn } from "../../core/write-identity.ts";
import type { Calls } from "./calls.ts";
import type { Pruner } from "./pruner.ts";

type Ops = TxnRequest["then"];
type Round = "first" | "second";
/** The encoded members that a branch attaches to each lease. */
type Attachments = ReadonlyMap<LeaseId, readonly Uint8Array[]>;

/** `withLeaseOps` adds this many operations for each lease of a branch. */
const opsPerLease = 2;
/** A request waits for a pruning for at most this share of its time. */
const pruneShare = 0.5;
/** Derives the idempotency key of a second try. */
const secondTry = Buffer.from("second try");
/** A second try sends each key that a branch detaches once per lease, unless that could exceed this. */
const removalsMax = txnOpsMax;

const leaseInBatchText = "a put with a lease must be a request of its own, or part of a transaction";

export function noSuchLeaseText(lease: LeaseId): string {
  return `lease ${lease} has expired, was revoked, or never existed`;
}

/** Runs transactions that attach keys to leases. */
export class Attacher {
  readonly #pruner: Pruner;

  constructor(pruner: Pruner) {
    this.#pruner = pruner;
  }

  /**
   * If a lease is full, prunes it and tries once more, so that only attached keys count. The rejection is
   * recorded under the idempotency key, so the second try has a derived one. A retry replays the rejection
   * and then finds that record.
   */
  *execute(calls: Calls, intent: TxnIntent): Procedure<TxnOutcome> {
    const first = yield* this.#try(calls, intent, "first");
    const isFull = first.kind === "failed" && first.code === "conflict";
    if (!isFull) return first;
    const id = idempotencyKeyIn(intent);
    const identity = { client: undefined, id: id && derivedIdempotencyKey(id, secondTry) };
    return yield* this.#try(calls, { ...intent, ...identity }, "second");
  }

  /**
   * Adds to each branch the operations that check its leases and list its keys as members, so that a key
   * names a lease only if the live lease lists it (R61). A retry through any build must match the record, so
   * they must never change.
   */
  *#try(calls: Calls, intent: TxnIntent, round: Round): Procedure<TxnOutcome> {
    const { txn, keyspace } = intent;
    if (txn.mode === "best_effort" || (txn.mode === "independent" && txn.then.length > 1))
      throw rejection("bad_parameter", leaseInBatchText);
    const attached = { then: attachmentsOf(txn.then, keyspace), else: attachmentsOf(txn.else, keyspace) };
    const expand = (branch: Branch): Ops => withLeaseOps(attached[branch], txn[branch], keyspace, round);
    const whole: TxnRequest = { ...txn, then: expand("then"), else: expand("else"), mode: "atomic" };
    if (txnItems(whole).length + (txn.counts?.length ?? 0) > txnOpsMax) {
      const detail = `a transaction may have ${txnOpsMax} conditions and operations; each lease of a branch counts as ${opsPerLease}`;
      throw rejection("bad_request", detail);
    }
    if (round === "second")
      yield* all([...attached.then, ...attached.else].map(([lease]) => this.#prune(calls, lease)));
    const expanded = { ...intent, txn: whole, timeoutMs: calls.timeoutMs() };
    const outcome = yield* wait<TxnOutcome>((done) => calls.backend.execute(expanded, done));
    if (outcome.kind === "failed") return outcome;
    const leases = [...attached[outcome.succeeded ? "then" : "else"].keys()];
    const added = leases.length * opsPerLease;
    if (outcome.kind === "applied") return { ...outcome, results: outcome.results.slice(added) };
    const lease = leases[Math.floor(outcome.index / opsPerLease)];
    if (lease === undefined) return { ...outcome, index: outcome.index - added };
    const hasEnded = outcome.rejection.reason === "not_found";
    const { failure } = hasEnded ? rejection("no_such_lease", noSuchLeaseText(lease)) : tooManyKeys(lease);
    const { shard, servedBy, attempts, replayed } = outcome;
    return { ...failure, shard, servedBy, attempts, replayed };
  }

  /** A failure or a delay is ignored, because the lease may have space nevertheless. */
  #prune(calls: Calls, lease: LeaseId): Procedure {
    return wait((done) => {
      const cancel = calls.backend.clock.after(calls.leftMs * pruneShare, done);
      this.#pruner.prune(lease, () => {
        cancel();
        done();
      });
    });
  }
}

/** @throws ProcedureFailure if the branch alone exceeds a lease's limit */
function attachmentsOf(branch: Ops, defaultKeyspace: string): Attachments {
  const byLease = new Map<LeaseId, Map<string, Uint8Array>>();
  for (const op of branch) {
    if (op.kind !== "put" || op.lease === undefined) continue;
    const member = encodeMember({ keyspace: op.keyspace ?? defaultKeyspace, key: op.key });
    const members = (byLease.get(op.lease) ?? new Map()).set(latin1Of(member), member);
    if (members.size > leaseKeysMax) throw tooManyKeys(op.lease);
    byLease.set(op.lease, members);
  }
  return new Map([...byLease].map(([lease, members]) => [lease, [...members.values()]]));
}

function tooManyKeys(lease: LeaseId): ReturnType<typeof rejection> {
  return rejection("conflict", `lease ${lease} would exceed the limit of ${leaseKeysMax} keys per lease`);
}

/** The encoded members that the branch certainly detaches from the lease, by a write or a delete. */
function detachedBy(branch: Ops, lease: LeaseId, defaultKeyspace: string): Uint8Array[] {
  const detached = new Map<string, Uint8Array>();
  for (const op of branch) {
    const member = encodeMember({ keyspace: op.keyspace ?? defaultKeyspace, key: op.key });
    if (op.kind === "put" && op.lease === lease) detached.delete(latin1Of(member));
    else if (replacesLease(op)) detached.set(latin1Of(member), member);
  }
  return [...detached.values()];
}

function replacesLease(op: Ops[number]): boolean {
  return op.kind === "put" || op.kind === "touch" ? op.lifetime?.kind !== "kept" : op.kind === "delete";
}

function withLeaseOps(attachments: Attachments, branch: Ops, defaultKeyspace: string, round: Round): Ops {
  const removes = round === "second" && attachments.size * branch.length <= removalsMax;
  const removed = (lease: LeaseId) => (removes ? detachedBy(branch, lease, defaultKeyspace) : []);
  const keyspace = systemKeyspace;
  const leaseOps = [...attachments].flatMap(
    ([lease, add]): Ops => [
      // Changes nothing, but fails if the lease has ended. A condition would select the other branch instead.
      { kind: "touch", keyspace, key: leaseRowKey("lease", lease), lifetime: { kind: "kept" } },
      { kind: "members", keyspace, key: leaseRowKey("members", lease), add, remove: removed(lease) },
    ],
  );
  return [...leaseOps, ...branch];
}
