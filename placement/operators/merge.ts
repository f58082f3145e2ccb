import {
  areOnSameNodes,
  isSameEpoch,
  isSameRange,
  type MergeStep,
  mergedDescriptor,
  type NodeId,
  type Order,
} from "#proto";
import { type Checker, type GroupModel, isCaughtUp, type Model, nameOf } from "../model/model.ts";
import type { Command } from "../state/commands.ts";
import type { OperationRow, Step } from "../state/records.ts";

/**
 * The steps of a merge operation. ADR 3 describes the protocol.
 * @module
 */

type StepOf<K extends Step["kind"]> = Extract<Step, { kind: K }>;

/** The command that starts the merge step, once the source's leader reports the freeze on all replicas. */
export function mergeOf(model: Model, operation: OperationRow, source: GroupModel): Command | undefined {
  const { frozen, descriptor } = source.lead ?? {};
  const target = targetOf(model, operation);
  if (frozen?.operation !== operation.id || !frozen.everywhere || descriptor === undefined) return undefined;
  // Every replica of the target must exist durably. Otherwise a node could create one after the merge, by
  // applying a split late, and that replica would need source rows that have been destroyed by then.
  if (target?.lead?.rooted !== true || !isAsReported(target)) return undefined;
  const { everywhere: _, ...rest } = frozen;
  return { name: "operation.merge", id: operation.id, source: descriptor, frozen: rest };
}

function targetOf(model: Model, { target }: OperationRow): GroupModel | undefined {
  return target === undefined ? undefined : model.shards.get(target);
}

/** Whether the recorded epoch, which the merge step will expect, equals the reported one. */
function isAsReported({ descriptor, lead }: GroupModel): boolean {
  return lead !== undefined && isSameEpoch(lead.descriptor.epoch, descriptor.epoch);
}

/** Whether the operation's merge can no longer be applied. An applied merge would have finished it. */
export function isSealed(model: Model, { operation }: GroupModel, step: StepOf<"seal">): boolean {
  const target = operation === undefined ? undefined : targetOf(model, operation);
  return target !== undefined && target.descriptor.epoch.version > step.version;
}

export function isThawed({ lead, operation }: GroupModel, { version }: StepOf<"thaw">): boolean {
  if (lead === undefined || operation === undefined) return false;
  return lead.frozen?.operation !== operation.id && lead.descriptor.epoch.version > version;
}

/** Returns the order for a merge step, addressed to the leader of the shard whose log takes that step. */
export function mergeOrder(
  model: Model,
  operation: OperationRow,
  source: GroupModel,
  step: StepOf<"freeze" | "merge" | "seal" | "thaw">,
): { readonly node: NodeId; readonly order: Order } | undefined {
  const target = targetOf(model, operation);
  const group = step.kind === "merge" || step.kind === "seal" ? target : source;
  if (group?.leader === undefined) return undefined;
  if (step.kind === "freeze" && (target === undefined || !mayFreeze(source, target))) return undefined;
  const content = contentOf(operation, source, step);
  if (content === undefined) return undefined;
  return { node: group.leader.nodeId, order: { kind: "merge", group: group.id, step: content } };
}

function contentOf(
  { id: operation, target, trigger }: OperationRow,
  source: GroupModel,
  step: StepOf<"freeze" | "merge" | "seal" | "thaw">,
): MergeStep | undefined {
  switch (step.kind) {
    case "freeze":
      if (target === undefined) return undefined;
      // If the recorded epoch is stale, the freeze is a no-op at apply (R6).
      return { kind: "freeze", operation, target, expected: source.descriptor.epoch };
    case "merge": {
      const { expected, source: ended, frozen } = step;
      const { index, term, clockMicros } = frozen;
      const merge = { kind: "merge", operation, expected, source: ended, index, term, clockMicros } as const;
      return trigger === undefined ? merge : { ...merge, keepsSnapshots: true };
    }
    default:
      return { kind: step.kind, operation, version: step.version };
  }
}

