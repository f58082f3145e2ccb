import {
  decodeLeaseMembers,
  decodeMember,
  encodeMember,
  type LeaseId,
  type LeaseMember,
  type LeaseMembers,
  leaseKeysMax,
  leaseRowKey,
  noBytes,
} from "#proto";
import { all, type Calls, type Procedure, ProcedureFailure, rejection } from "./procedure.ts";
import { lockDelayKey } from "./rows.ts";

/** Concurrent reads of one lease's keys. */
const readsMax = 32;

export interface MemberList extends LeaseMembers {
  /** Changes with every attach. */
  readonly revision: number;
}

/** `stale`: the key was overwritten or deleted. `dropped`: its keyspace was deleted. */
export interface CheckedMember extends LeaseMember {
  readonly state: "attached" | "stale" | "dropped";
}

/** @returns undefined if the lease never existed, or has ended and its keys are gone */
export function* readMembers(calls: Calls, lease: LeaseId): Procedure<MemberList | undefined> {
  const row = yield* calls.read(leaseRowKey("members", lease));
  return row && { ...decodeLeaseMembers(row.value), revision: row.revision };
}

/** Reads the members' keys to learn which of them still name the lease. */
export function* checkMembers(
  calls: Calls,
  lease: LeaseId,
  { members }: LeaseMembers,
): Procedure<CheckedMember[]> {
  const checked: CheckedMember[] = [];
  for (let at = 0; at < members.length; at += readsMax) {
    const some = members.slice(at, at + readsMax);
    checked.push(...(yield* all(some.map((member) => checkMember(calls, lease, decodeMember(member))))));
  }
  return checked;
}

function* checkMember(calls: Calls, lease: LeaseId, member: LeaseMember): Procedure<CheckedMember> {
  try {
    const stored = yield* calls.read(member.key, member.keyspace);
    return { ...member, state: stored?.lease === lease ? "attached" : "stale" };
  } catch (error) {
    if (!(error instanceof ProcedureFailure) || error.failure.code !== "no_such_keyspace") throw error;
    if (!(yield* calls.keyspaceExists(member.keyspace))) return { ...member, state: "dropped" };
    throw rejection("unavailable", `this node has no routes of the keyspace ${member.keyspace} yet`);
  }
}

/**
 * Removes the members that no longer name the lease. The transaction checks that again, because a key that was attached
 * again meanwhile must stay listed (R61).
 */
export function* pruneMembers(calls: Calls, lease: LeaseId, list: MemberList): Procedure<void> {
  const key = leaseRowKey("members", lease);
  const checked = yield* checkMembers(calls, lease, list);
  // One shard of the transaction is the lease's own.
  const removed = checked.filter(({ state }) => state !== "attached").slice(0, leaseKeysMax - 1);
  if (removed.length === 0 && list.prunedTo === checked.length) return;
  const guards = removed.map(({ state, keyspace, key: memberKey }) =>
    state === "stale"
      ? ({ kind: "detached", keyspace, key: memberKey, lease } as const)
      : // The keyspace may be created again, and the key attached again.
        ({ kind: "revision", key, revision: list.revision } as const),
  );
  yield* calls.execute({
    guards,
    steps: [{ kind: "members", key, add: [], remove: removed.map(encodeMember) }],
  });
}

/**
 * Deletes the keys of a lease that has ended, together with its list of members, in one transaction (R62). Does nothing
 * while the lease is alive. Any number of routers may run this at once.
 */
export function* deleteMembers(calls: Calls, lease: LeaseId): Procedure<void> {
  // No attach succeeds after the end, so a list that is read afterwards is complete.
  if ((yield* calls.read(leaseRowKey("lease", lease))) !== undefined) return;
  const list = yield* readMembers(calls, lease);
  if (list === undefined) return;
  // Reading first also keeps the transaction from locking the other keys while one key's shard is unavailable.
  const checked = (yield* checkMembers(calls, lease, list)).filter(({ state }) => state !== "dropped");
  const delayed = list.lockDelayMs === 0 ? [] : checked.filter(({ state }) => state === "attached");
  const delay = { kind: "put", value: noBytes, contentType: "", ttlMs: list.lockDelayMs } as const;
  const key = leaseRowKey("members", lease);
  yield* calls.execute({
    guards: [{ kind: "exists", key, exists: true }],
    steps: [
      { kind: "delete", key },
      ...checked.map(({ keyspace, key }) => ({ kind: "evict", keyspace, key, lease }) as const),
      ...delayed.map((member) => ({ ...delay, key: lockDelayKey(member) })),
    ],
  });
}
