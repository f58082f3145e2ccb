import type { NodeId, ReplicaDescriptor } from "#proto";
import { lacksSuccessor } from "../model/absence.ts";
import {
  bytesOf,
  deadNodes,
  type GroupModel,
  isIdle,
  isRepairable,
  isVoter,
  type Model,
} from "../model/model.ts";
import { preemptibleMove } from "../model/priority.ts";
import { conflictsAmong, type Located, sharesHost } from "../planner/failure-domains.ts";
import type { ReplicaMove } from "../planner/layout.ts";
import { lowest } from "../planner/rank.ts";
import type { Command, CommandOf } from "../state/commands.ts";
import type { MemberStep, MoveInfo, OperationKind, Step, Task } from "../state/records.ts";
import { MoveLimiter } from "./move-limiter.ts";

/** Returns the nodes of the voters, with `from` replaced by `to`. */
function targetOf({ descriptor }: GroupModel, { from, to }: Omit<MoveInfo, "bytes">): Set<NodeId> {
  const target = new Set(descriptor.replicas.filter(isVoter).map((r) => r.nodeId));
  if (from !== undefined) target.delete(from);
  if (to !== undefined) target.add(to);
  return target;
}

interface MoveParts {
  readonly kind: OperationKind;
  readonly reason: string;
  readonly waitForLimiter?: boolean;
  readonly job?: number;
  readonly task?: number;
}

/**
 * Builds the operation that moves a replica: add a learner, wait until it catches up, make one joint change,
 * and destroy the old replica. With `waitForLimiter`, the operation first waits until `max_concurrent_moves`
 * admits it.
 */
export function beginMove(
  group: GroupModel,
  move: Omit<MoveInfo, "bytes">,
  parts: MoveParts,
): Extract<Command, { name: "operation.begin" }> {
  const { kind, reason, waitForLimiter, job, task } = parts;
  const wait: Step[] = waitForLimiter === true ? [{ kind: "turn" }] : [];
  return {
    name: "operation.begin",
    kind,
    group: group.id,
    reason,
    steps: [...wait, ...stepsTo(group, targetOf(group, move))],
    move: { ...move, bytes: bytesOf(group) },
    ...(job === undefined ? {} : { job }),
    ...(task === undefined ? {} : { task }),
  };
}

/** The start of the detail of a move that gave way to a more urgent one. */
export const preempted = "preempted: ";

/** Whether `preemptMove` has cancelled the task's move. Only the detail tells that from a failure. */
export function wasPreempted({ detail }: Task): boolean {
  return detail?.startsWith(preempted) === true;
}

/**
 * Cancels the shard's running move in favour of `move`, if it must give way (R107). With the same target,
 * `move` starts at once and takes over the learner, whose copy continues. Otherwise it can start after
 * `checkLearners` has removed the learner.
 */
export function preemptMove(
  model: Model,
  shard: GroupModel,
  move: ReplicaMove,
  parts: MoveParts,
  limiter: MoveLimiter,
): Command[] {
  const running = preemptibleMove(model, shard, move.from);
  if (running === undefined) return [];
  const step = running.steps[running.at]?.kind;
  // Until the ordered learner is recorded, the next operation would be planned from a stale membership.
  if (step === "conf") return [];
  const keepsLearner = step === "caughtUp" && running.move?.to === move.to;
  if (!keepsLearner && !limiter.has(move)) return [];
  limiter.take(move);
  const detail = `${preempted}${parts.reason}${keepsLearner ? "; its copy was taken over" : ""}`;
  const cancel: Command = { name: "operation.end", id: running.id, state: "cancelled", detail };
  return keepsLearner ? [cancel, beginMove(shard, { from: move.from, to: move.to }, parts)] : [cancel];
}

