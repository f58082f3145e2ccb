import {
  areNeighbours,
  areOnSameNodes,
  type Frozen,
  isSameEpoch,
  type MergeStep,
  mergedDescriptor,
  type ShardDescriptor,
} from "#proto";
import { invariant } from "#runtime";
import { namedRanges } from "../store/owned-rows.ts";
import type { ApplyContext, MergeApplied, MergeResult } from "./command.ts";
import { lockedReason } from "./locks.ts";
import type { ShardState } from "./shard-state.ts";

type StepOf<K extends MergeStep["kind"]> = Extract<MergeStep, { kind: K }>;

/**
 * Returns the reason why a merge step is void, or undefined if it takes effect. The result depends only on
 * the arguments, so it is the same on every replica (R6).
 */
export function validateMergeStep(
  step: MergeStep,
  shard: ShardDescriptor,
  frozen: Frozen | undefined,
): string | undefined {
  switch (step.kind) {
    case "freeze":
      if (frozen !== undefined) return `it is already frozen by operation ${frozen.operation}`;
      return validateEpoch(step, shard) ?? validateMembers(shard);
    case "merge":
      if (frozen !== undefined) return `the target is frozen by operation ${frozen.operation}`;
      return validateEpoch(step, shard) ?? validateMembers(shard) ?? validateNeighbours(step.source, shard);
    case "seal":
      return shard.epoch.version > step.version ? `it is at version ${shard.epoch.version}` : undefined;
    default:
      if (frozen?.operation === step.operation) return undefined;
      if (frozen !== undefined) return `it is frozen by operation ${frozen.operation}`;
      return shard.epoch.version > step.version ? `it is at version ${shard.epoch.version}` : undefined;
  }
}

function validateEpoch(
  { expected }: StepOf<"freeze" | "merge">,
  { epoch }: ShardDescriptor,
): string | undefined {
  return isSameEpoch(epoch, expected)
    ? undefined
    : `it is at epoch ${epoch.version}.${epoch.confVersion}, not ${expected.version}.${expected.confVersion}`;
}

/** A non-voter may lack entries that the freeze waits for. */
function validateMembers({ replicas }: ShardDescriptor): string | undefined {
  return replicas.every(({ role }) => role === "voter") ? undefined : "its membership is changing";
}

/** Two shards can merge only if they are adjacent in one keyspace and on the same nodes. */
export function validateNeighbours(source: ShardDescriptor, target: ShardDescriptor): string | undefined {
  if (!areNeighbours(source, target)) return `shard ${source.id} is not its neighbour`;
  if (validateMembers(source) !== undefined || !areOnSameNodes(source, target))
    return `shard ${source.id} is not on the same nodes`;
  return undefined;
}

/** Applies one step of a merge (R6). */
export function applyMergeStep(shard: ShardState, step: MergeStep, at: ApplyContext): MergeApplied {
  const merge = applyStep(shard, step, at);
  // Read the clock afterwards, because a merge advances it.
  return { clockMicros: shard.clockMicros, merge };
}

function applyStep(shard: ShardState, step: MergeStep, at: ApplyContext): MergeResult {
  const reason =
    validateMergeStep(step, shard.currentDescriptor, shard.frozen) ??
    (step.kind === "freeze" ? lockedReason(shard) : undefined);
  if (reason !== undefined) return { kind: "void", reason };
  // The merge would drop the cuts (R55). Placement repeats the order.
  const keepsCuts = step.kind === "freeze" || (step.kind === "merge" && step.keepsSnapshots === true);
  if (keepsCuts && shard.cuts.count > 0) return { kind: "void", reason: "a snapshot is open" };
  if (step.kind === "merge") return mergeSource(shard, step, at);
  if (step.kind === "freeze") {
    const { operation, target } = step;
    const { index, term } = at.entry;
    shard.setFrozen({ operation, target, index, term, clockMicros: shard.clockMicros }, at.tx);
  } else if (step.kind === "thaw") shard.setFrozen(undefined, at.tx);
  shard.setDescriptor(withNextVersion(shard.currentDescriptor), at.tx);
  return { kind: "done", shard: shard.currentDescriptor };
}

/** Increments the version, which voids every command that expects an earlier one. */
function withNextVersion(shard: ShardDescriptor): ShardDescriptor {
  return { ...shard, epoch: { ...shard.epoch, version: shard.epoch.version + 1 } };
}

/** Takes over the source's rows in place and ends its replica on this node (R23, R25). */
function mergeSource(
  shard: ShardState,
  step: StepOf<"merge">,
  { tx, takeOver, sibling }: ApplyContext,
): MergeResult {
  const { source, index, term } = step;
  invariant(takeOver !== undefined, `shard ${shard.group}: merge applied without a host`);
  // The host does not delete rows that a live replica owns (R34), so an adopted change log stays.
  takeOver(source.id, { index, term }, namedRanges(source.id));
  const sourceState = sibling(source.id);
  invariant(
    sourceState?.frozen?.index === index,
    `shard ${shard.group}: shard ${source.id} is not frozen here`,
  );
  shard.absorb(sourceState, mergedDescriptor(source, shard.currentDescriptor), tx);
  return { kind: "done", shard: shard.currentDescriptor };
}
