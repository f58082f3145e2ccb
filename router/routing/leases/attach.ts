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
import { pruneMembers, readMembers } from "./members.ts";
import { all, Calls, type Procedure, rejection, run, wait } from "./procedure.ts";

type Branch = TxnRequest["steps"];
/** The encoded members that a branch attaches to each lease. */
type Attachments = ReadonlyMap<LeaseId, readonly Uint8Array[]>;

/** `withLeaseOps` adds this many operations for each lease of a branch. */
const opsPerLease = 2;
/** Pruning may take this share of a request's time. */
const pruneShare = 0.5;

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
  /** The requests that wait for a lease's pruning, which they share. */
  readonly #pruning = new Map<LeaseId, (() => void)[]>();

  /**
   * Adds to each branch the operations that check its leases and list its keys as members, so that a key names a lease
   * only if the live lease lists it (R61). The result depends only on the request, so an idempotent retry matches it.
   */
  *execute(calls: Calls, intent: TxnIntent): Procedure<TxnOutcome> {
    const { isSeries, isLenient, ...atomic } = intent.program;
    if (isLenient === true || (isSeries === true && atomic.steps.length > 1))
      throw rejection(
        "bad_parameter",
        "a put with a lease must be a request of its own, or part of a transaction",
      );
    const onTrue = attachmentsOf(atomic.steps, intent.keyspace);
    const onFalse = attachmentsOf(atomic.otherwise, intent.keyspace);
    const program = {
      ...atomic,
      steps: withLeaseOps(onTrue, atomic.steps),
      otherwise: withLeaseOps(onFalse, atomic.otherwise),
    };
    const { guards, counts = [], steps, otherwise } = program;
    if (guards.length + counts.length + steps.length + otherwise.length > txnOpsMax) {
      const detail = `a transaction may have ${txnOpsMax} conditions and operations; each lease of a branch counts as ${opsPerLease}`;
      throw rejection("bad_request", detail);
    }
    yield* all([...onTrue, ...onFalse].map(([lease, added]) => this.#makeSpace(calls, lease, added)));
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

  /**
   * Prunes stale members before the list is full: whenever half of the space that the last pruning left is used. It cannot
   * wait for a rejection, which would be recorded under the request's idempotency key. A failure here is ignored.
   */
  *#makeSpace(calls: Calls, lease: LeaseId, added: readonly Uint8Array[]): Procedure<object> {
    const list = yield* readMembers(calls, lease);
    if (list === undefined) return {};
    const count = new Set([...list.members, ...added].map(latin1Of)).size;
    if (count === list.members.length || count <= (list.prunedTo + leaseKeysMax) / 2) return {};
    const pruning = new Calls(calls.backend, calls.timeoutMs() * pruneShare);
    yield* wait<void>((done) => {
      if (this.#pruning.get(lease)?.push(done) !== undefined) return;
      const waiting = [done];
      this.#pruning.set(lease, waiting);
      run(pruneMembers(pruning, lease, list), () => {
        this.#pruning.delete(lease);
        for (const resume of waiting) resume();
      });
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

function withLeaseOps(attachments: Attachments, branch: Branch): Branch {
  const keyspace = systemKeyspace;
  const leaseOps = [...attachments].flatMap(
    ([lease, add]): Branch => [
      // Changes nothing, but fails if the lease has ended. A condition would select the other branch instead.
      { kind: "expire", keyspace, key: leaseRowKey("lease", lease), lifetime: { kind: "kept" } },
      { kind: "members", keyspace, key: leaseRowKey("members", lease), add, remove: [] },
    ],
  );
  return [...leaseOps, ...branch];
}

/** The result of a single independent put, which ran as an atomic transaction. */
function asSeries(answer: Exclude<TxnResult, { kind: "series" }>): TxnResult {
  if (answer.kind === "done") return { kind: "series", results: answer.results };
  return { kind: "series", results: [{ kind: "refused", reason: answer.reason, revision: answer.revision }] };
}
