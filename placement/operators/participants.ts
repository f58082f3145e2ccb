/** Whether the nodes of an operation can still complete it. @module */
import type { NodeId, ReplicaDescriptor } from "#proto";
import { restartGraceMs, whyAbsent, whyNoQuorum } from "../model/absence.ts";
import { type GroupModel, type Model, nameOf } from "../model/model.ts";
import { priorities, priorityOf } from "../model/priority.ts";
import { copyOf } from "../model/timings.ts";
import type { OperationRow } from "../state/records.ts";

/** The target of a copy may restart twice. */
const targetBootsMax = 3;

/**
 * Says why an operation must be abandoned, so that it frees its group and its share of
 * `max_concurrent_moves`. The node that a replica leaves is not needed, because the leader sends the copy.
 */
export function whyAbandoned(model: Model, group: GroupModel, operation: OperationRow): string | undefined {
  const { steps, at, move } = operation;
  const step = steps[at]?.kind;
  if (step === "turn") return move?.to === undefined ? undefined : whyAbsent(model, move.to);
  if (step !== "caughtUp" && step !== "handOver" && step !== "conf") return undefined;
  for (const { nodeId } of learnersToPromote(group, operation)) {
    const lack = step === "caughtUp" ? whyNoSpace(model, operation, nodeId) : undefined;
    const reason = whyAbsent(model, nodeId) ?? lack;
    if (reason !== undefined) return reason;
  }
  return whyCopyFails(model, operation) ?? whyNoQuorum(model, group);
}

/** A target can report to placement and still be unable to receive its copy. */
function whyCopyFails(model: Model, operation: OperationRow): string | undefined {
  const copy = copyOf(model.timings, operation);
  if (copy === undefined || operation.move?.to === undefined) return undefined;
  const name = nameOf(model, operation.move.to);
  if (copy.targetBoots.length > targetBootsMax) return `${name} keeps restarting`;
  const stalledMs = model.nowMs - Math.max(copy.unreachableSinceMs ?? model.nowMs, copy.progressedMs);
  return stalledMs >= restartGraceMs ? `the shard's leader cannot reach ${name}` : undefined;
}

function whyNoSpace(model: Model, { kind, move }: OperationRow, target: NodeId): string | undefined {
  const node = model.nodes.get(target);
  // The leader sends nothing to a replica whose disk is full (ADR 12).
  if (node?.reported?.ailment === "no_space") return `${node.row.name} has no disk space left`;
  if (node?.reported?.ailment !== "low_space") return undefined;
  // The node would have to give a replica away again. Only a repair or a decommission is worth that.
  const isOptional = kind === "move_replica" && priorityOf(model, move ?? {}) === priorities.other;
  return isOptional ? `${node.row.name} is low on disk space` : undefined;
}

/** Whether a new replica's node is silent. Its promotion could replace a live voter by a dead one. */
export function awaitsLearner(model: Model, group: GroupModel, operation: OperationRow): boolean {
  return learnersToPromote(group, operation).some(({ nodeId }) => model.nodes.get(nodeId)?.liveness !== "up");
}

function learnersToPromote({ descriptor }: GroupModel, { steps }: OperationRow): ReplicaDescriptor[] {
  const ids = steps.flatMap((step) => (step.kind === "caughtUp" ? step.replicas : []));
  return descriptor.replicas.filter(({ role, replicaId }) => role === "learner" && ids.includes(replicaId));
}
