import { equalBytes, type NodeId, type Order, type ReplicaId } from "#proto";
import { leaderCounts } from "../model/cohorts.ts";
import { isSizedByLiveData } from "../model/live-sizes.ts";
import { samplingReplica } from "../model/load.ts";
import {
  ageOf,
  avoidsLeading,
  type Checker,
  type GroupModel,
  isCaughtUp,
  isJoint,
  isStaying,
  isVoter,
  type Model,
  nameOf,
} from "../model/model.ts";
import { isBackground, preemptibleMove } from "../model/priority.ts";
import { copyOf } from "../model/timings.ts";
import { lowest } from "../planner/rank.ts";
import type { Command } from "../state/commands.ts";
import type { OperationRow, Step } from "../state/records.ts";
import { tierOfNode } from "../state/tiers.ts";
import {
  freezeObstacle,
  isSealed,
  isThawed,
  mergeOf,
  mergeOrder,
  whyFreezeMustEnd,
  yieldToSnapshot,
} from "./merge.ts";
import { MoveLimiter } from "./move-limiter.ts";
import { awaitsLearner, whyAbandoned } from "./participants.ts";
import { whyVotersMustStay } from "./split-children.ts";

/** How long a step may take before its operation fails. The wait for the move limiter has no timeout. */
const stepTimeoutMs: Readonly<Record<Step["kind"], number>> = {
  turn: Number.POSITIVE_INFINITY,
  transfer: 10_000,
  handOver: 30_000,
  conf: 30_000,
  caughtUp: 600_000,
  gone: 60_000,
  suggest: 15_000,
  split: 30_000,
  // Writes are blocked during these steps.
  freeze: 5_000,
  merge: 5_000,
  // A rollback must complete.
  seal: Number.POSITIVE_INFINITY,
  thaw: Number.POSITIVE_INFINITY,
};
/** On slow links, a step may take at least this many round trips (R144). */
const stepRoundTripsMin = 20;

export function groupOf(model: Model, operation: OperationRow): GroupModel | undefined {
  return operation.group === 0 ? model.placement : model.shards.get(operation.group);
}

/** Advances every running operation to its next step or its end, or fails it after a timeout. */
export const checkOperations: Checker = (model) => {
  const commands: Command[] = [];
  const limiter = new MoveLimiter(model);
  for (const operation of model.state.operations.values()) {
    if (operation.state !== "running") continue;
    const command = progress(model, operation, limiter);
    if (command !== undefined) commands.push(command);
  }
  return commands;
};

function progress(model: Model, operation: OperationRow, limiter: MoveLimiter): Command | undefined {
  const { id, at, steps, move } = operation;
  const group = groupOf(model, operation);
  if (group === undefined) {
    return { name: "operation.end", id, state: "cancelled", detail: "the shard no longer exists" };
  }
  const step = steps[at];
  const next: Command = { name: "operation.advance", id, at: at + 1 };
  if (step === undefined || isDone(model, group, step)) return next;
  const abandoned = whyAbandoned(model, group, operation);
  if (abandoned !== undefined) return { name: "operation.end", id, state: "failed", detail: abandoned };
  if (step.kind === "turn") {
    if (move !== undefined && !(model.warm && limiter.has(move))) return undefined;
    if (move !== undefined) limiter.take(move);
    return next;
  }
  if (operation.kind === "transfer_leader" && isTargetStopping(model, group, step)) {
    // A failure would keep leaders from the node for a minute, although it may be back in seconds.
    return { name: "operation.end", id, state: "cancelled", detail: "the target is stopping" };
  }
  if (step.kind === "caughtUp" && isTargetLeaving(model, group, move?.to)) {
    // A job starts the task of a failed move again, with another target.
    const state = isBackground(model, operation) ? "cancelled" : "failed";
    return { name: "operation.end", id, state, detail: "the target is being decommissioned" };
  }
  if (step.kind === "suggest") {
    const hint = hintFor(model, group, step);
    if (hint !== undefined && hint.boundaries.length > 0) {
      return { name: "operation.split", id, boundaries: hint.boundaries };
    }
    if (hint !== undefined) return { name: "operation.end", id, state: "failed", detail: hint.blocked };
  }
  const yielded = yieldToSnapshot(model, operation, group);
  if (yielded !== undefined) return yielded;
  if (step.kind === "freeze") {
    const ready = mergeOf(model, operation, group);
    if (ready !== undefined) return ready;
  }
  const failed = failureReason(model, group, operation, step);
  if (failed === undefined) return undefined;
  // The removed replica is now an orphan, so its destroy order is repeated even after the operation ends.
  if (step.kind === "gone") return next;
  return { name: "operation.end", id, state: "failed", detail: failed };
}

