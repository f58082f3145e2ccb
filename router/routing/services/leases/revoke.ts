/**
 * The two steps of a revocation: the lease ends, and then its keys are deleted (R62).
 * @module
 */
import {
  decodeLeaseMembers,
  decodeMember,
  type LeaseId,
  type LeaseMember,
  type LeaseMembers,
  leaseRowKey,
} from "#proto";
import type { Failure } from "../../core/outcome.ts";
import {
  attempt,
  isFailure,
  type Procedure,
  ProcedureFailure,
  rejection,
  wait,
} from "../../core/procedure.ts";
import type { TxnRequest } from "../../core/txn-request.ts";
import { Calls } from "./calls.ts";
import { evictionsOf } from "./deletions.ts";
import { checkMembers, readMembers } from "./members.ts";
import type { Reaper } from "./reaper.ts";

/** The share of a revocation's time for deleting its keys without the reaper, which gets the rest. */
const directShare = 0.5;
/** A deletion across shards takes at most this many times as long as the write that has ended the lease. */
const writesPerDeletion = 8;

export interface EndedLease {
  /** False if the lease had ended before, or never existed. */
  readonly existed: boolean;
  /** Complete, because no attach succeeds after the end (R61). Undefined if the keys are gone already. */
  readonly list: LeaseMembers | undefined;
}

/**
 * Deletes the lease's row, and reads its list in the same transaction.
 * @param mayDelete - if given, it must hold for every attached key
 * @throws ProcedureFailure
 */
export function* endLease(
  calls: Calls,
  lease: LeaseId,
  mayDelete: ((member: LeaseMember) => boolean) | undefined,
): Procedure<EndedLease> {
  const ops = [
    { kind: "delete", key: leaseRowKey("lease", lease) },
    { kind: "get", key: leaseRowKey("members", lease) },
  ] as const;
  for (;;) {
    const conditions = mayDelete === undefined ? [] : yield* authorise(calls, lease, mayDelete);
    const result = yield* calls.execute({ if: conditions, then: ops });
    if (result.kind !== "applied" || !result.succeeded) continue;
    const [deletion, row] = result.results;
    return {
      existed: deletion?.kind === "deleted" && deletion.deleted,
      list: row?.kind === "found" ? decodeLeaseMembers(row.stored.value) : undefined,
    };
  }
}

/** @returns the conditions under which no key has been attached since the check */
function* authorise(
  calls: Calls,
  lease: LeaseId,
  mayDelete: (member: LeaseMember) => boolean,
): Procedure<TxnRequest["if"]> {
  const list = yield* readMembers(calls, lease);
  if (list === undefined) return [];
  if (!list.members.map(decodeMember).every(mayDelete)) {
    const checked = yield* checkMembers(calls, lease, list);
    if (checked.some((member) => member.state === "attached" && !mayDelete(member)))
      throw rejection("forbidden", "revoking a lease needs write access to every attached key");
  }
  return [{ kind: "revision", key: leaseRowKey("members", lease), revision: list.revision }];
}

/**
 * Deletes the keys of an ended lease. The leader of the lease's shard deletes the list afterwards.
 * @throws ProcedureFailure if keys may remain
 */
export function* deleteKeys(calls: Calls, reaper: Reaper, lease: LeaseId, list: LeaseMembers): Procedure {
  const stepMs = Math.ceil(writesPerDeletion * calls.elapsedMs);
  if (yield* deleteDirectly(calls, lease, list)) return;
  const failure = yield* wait<Failure | undefined>((done) => reaper.clean(lease, calls.leftMs, done, stepMs));
  if (failure === undefined) return;
  const detail = `the lease has ended, but its keys may not be deleted yet: ${failure.detail}`;
  throw new ProcedureFailure({ ...failure, code: "timeout", detail, outcome: "unknown" });
}

/**
 * Deletes keys that share a shard in one entry, which takes no lock. They need not be read first, because
 * the shard spares those that have left the lease (R63).
 * @returns false if the reaper must do it: for keys in several shards, a lock delay, or after a failure
 */
function* deleteDirectly(calls: Calls, lease: LeaseId, list: LeaseMembers): Procedure<boolean> {
  const keys = list.members.map(decodeMember);
  if (keys.length === 0) return true;
  const { backend } = calls;
  const shards = new Set(keys.map((member) => backend.shardOf(member)));
  if (shards.size > 1 || list.lockDelayMs > 0) return false;
  const direct = new Calls(backend, calls.leftMs * directShare);
  const result = yield* attempt(direct.execute({ then: evictionsOf(lease, keys) }));
  return !isFailure(result) && result.kind === "applied";
}