export function beginTransfer(
  group: GroupModel,
  to: NodeId,
  parts: {
    readonly reason: string;
    readonly job?: number;
    readonly task?: number;
    readonly background?: true;
  },
): Command | undefined {
  const target = group.descriptor.replicas.find((r) => r.nodeId === to && r.role === "voter");
  if (target === undefined) return undefined;
  const steps = [{ kind: "transfer", to: target.replicaId } as const];
  return { name: "operation.begin", kind: "transfer_leader", group: group.id, steps, ...parts };
}

export const leave: Step = { kind: "conf", changes: [], joint: false, added: [] };

/** A voter, and the node that replaces it by a second joint change. */
interface LastSwap {
  readonly voter: ReplicaDescriptor;
  readonly successor: NodeId;
}

/**
 * Returns the steps that make the nodes of `target` the only voters. New replicas catch up as learners, and
 * then a joint change swaps the voters, so the group never has an even size (R10). For a `target` that may
 * keep none of several voters, use `stepsToAnyNodes`.
 */
export function stepsTo(group: GroupModel, target: ReadonlySet<NodeId>, last?: LastSwap): Step[] {
  const { replicas } = group.descriptor;
  const held = new Map(replicas.map((r) => [r.nodeId, r]));
  const isNew = (node: NodeId): boolean => held.get(node) === undefined;
  const id = (node: NodeId): number => held.get(node)?.replicaId ?? -node;
  const promoted = [...target].filter((node) => !isVoterAt(held.get(node)));
  const removed = replicas.filter((r) => !target.has(r.nodeId));
  // Outside a joint configuration, Raft allows only one change at a time.
  const learners = promoted.filter(isNew).map((node): Step => {
    const added = { replicaId: -node, nodeId: node };
    return { kind: "conf", changes: [{ kind: "learner", id: -node }], joint: false, added: [added] };
  });
  if (promoted.length + removed.length === 0) return [];
  const wait: Step[] = promoted.length === 0 ? [] : [{ kind: "caughtUp", replicas: promoted.map(id) }];
  const first = swapSteps(
    promoted.filter((node) => node !== last?.successor).map(id),
    removed.filter((r) => r !== last?.voter),
  );
  const second = last === undefined ? [] : swapSteps([id(last.successor)], [last.voter]);
  return [...learners, ...wait, ...first, ...second, ...goneSteps(removed)];
}

/**
 * Like `stepsTo`, but `target` may replace every voter that can lead. A leader does not remove itself (R10),
 * so it then leaves by a second change. The operation can end between the two, so the leader's successor is
 * the node that shares its host or zone (R60).
 */
export function stepsToAnyNodes(model: Model, group: GroupModel, target: ReadonlySet<NodeId>): Step[] {
  const voters = group.descriptor.replicas.filter(isVoter);
  const voter = voters.find((r) => r.nodeId === group.leader?.nodeId) ?? voters[0];
  const added = [...target].filter((node) => !voters.some((r) => r.nodeId === node));
  const needsTwoChanges =
    added.length === target.size ||
    (added.length > 1 && lacksSuccessor(model, group, (node) => !target.has(node)));
  if (voter === undefined || voters.length === 1 || !needsTwoChanges) return stepsTo(group, target);
  const located = (id: NodeId): Located => model.nodes.get(id)?.row ?? { id, labels: {} };
  const successor = lowest(added, (node) => {
    const others = [...target].filter((other) => other !== node).map(located);
    const leader = located(voter.nodeId);
    return [Number(sharesHost(leader, others)), conflictsAmong([leader, ...others])];
  });
  return stepsTo(group, target, successor === undefined ? undefined : { voter, successor });
}

/** One joint change, after the leadership has left the replicas that it removes. */
function swapSteps(promoted: readonly number[], removed: readonly ReplicaDescriptor[]): Step[] {
  const changes: MemberStep[] = [
    ...promoted.map((id) => ({ kind: "voter" as const, id })),
    ...removed.map((r) => ({ kind: "remove" as const, id: r.replicaId })),
  ];
  const leaving = removed.filter(isVoter).map((r) => r.replicaId);
  const handOver: Step[] = leaving.length === 0 ? [] : [{ kind: "handOver", from: leaving }];
  return [...handOver, { kind: "conf", changes, joint: true, added: [] }, leave];
}