/** The decommission would have to copy the new replica again (R107). */
function isTargetLeaving(model: Model, group: GroupModel, to: NodeId | undefined): boolean {
  if (to === undefined || isStaying(model.nodes.get(to)?.row.membership ?? "active")) return false;
  return preemptibleMove(model, group, to) !== undefined;
}

function isTargetStopping({ nodes }: Model, { descriptor }: GroupModel, step: Step): boolean {
  if (step.kind !== "transfer") return false;
  const target = descriptor.replicas.find(({ replicaId }) => replicaId === step.to);
  return target !== undefined && nodes.get(target.nodeId)?.reported?.isStopping === true;
}

/** Returns the split hint of the replica that received the order, if it is for the shard's current range. */
function hintFor(model: Model, group: GroupModel, step: Extract<Step, { kind: "suggest" }>) {
  const hint = (step.by === "load" ? samplingReplica(model, group) : group.lead)?.splitHint;
  const fits =
    hint?.by === step.by && hint.ways === step.ways && hint.version === group.descriptor.epoch.version;
  return fits ? hint : undefined;
}

/** Judges a step by the reported state, not the orders sent. Who did it, when or how often is irrelevant. */
function isDone(model: Model, group: GroupModel, step: Step): boolean {
  switch (step.kind) {
    case "transfer":
      return group.leader?.replicaId === step.to;
    case "handOver": {
      const others = group.descriptor.replicas.filter((r) => isVoter(r) && !step.from.includes(r.replicaId));
      // No order transfers leadership to an unhealthy node (R39), but the membership change itself does if it
      // must (R10).
      if (!others.some(({ nodeId }) => mayLead(model, nodeId))) return true;
      return group.leader !== undefined && !step.from.includes(group.leader.replicaId);
    }
    case "caughtUp":
      return step.replicas.every((replica) => isCaughtUp(group, replica));
    case "conf":
      return isConfDone(group, step);
    case "gone":
      return step.replicas.every(({ nodeId, replicaId }) => {
        const node = model.nodes.get(nodeId);
        if (node?.liveness !== "up") return true;
        return node.reported !== undefined && node.reported.replicas.get(group.id)?.replicaId !== replicaId;
      });
    case "split":
      return (
        group.descriptor.epoch.version > step.expected.version && hasBoundaries(model, group, step.boundaries)
      );
    case "seal":
      return isSealed(model, group, step);
    case "thaw":
      return isThawed(group, step);
    default:
      return false;
  }
}

function hasBoundaries(model: Model, group: GroupModel, boundaries: readonly Uint8Array[]): boolean {
  const ends = [...model.shards.values()]
    .filter(({ descriptor }) => descriptor.keyspace === group.descriptor.keyspace)
    .map(({ descriptor }) => descriptor.end);
  return boundaries.every((boundary) => ends.some((end) => equalBytes(end, boundary)));
}

function isConfDone(group: GroupModel, step: Extract<Step, { kind: "conf" }>): boolean {
  const roles = new Map(group.descriptor.replicas.map((r) => [r.replicaId, r.role]));
  if (step.changes.length === 0) {
    return [...roles.values()].every((role) => role === "voter" || role === "learner");
  }
  return step.changes.every(({ kind, id }) => {
    const role = roles.get(id);
    if (kind === "remove") return role === undefined || role === "outgoing";
    if (kind === "learner") return role !== undefined;
    return role === "voter" || role === "incoming";
  });
}