/** A freeze blocks writes until every replica has it, so all replicas must be available and caught up. */
function mayFreeze(source: GroupModel, target: GroupModel): boolean {
  const ready = [source, target].every(
    (group) =>
      group.leader !== undefined &&
      group.descriptor.replicas.every(
        (r) => r.role === "voter" && group.present.has(r.replicaId) && isCaughtUp(group, r.replicaId),
      ),
  );
  return ready && areOnSameNodes(source.descriptor, target.descriptor);
}

/** How long a frozen source waits for its replicas. Its requests wait too, by default for at most 5 s. */
const frozenMsMax = 2_000;
/** The same on slow links, where the order, the freeze and the replicas' reports take their time (R144). */
const frozenRoundTripsMax = 8;

/**
 * Returns the reason to roll back the freeze step before its timeout. Only that step needs every replica. The
 * later ones need a quorum, as the requests do.
 * @param ageMs - the time since the start of the step
 */
export function whyFreezeMustEnd(model: Model, source: GroupModel, ageMs: number): string | undefined {
  const { descriptor, lead } = source;
  const lost = descriptor.replicas.find(
    ({ nodeId, replicaId }) =>
      model.nodes.get(nodeId)?.liveness !== "up" ||
      lead?.peers.some((peer) => peer.replicaId === replicaId && !peer.active),
  );
  if (lost !== undefined)
    return `${nameOf(model, lost.nodeId)} is unavailable, and a merge needs every replica`;
  const limitMs = Math.max(frozenMsMax, frozenRoundTripsMax * (model.roundTripMs ?? 0));
  if (lead?.frozen !== undefined && ageMs > limitMs)
    return `a replica was not ready for the merge within ${Math.round(limitMs / 1000)} s`;
  return undefined;
}

/**
 * Names the snapshot that keeps a shard from freezing (R55), if its leader reports one. Any reader sees an
 * operation, and could delete a snapshot by its id. The name serves only an administrator.
 */
export function snapshotObstacle({ id, lead }: GroupModel): string | undefined {
  if (lead?.snapshots === undefined) return undefined;
  const { oldest, count } = lead.snapshots;
  const subject = count === 1 ? `snapshot ${oldest} is` : `snapshot ${oldest} and ${count - 1} more are`;
  return `${subject} open in shard ${id}; wait, or delete it with kvorum snapshots rm ${oldest}`;
}

/** Cancels an automatic merge that has met a snapshot in either shard. A later one waits for its end. */
export function yieldToSnapshot(
  model: Model,
  operation: OperationRow,
  source: GroupModel,
): Command | undefined {
  const target = targetOf(model, operation);
  if (operation.trigger === undefined || operation.rollback !== undefined || target === undefined)
    return undefined;
  const detail = snapshotObstacle(source) ?? snapshotObstacle(target);
  return detail === undefined
    ? undefined
    : { name: "operation.end", id: operation.id, state: "cancelled", detail };
}

/**
 * Explains the timeout of a freeze that was ordered and did not take effect. A shard rejects a valid freeze
 * only under a snapshot (R55) or locks (R53).
 */
export function freezeObstacle(
  model: Model,
  operation: OperationRow,
  source: GroupModel,
): string | undefined {
  const target = targetOf(model, operation);
  const isOrdered = target !== undefined && mayFreeze(source, target);
  if (!isOrdered || !isAsReported(source) || source.lead?.frozen !== undefined) return undefined;
  return (
    snapshotObstacle(source) ??
    `shard ${source.id} did not freeze, which an open snapshot or a pending transaction prevents; list the snapshots with kvorum snapshots`
  );
}

/** Records a merge after the target's leader reports a range that includes the source's. */
export const recordMerges: Checker = (model) => {
  const commands: Command[] = [];
  for (const operation of model.state.operations.values()) {
    if (operation.kind !== "merge" || operation.state !== "running") continue;
    const step = operation.steps.find((s): s is StepOf<"merge"> => s.kind === "merge");
    const target = targetOf(model, operation);
    const now = target?.lead?.descriptor;
    if (step === undefined || target === undefined || now === undefined) continue;
    if (now.epoch.version <= target.descriptor.epoch.version) continue;
    if (isSameRange(now, mergedDescriptor(step.source, target.descriptor)))
      commands.push({ name: "shards.merge", id: operation.id });
  }
  return commands;
};