export function goneSteps(removed: readonly ReplicaDescriptor[]): Step[] {
  const replicas = removed.map(({ replicaId, nodeId }) => ({ replicaId, nodeId }));
  return replicas.length === 0 ? [] : [{ kind: "gone", replicas }];
}

function isVoterAt(replica: ReplicaDescriptor | undefined): boolean {
  return replica !== undefined && isVoter(replica);
}

/**
 * Builds the operation that merges `source` into `target`. It moves the source's replicas to the target's
 * nodes and then freezes the source.
 */
export function beginMerge(
  model: Model,
  source: GroupModel,
  target: GroupModel,
  reason: string,
): CommandOf<"operation.begin"> {
  const nodes = new Set<NodeId>(target.descriptor.replicas.filter(isVoter).map((r) => r.nodeId));
  const held = new Map(source.descriptor.replicas.map((r) => [r.nodeId, r.replicaId]));
  const moves = stepsToAnyNodes(model, source, nodes);
  const arriving = [...nodes].find((node) => !held.has(node));
  const leaving = [...held.keys()].find((node) => !nodes.has(node));
  const move =
    arriving === undefined && leaving === undefined
      ? {}
      : {
          move: {
            ...(leaving === undefined ? {} : { from: leaving }),
            ...(arriving === undefined ? {} : { to: arriving }),
            bytes: bytesOf(source),
          },
        };
  const wait: Step[] = moves.length === 0 ? [] : [{ kind: "turn" }];
  return {
    name: "operation.begin",
    kind: "merge",
    group: source.id,
    target: target.id,
    reason,
    // The freeze waits for all replicas of both shards to catch up. It times out soon, so that it does not
    // block repair.
    steps: [...wait, ...moves, { kind: "freeze" }],
    ...move,
  };
}

export function beginSplit(shard: GroupModel, reason: string, step: Step): CommandOf<"operation.begin"> {
  return { name: "operation.begin", kind: "split", group: shard.id, reason, steps: [step] };
}

/** Marks a split or merge as a checker's. Such a split pins no shard, and such a merge ends no snapshot. */
export function automatic(command: CommandOf<"operation.begin">, trigger: "size" | "load"): Command {
  return { ...command, trigger };
}

/** Returns the step that splits a shard at known boundaries. */
export function splitAt(shard: GroupModel, boundaries: readonly Uint8Array[]): Step {
  return { kind: "split", expected: shard.descriptor.epoch, boundaries, children: [] };
}

/**
 * Starts the planned moves that the limiter admits. Only a shard's first move can start, because the zones
 * and hosts of its later ones were checked against the result of that move (R60).
 */
export function beginMoves(
  model: Model,
  moves: readonly ReplicaMove[],
  kind: "repair" | "move_replica",
  reasonOf: (move: ReplicaMove) => string,
): Command[] {
  const limiter = new MoveLimiter(model);
  const dead = deadNodes(model);
  const isFree = (shard: GroupModel): boolean =>
    kind === "repair" ? isRepairable(shard, dead) : isIdle(shard);
  const visited = new Set<number>();
  const commands: Command[] = [];
  for (const move of moves) {
    const shard = model.shards.get(move.shard);
    if (shard === undefined || visited.has(shard.id)) continue;
    if (!shard.descriptor.replicas.filter(isVoter).some((r) => r.nodeId === move.from)) continue;
    visited.add(shard.id);
    if (kind === "repair" && shard.operation !== undefined) {
      commands.push(...preemptMove(model, shard, move, { kind, reason: reasonOf(move) }, limiter));
    } else if (isFree(shard) && limiter.has(move)) {
      limiter.take(move);
      commands.push(beginMove(shard, { from: move.from, to: move.to }, { kind, reason: reasonOf(move) }));
    }
  }
  return commands;
}