function failureReason(
  model: Model,
  group: GroupModel,
  operation: OperationRow,
  step: Step,
): string | undefined {
  const ageMs = ageOf(model, operation);
  const lost = impossibleReason(model, group, step, ageMs);
  if (lost !== undefined) return lost;
  const timeoutMs = Math.max(stepTimeoutMs[step.kind], stepRoundTripsMin * (model.roundTripMs ?? 0));
  const limitMs = timeoutMs + allowanceMs(model, group, operation, step);
  if (ageMs <= limitMs) return undefined;
  // The timeout of a copy counts from its last progress (R107).
  const copy = copyOf(model.timings, operation);
  if (copy !== undefined && model.nowMs - copy.progressedMs <= limitMs) return undefined;
  const late = `step ${operation.at + 1} did not finish within ${Math.round(limitMs / 1000)} s`;
  const obstacle =
    splitObstacle(model, group, step) ??
    (step.kind === "freeze" ? freezeObstacle(model, operation, group) : undefined);
  return obstacle === undefined ? late : `${late}: ${obstacle}`;
}

/** A change of voters and a merge both end in the destruction of replicas (R93). */
function splitObstacle(model: Model, group: GroupModel, step: Step): string | undefined {
  const { replicas } = group.descriptor;
  if (step.kind === "freeze") return whyVotersMustStay(model, group, replicas);
  if (step.kind !== "conf" || !step.joint) return undefined;
  const demoted = step.changes.filter(({ kind }) => kind !== "voter").map(({ id }) => id);
  const leaving = replicas.filter(({ replicaId }) => demoted.includes(replicaId));
  return whyVotersMustStay(model, group, leaving);
}

/**
 * Multiplies the nominal copy time, for the work that shows no progress, such as an install. A stream slows
 * down for user traffic and shares its rate with others.
 */
const copyTimeFactor = 32;

/** The lowest expected rate at which a shard divides its key history before a split (R142). */
const divisionBytesPerS = 2 ** 20;

/** The time that a step gets for the size of its shard. */
function allowanceMs(model: Model, group: GroupModel, operation: OperationRow, { kind }: Step): number {
  if (kind === "split") return (1_000 * (group.lead?.versionBytes ?? 0)) / divisionBytesPerS;
  if (kind !== "caughtUp") return 0;
  return (copyTimeFactor * 1_000 * (operation.move?.bytes ?? 0)) / model.settings.move_bytes_per_s;
}

/** Returns the reason why a step can no longer succeed, so that it fails without waiting for its timeout. */
function impossibleReason(model: Model, group: GroupModel, step: Step, ageMs: number): string | undefined {
  const replicaOf = (id: ReplicaId) => group.descriptor.replicas.find((r) => r.replicaId === id);
  if (step.kind === "freeze") return whyFreezeMustEnd(model, group, ageMs);
  if (step.kind === "transfer") {
    const target = replicaOf(step.to);
    if (target === undefined || target.role === "learner") return "the target is no longer a voter";
    const liveness = model.nodes.get(target.nodeId)?.liveness ?? "down";
    // A node that is only briefly silent, perhaps because its machine is busy, gets time to return.
    const isLost = liveness === "down" || ageMs >= model.settings.suspect_after_ms;
    if (model.warm && liveness !== "up" && isLost) return `${nameOf(model, target.nodeId)} is not up`;
  }
  if (step.kind === "caughtUp") {
    for (const id of step.replicas) {
      const replica = replicaOf(id);
      if (replica === undefined) return "the new replica is no longer a member";
      // A node holds one replica of a shard at a time, so the leftover of an earlier operation must be
      // removed first.
      const isTaken = group.descriptor.replicas.some((r) => r.nodeId === replica.nodeId && r.replicaId < id);
      if (isTaken) return `${nameOf(model, replica.nodeId)} has another replica of the shard`;
    }
  }
  if (step.kind === "conf") return whyOutdated(model, group, step);
  if (step.kind === "split") {
    const { epoch } = group.descriptor;
    const { version, confVersion } = step.expected;
    if (epoch.version > version) return "an earlier operation changed the shard before it was split";
    // Epochs only increase, so after a membership change the split can never apply (R6).
    if (epoch.version === version && epoch.confVersion !== confVersion) {
      return "the shard's membership changed before it was split";
    }
  }
  return undefined;
}

