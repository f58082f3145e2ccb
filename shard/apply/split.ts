import {
  compareBytes,
  firstLogIndex,
  firstLogTerm,
  inRange,
  isSameEpoch,
  type ReplicaId,
  type ShardDescriptor,
  type SplitChild,
  type SplitCommand,
  slotBytes,
  splitDescriptors,
} from "#proto";
import type { ConfState } from "#raft/core";
import type { ChildInit } from "#raft/host";
import { keyedRanges } from "../store/owned-rows.ts";
import { initialRows, putWatermark, type RowsCopy, type RowWriter } from "../store/state-rows.ts";
import type { ApplyContext, SplitApplied, SplitResult } from "./command.ts";
import { lockedReason } from "./locks.ts";
import type { ShardState } from "./shard-state.ts";

/** Limits the children of one split, because every replica opens them all in one turn. */
const childrenMax = 64;

export const dividingReason = "its key history is being divided";

/**
 * Returns the reason why the split is void, or undefined if it is valid. Called before proposing and again at
 * apply. The result depends only on the arguments, so it is the same on every replica (R6).
 */
export function validateSplit(command: SplitCommand, parent: ShardDescriptor): string | undefined {
  const { expected, boundaries, children } = command;
  const { version, confVersion } = parent.epoch;
  if (!isSameEpoch(expected, parent.epoch))
    return `the shard is at epoch ${version}.${confVersion}, not ${expected.version}.${expected.confVersion}`;
  // Otherwise each child would inherit the joint configuration and have to leave it on its own.
  if (parent.replicas.some(({ role }) => role === "incoming" || role === "outgoing"))
    return "the shard's membership is changing";
  if (children.length === 0 || children.length > childrenMax || children.length !== boundaries.length)
    return `${children.length} children for ${boundaries.length} boundaries`;
  return validateBoundaries(command, parent) ?? validateChildIds(children, parent);
}

function validateBoundaries(
  { boundaries, partition }: SplitCommand,
  parent: ShardDescriptor,
): string | undefined {
  let previous = parent.start;
  for (const boundary of boundaries) {
    if (compareBytes(boundary, previous) <= 0 || !inRange(boundary, parent.start, parent.end))
      return "boundaries must ascend and lie inside the shard's range";
    if (partition === "hash" && boundary.length !== slotBytes)
      return "a boundary of a hash keyspace is not between two slots";
    previous = boundary;
  }
  return undefined;
}

function validateChildIds(children: readonly SplitChild[], parent: ShardDescriptor): string | undefined {
  const ids = new Set([parent.id, ...children.map((child) => child.id)]);
  if (ids.size !== children.length + 1) return "duplicate child id";
  const members = new Set(parent.replicas.map((r) => r.replicaId));
  for (const { id, replicas } of children) {
    const mapped = new Set(replicas.map((r) => r.parent));
    const own = new Set(replicas.map((r) => r.child));
    const complete = replicas.length === members.size && replicas.every((r) => members.has(r.parent));
    if (!complete || mapped.size !== members.size || own.size !== members.size)
      return `child ${id} must have one replica for each replica of the shard`;
  }
  return undefined;
}

/** Splits the shard. User rows stay in place and only change their owner (R5, R6). */
export function applySplit(shard: ShardState, command: SplitCommand, at: ApplyContext): SplitApplied {
  return { clockMicros: shard.clockMicros, split: split(shard, command, at) };
}

function split(
  shard: ShardState,
  command: SplitCommand,
  { tx, replica, childInits }: ApplyContext,
): SplitResult {
  const current = shard.currentDescriptor;
  const reason =
    shard.frozen === undefined
      ? (validateSplit(command, current) ?? lockedReason(shard))
      : "the shard is being merged";
  if (reason !== undefined) return { kind: "void", reason, current };
  const { versions } = shard;
  // The leader has divided the version log, unless that was empty then.
  if (!versions.log.isDividedAt(command.boundaries)) versions.divideLog(tx, current, command.boundaries);
  if (!versions.log.isDividedAt(command.boundaries)) return { kind: "void", reason: dividingReason, current };
  const { parent, children } = splitDescriptors(command, current);
  const changeLog = shard.split(parent, children, tx);
  shard.idempotency.divide(children.length + 1);
  const copies = [
    shard.routerSessions.copy(),
    shard.clients.copy(),
    shard.idempotency.copy(),
    shard.idempotency.purgedKeys.copy(),
    shard.cuts.split(),
    versions.split(tx, parent),
  ];
  const { watermarkMs } = shard;
  // The children take over hidden rows, which must stay hidden (R26).
  if (watermarkMs > 0) copies.push((group, rows) => putWatermark(rows, group, watermarkMs));
  for (const [i, child] of children.entries()) {
    const localReplica = localReplicaOf(command.children[i], replica);
    const own = [...copies, shard.transactions.splitOff(child, tx)];
    childInits.push(childInitOf(child, localReplica, shard.clockMicros, { copies: own, changeLog }));
  }
  return { kind: "split", shards: [parent, ...children] };
}

function localReplicaOf(child: SplitChild | undefined, localReplica: ReplicaId): ReplicaId | undefined {
  return child?.replicas.find((r) => r.parent === localReplica)?.child;
}

/**
 * Builds a child's initial state, which the host writes in the parent's batch (R5). The child's clock
 * continues from the parent's, so revisions and deadlines never go back (R25). It inherits all of the
 * parent's deduplication state, which is not kept by key (R23).
 */
function childInitOf(
  child: ShardDescriptor,
  replica: ReplicaId | undefined,
  clockMicros: number,
  inherited: {
    readonly copies: readonly RowsCopy[];
    readonly changeLog: (child: ShardDescriptor, tx: RowWriter) => void;
  },
): ChildInit {
  const state = initialRows(child, clockMicros);
  return {
    group: child.id,
    replica,
    conf: confOf(child),
    index: firstLogIndex,
    term: firstLogTerm,
    rows: (tx) => {
      state(tx);
      for (const copy of inherited.copies) copy(child.id, tx);
      inherited.changeLog(child, tx);
    },
    ranges: keyedRanges(child),
  };
}

function confOf({ replicas }: ShardDescriptor): ConfState {
  const ids = (learners: boolean): number[] =>
    replicas
      .filter(({ role }) => (role === "learner") === learners)
      .map((r) => r.replicaId)
      .sort((a, b) => a - b);
  return { voters: ids(false), outgoing: [], learners: ids(true), learnersNext: [], autoLeave: false };
}
