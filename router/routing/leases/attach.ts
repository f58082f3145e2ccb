import {
  encodeMember,
  type LeaseId,
  latin1Of,
  leaseKeysMax,
  leaseRowKey,
  systemKeyspace,
  type TxnResult,
  txnOpsMax,
} from "#proto";
import type { TxnOutcome } from "../outcome.ts";
import type { TxnRequest } from "../transactions/request.ts";
import type { TxnIntent } from "../txn.ts";
import { derivedIdempotencyKey, derivedKeysSince, identityOf } from "../write-identity.ts";
import { readMembers } from "./members.ts";
import { all, type Calls, type Procedure, rejection, wait } from "./procedure.ts";
import type { Pruner } from "./pruner.ts";

type Branch = TxnRequest["steps"];
/** The encoded members that a branch attaches to each lease. */
type Attachments = ReadonlyMap<LeaseId, readonly Uint8Array[]>;

/** `withLeaseOps` adds this many operations for each lease of a branch. */
const opsPerLease = 2;
/** A request waits for a pruning for at most this share of its time. */
const pruneShare = 0.5;
/** Derives the idempotency key of a second try. */
const secondTry = Buffer.from("second try");
/** A second try sends each key that a branch detaches once for every lease, unless that could exceed this many keys. */
const removalsMax = txnOpsMax;

export function attachesKeys({ steps, otherwise }: TxnRequest): boolean {
  return steps.some(isAttach) || otherwise.some(isAttach);
}

function isAttach(op: Branch[number]): boolean {
  return op.kind === "put" && op.lease !== undefined;
}

export function noSuchLeaseText(lease: LeaseId): string {
  return `lease ${lease} has expired, was revoked, or never existed`;
}

/** Runs transactions that attach keys to leases. */
export class Attacher {
  readonly #pruner: Pruner;
  readonly #clusterVersion: () => number;

  constructor(pruner: Pruner, clusterVersion: () => number) {
    this.#pruner = pruner;
    this.#clusterVersion = clusterVersion;
  }

  /**
   * If a lease is full, prunes it and tries once more, so that only attached keys count. The rejection is recorded under
   * the idempotency key, so the second try has a derived one. A retry replays the rejection and then finds that record.
   */
  *execute(calls: Calls, intent: TxnIntent): Procedure<TxnOutcome> {
    const first = yield* this.#try(calls, intent, "first");
    const isFull = first.kind === "failed" && first.code === "conflict";
    if (!isFull || this.#clusterVersion() < derivedKeysSince) return first;
    const id = identityOf(intent)?.id;
    const identity = { client: undefined, id: id && derivedIdempotencyKey(id, secondTry) };
    return yield* this.#try(calls, { ...intent, ...identity }, "second");
  }

  /**
   * Adds to each branch the operations that check its leases and list its keys as members, so that a key names a lease
   * only if the live lease lists it (R61). A retry through any build must match the record, so they must never change.
   */
  *#try(calls: Calls, intent: TxnIntent, turn: "first" | "second"): Procedure<TxnOutcome> {
    const { isSeries, isLenient, ...atomic } = intent.program;
    if (isLenient === true || (isSeries === true && atomic.steps.length > 1))
      throw rejection(
        "bad_parameter",
        "a put with a lease must be a request of its own, or part of a transaction",
      );
    const onTrue = attachmentsOf(atomic.steps, intent.keyspace);
    const onFalse = attachmentsOf(atomic.otherwise, intent.keyspace);
    const expand = (attachments: Attachments, branch: Branch): Branch => {
      const removes = turn === "second" && attachments.size * branch.length <= removalsMax;
      return withLeaseOps(attachments, branch, (lease) =>
        removes ? detachedBy(branch, lease, intent.keyspace) : [],
      );
    };
    const program = {
      ...atomic,
      steps: expand(onTrue, atomic.steps),
      otherwise: expand(onFalse, atomic.otherwise),
    };
    const { guards, counts = [], steps, otherwise } = program;
    if (guards.length + counts.length + steps.length + otherwise.length > txnOpsMax) {
      const detail = `a transaction may have ${txnOpsMax} conditions and operations; each lease of a branch counts as ${opsPerLease}`;
      throw rejection("bad_request", detail);
    }
    yield* all(
      [...onTrue, ...onFalse].map(([lease, added]) =>
        turn === "first" ? this.#makeSpace(calls, lease, added) : this.#prune(calls, lease),
      ),
    );
    const expanded = { ...intent, program, timeoutMs: calls.timeoutMs() };
    const outcome = yield* wait<TxnOutcome>((done) => calls.backend.execute(expanded, done));
    if (outcome.kind === "failed" || outcome.answer.kind === "series") return outcome;
    const { answer: whole, ...served } = outcome;
    const leases = [...(whole.succeeded ? onTrue : onFalse).keys()];
    const added = leases.length * opsPerLease;
    const failedLease = whole.kind === "failed" ? leases[Math.floor(whole.step / opsPerLease)] : undefined;
    if (whole.kind === "failed" && failedLease !== undefined) {
      const { failure } =
        whole.reason === "not_found"
          ? rejection("no_such_lease", noSuchLeaseText(failedLease))
          : tooManyKeys(failedLease);
      return { ...failure, ...served, kind: "failed" };
    }
    const answer =
      whole.kind === "done"
        ? { ...whole, results: whole.results.slice(added) }
        : { ...whole, step: whole.step - added };
    return { ...served, answer: isSeries === true ? asSeries(answer) : answer };
  }