/** Says why a change no longer fits the membership. The order of a cancelled move can take effect late. */
function whyOutdated(
  model: Model,
  { descriptor }: GroupModel,
  { added, changes }: Extract<Step, { kind: "conf" }>,
): string | undefined {
  if (changes.length > 0 && isJoint(descriptor)) return "an earlier operation has changed the voters";
  const taken = added.find(({ nodeId }) => descriptor.replicas.some((r) => r.nodeId === nodeId));
  return taken && `${nameOf(model, taken.nodeId)} has another replica of the shard`;
}

/** The order for an operation's current step, and the node to execute it, usually the group's leader. */
export function orderOf(
  model: Model,
  operation: OperationRow,
): { readonly node: NodeId; readonly order: Order } | undefined {
  const group = groupOf(model, operation);
  const step = operation.steps[operation.at];
  if (group?.leader === undefined || step === undefined || isDone(model, group, step)) return undefined;
  if (splitObstacle(model, group, step) !== undefined) return undefined;
  const node = group.leader.nodeId;
  switch (step.kind) {
    case "transfer":
      // A transfer to a lagging or silent replica would block the shard until that replica recovers.
      if (!isCaughtUp(group, step.to) || !isUp(model, group, step.to)) return undefined;
      return { node, order: { kind: "transfer", group: group.id, to: step.to } };
    case "handOver": {
      const to = chooseSuccessor(model, group, new Set(step.from));
      return to === undefined ? undefined : { node, order: { kind: "transfer", group: group.id, to } };
    }
    case "conf": {
      if (whyOutdated(model, group, step) !== undefined) return undefined;
      if (step.joint && awaitsLearner(model, group, operation)) return undefined;
      // If the recorded version is stale, or the change is already made, the order is a no-op at apply (R6).
      const { confVersion } = group.descriptor.epoch;
      const context = { expectedConfVersion: confVersion, replicas: step.added };
      const change = { changes: step.changes, joint: step.joint, context };
      return { node, order: { kind: "conf", group: group.id, change } };
    }
    case "suggest": {
      const { by, ways } = step;
      const { partition, slots } = group.keyspace ?? { partition: "range", slots: 0 };
      const isLive = by === "size" && isSizedByLiveData(model, group);
      const sampler = by === "load" ? samplingReplica(model, group)?.node : undefined;
      return {
        node: sampler ?? node,
        order: { kind: "suggest", group: group.id, by, ways, partition, slots, ...(isLive && { isLive }) },
      };
    }
    case "split": {
      const { expected, boundaries, children } = step;
      const partition = group.keyspace?.partition ?? "range";
      const split = { expected, partition, boundaries, children };
      return { node, order: { kind: "split", group: group.id, split } };
    }
    case "freeze":
    case "merge":
    case "seal":
    case "thaw":
      return mergeOrder(model, operation, group, step);
    default:
      return undefined;
  }
}

/** Whether a node can lead now or soon. */
function mayLead({ nodes }: Model, id: NodeId): boolean {
  const node = nodes.get(id);
  if (node === undefined || node.liveness === "down" || avoidsLeading(node.reported)) return false;
  return node.row.membership !== "draining" && !node.clockBad;
}

function isUp(model: Model, group: GroupModel, id: ReplicaId): boolean {
  const replica = group.descriptor.replicas.find((r) => r.replicaId === id);
  return replica !== undefined && model.nodes.get(replica.nodeId)?.liveness === "up";
}

/**
 * Chooses a leader outside `without`: a caught-up voter, preferably on the settled warm node with the fewest
 * leaders.
 */
function chooseSuccessor(
  model: Model,
  group: GroupModel,
  without: ReadonlySet<ReplicaId>,
): ReplicaId | undefined {
  const leaders = leaderCounts(model);
  const fit = group.descriptor.replicas
    .filter((r) => (r.role === "voter" || r.role === "incoming") && !without.has(r.replicaId))
    .filter((r) => isCaughtUp(group, r.replicaId) && model.nodes.get(r.nodeId)?.liveness === "up");
  return lowest(fit, ({ nodeId, replicaId }) => [
    Number(!mayLead(model, nodeId)),
    Number(model.nodes.get(nodeId)?.settled !== true),
    Number(tierOfNode(model.state, nodeId) === "cold"),
    leaders.get(nodeId) ?? 0,
    replicaId,
  ])?.replicaId;
}