  /** Prunes stale members whenever half of the space that the last pruning left is used, so a second try is rare. */
  *#makeSpace(calls: Calls, lease: LeaseId, added: readonly Uint8Array[]): Procedure<object> {
    const list = yield* readMembers(calls, lease);
    if (list === undefined) return {};
    const count = new Set([...list.members, ...added].map(latin1Of)).size;
    if (count === list.members.length || count <= (list.prunedTo + leaseKeysMax) / 2) return {};
    return yield* this.#prune(calls, lease);
  }

  /** A failure or a delay is ignored, because the lease may have space nevertheless. */
  *#prune(calls: Calls, lease: LeaseId): Procedure<object> {
    yield* wait<void>((done) => {
      let isWaiting = true;
      const end = (): void => {
        if (!isWaiting) return;
        isWaiting = false;
        cancel();
        done();
      };
      const cancel = calls.backend.clock.after(calls.leftMs * pruneShare, end);
      this.#pruner.prune(lease, end);
    });
    return {};
  }
}

/** @throws ProcedureFailure if the branch alone exceeds a lease's limit */
function attachmentsOf(branch: Branch, defaultKeyspace: string): Attachments {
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

/** The encoded members that certainly do not name the lease after the branch, because it overwrites or deletes them. */
function detachedBy(branch: Branch, lease: LeaseId, defaultKeyspace: string): Uint8Array[] {
  const detached = new Map<string, Uint8Array>();
  for (const op of branch) {
    const member = encodeMember({ keyspace: op.keyspace ?? defaultKeyspace, key: op.key });
    if (op.kind === "put" && op.lease === lease) detached.delete(latin1Of(member));
    else if (replacesLease(op)) detached.set(latin1Of(member), member);
  }
  return [...detached.values()];
}

function replacesLease(op: Branch[number]): boolean {
  if (op.kind === "replace") return op.lifetime.kind !== "kept";
  return op.kind === "put" || op.kind === "delete" || op.kind === "touch";
}

function withLeaseOps(
  attachments: Attachments,
  branch: Branch,
  removed: (lease: LeaseId) => Uint8Array[],
): Branch {
  const keyspace = systemKeyspace;
  const leaseOps = [...attachments].flatMap(
    ([lease, add]): Branch => [
      // Changes nothing, but fails if the lease has ended. A condition would select the other branch instead.
      { kind: "expire", keyspace, key: leaseRowKey("lease", lease), lifetime: { kind: "kept" } },
      { kind: "members", keyspace, key: leaseRowKey("members", lease), add, remove: removed(lease) },
    ],
  );
  return [...leaseOps, ...branch];
}

/** The result of a single independent put, which ran as an atomic transaction. */
function asSeries(answer: Exclude<TxnResult, { kind: "series" }>): TxnResult {
  if (answer.kind === "done") return { kind: "series", results: answer.results };
  return { kind: "series", results: [{ kind: "refused", reason: answer.reason, revision: answer.revision }] };
}
