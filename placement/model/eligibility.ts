/**
 * Which node may receive which work, and why another may not (ADR 127). The conditions that also depend on
 * the shard, such as zones and the space for its data, are those of `planner/layout.ts`.
 * @module
 */
import type { DiskCondition, NodeId } from "#proto";
import { leaderWaitMs } from "../state/failures.ts";
import { subjects } from "../state/recent-moves.ts";
import { failureCooldownMs, recentFailures } from "./cooldowns.ts";
import { changingNodes } from "./load-moves.ts";
import { avoidsLeading, isStaying, type Model, type NodeModel, settledAfterMs } from "./model.ts";
import { cpuOf } from "./overloads.ts";

/** The moves that placement starts by itself, and so retries after a failure. */
export type BackgroundMove =
  "balancedReplica" | "decommissionedReplica" | "repairedReplica" | "lastResortReplica";

/** The rows of `exclusions`. */
export type Work =
  | BackgroundMove
  | "any"
  | "placementReplica"
  | "replica"
  | "plannedTask"
  | "leader"
  | "balancedLeader"
  | "load"
  | "busyPart";

/** Why a node may not receive some work. */
export interface Obstacle {
  /** The node's name. */
  readonly name: string;
  /** Continues a sentence after that name. */
  readonly state: string;
  readonly remedy: string;
}

type Node = Omit<NodeModel, "usable" | "settled">;
type Reason = Omit<Obstacle, "name">;
type Condition<Context = unknown> = (node: Node, context: Context) => Reason | undefined;

/** The delay before a failed move is retried, for its shard and its target. */
export const moveRetryMs: Readonly<Record<BackgroundMove, number>> = {
  balancedReplica: failureCooldownMs,
  /** An operator is waiting. */
  decommissionedReplica: 15_000,
  /** One more failure may cost the quorum. */
  repairedReplica: 5_000,
  lastResortReplica: 5_000,
};

const tryLater = "try again in a minute";

function when(applies: boolean | undefined, state: string, remedy: string): Reason | undefined {
  return applies === true ? { state, remedy } : undefined;
}

const down: Condition = ({ liveness, row }) =>
  when(liveness === "down", "is down", `start ${row.name} or another node`);
const suspect: Condition = ({ liveness, row }) =>
  when(liveness === "suspect", "is suspect", `try again when ${row.name} is up`);
const damaged: Condition = ({ damage }) =>
  when(damage !== undefined, "has a damaged store", "try again after its repair");
const unreported: Condition = ({ reported, row }) =>
  when(reported === undefined, "has not reported yet", `try again when ${row.name} is up`);
const leaving: Condition = ({ row }) =>
  when(!isStaying(row.membership), `is ${row.membership}`, "use another node");
const draining: Condition = ({ row }) =>
  when(row.membership === "draining", "is draining", `undrain ${row.name}`);
const clockOff: Condition = ({ clockBad, row }) =>
  when(clockBad, "has a clock that is off", `correct the clock of ${row.name}`);

function disk(condition: DiskCondition, remedy: string): Condition {
  const state = `has an unhealthy disk (${condition})`;
  return ({ reported }) => when(reported?.ailment === condition, state, remedy);
}

const noSpace = disk("no_space", "free some space");
const lowSpace = disk("low_space", "free some space");
const slowDisk = disk("slow_disk", "check that disk");
const slow: Condition = ({ reported, row }) =>
  when(reported?.slowness !== undefined, "is slower than its peers", `check the machine of ${row.name}`);
const stopping: Condition = ({ reported, row }) =>
  when(reported?.isStopping, "is stopping", `start ${row.name} again`);
const starting: Condition<Pick<Model, "nowMs">> = ({ reported }, { nowMs }) =>
  when(reported && nowMs - reported.sinceMs < settledAfterMs, "has just started", tryLater);

/**
 * Each failure interrupts the shards that the node leads (R140). The wait ends on whichever clock reaches it
 * first: the log's time continues under a new placement leader, and the monotonic one bounds the wait after a
 * clock was set back.
 */
const failing: Condition<Eligibility> = ({ row: { failures, name }, reported }, { model }) => {
  if (failures === undefined || failures.count === 1 || reported === undefined) return undefined;
  const waitedMs = Math.max(model.nowMs - reported.sinceMs, (model.wallMicros - failures.atMicros) / 1000);
  return when(waitedMs < leaderWaitMs(failures.count), "has failed repeatedly", `check the log of ${name}`);
};

/** Another transfer to the node would probably fail too (R39). */
const failedTransfer: Condition<Eligibility> = ({ row }, { failedTransferTargets }) =>
  when(failedTransferTargets.has(row.id), "has just failed to take over a leadership", tryLater);

/** Only moves count. A failed transfer to a dying node must not delay the repair of its replica. */
function failedMove(withinMs: number): Condition<Eligibility> {
  return ({ row }, context) =>
    when(context.failedMoveTargets(withinMs).has(row.id), "has just failed to receive a replica", tryLater);
}

const unmeasured: Condition = (node) => when(cpuOf(node) === undefined, "has not reported its CPU", tryLater);
/** Such a node gains no CPU time by a move, however idle it is. */
const contended: Condition = (node) =>
  when(cpuOf(node)?.isContended, "shares saturated cores with other processes", "add cores");
const changing: Condition<Eligibility> = ({ row }, { changingNodes }) =>
  when(changingNodes.has(row.id), "has a load that is still changing", tryLater);

const usable = [leaving, down, suspect, damaged, unreported, draining, clockOff];
const healthyDisk = [noSpace, lowSpace, slowDisk];
const settled = [...usable, ...healthyDisk, slow, stopping, starting];

/** The conditions that exclude a node from each kind of work. The first that applies gives the reason. */
const exclusions: Readonly<Record<Work, readonly Condition<Eligibility>[]>> = {
  /** Every kind of work, and a single move whose target an operator has named. */
  any: usable,
  /** A learner without space fails at once, and would be added again without end. */
  placementReplica: [...usable, noSpace],
  /** A replica in a requested plan, or of a new shard. */
  replica: [...usable, ...healthyDisk],
  balancedReplica: [...usable, ...healthyDisk, failedMove(moveRetryMs.balancedReplica)],
  decommissionedReplica: [...usable, ...healthyDisk, failedMove(moveRetryMs.decommissionedReplica)],
  repairedReplica: [...usable, ...healthyDisk, failedMove(moveRetryMs.repairedReplica)],
  /** A repair for which no node with a healthy disk remains. */
  lastResortReplica: [...usable, noSpace, lowSpace, failedMove(moveRetryMs.lastResortReplica)],
  /** A task that is already planned. It waits for a silent node instead, which may be restarting. */
  plannedTask: [leaving, damaged, draining, clockOff, ...healthyDisk],
  /** A leadership in a requested plan. An excluded node would not accept it, or pass it on (R39). */
  leader: [...usable, ...healthyDisk, slow],
  balancedLeader: [...settled, failing, failedTransfer],
  /** A leadership or replica that relieves an overloaded node (R124). */
  load: [...settled, failing, failedTransfer, unmeasured, contended, changing],
  /** A part of a shard above `split_qps`, which balancing moves after the split (R145). */
  busyPart: [...settled, unmeasured, contended],
};

export function isUsable(node: Node): boolean {
  return usable.every((condition) => condition(node, undefined) === undefined);
}

export function isSettled(node: Node, nowMs: number): boolean {
  return settled.every((condition) => condition(node, { nowMs }) === undefined);
}

/** Whether a node has started so recently that the others of its host or batch may still follow. */
export function areNodesStarting(model: Model): boolean {
  return [...model.nodes.values()].some(
    ({ row, liveness, settled, usable, reported }) =>
      isStaying(row.membership) &&
      liveness === "up" &&
      (reported === undefined || (usable && !avoidsLeading(reported))) &&
      !settled,
  );
}

/** Applies the table to one model. It reads the recent moves once, and only if a condition needs them. */
export class Eligibility {
  readonly model: Model;
  readonly nowMs: number;
  readonly #failedMoveTargets = new Map<number, ReadonlySet<NodeId | undefined>>();
  #failedTransferTargets: ReadonlySet<NodeId> | undefined;
  #changingNodes: ReadonlySet<NodeId> | undefined;

  constructor(model: Model) {
    this.model = model;
    this.nowMs = model.nowMs;
  }

  /** Undefined if the node may receive the work. */
  obstacleTo(work: Work, node: NodeModel): Obstacle | undefined {
    for (const condition of exclusions[work]) {
      const reason = condition(node, this);
      if (reason !== undefined) return { name: node.row.name, ...reason };
    }
    return undefined;
  }

  /** The nodes that may receive the work, in the model's order. */
  targetsFor(work: Work): Set<NodeId> {
    const nodes = [...this.model.nodes.values()];
    return new Set(nodes.filter((node) => !this.obstacleTo(work, node)).map(({ row }) => row.id));
  }

  /** Why those of these nodes that stay in the cluster may not receive the work. */
  obstaclesTo(work: Work, nodes: Iterable<NodeModel> = this.model.nodes.values()): Obstacle[] {
    const staying = [...nodes].filter(({ row }) => isStaying(row.membership));
    return staying.flatMap((node) => this.obstacleTo(work, node) ?? []);
  }

  get changingNodes(): ReadonlySet<NodeId> {
    this.#changingNodes ??= changingNodes(this.model);
    return this.#changingNodes;
  }

  get failedTransferTargets(): ReadonlySet<NodeId> {
    this.#failedTransferTargets ??= failedTransferTargets(this.model);
    return this.#failedTransferTargets;
  }

  failedMoveTargets(withinMs: number): ReadonlySet<NodeId | undefined> {
    const targets =
      this.#failedMoveTargets.get(withinMs) ??
      new Set(recentFailures(this.model, "replicas", withinMs).map(({ move }) => move?.to));
    this.#failedMoveTargets.set(withinMs, targets);
    return targets;
  }
}

/** A move of a leader's replica has a transfer among its steps too. */
function failedTransferTargets(model: Model): Set<NodeId> {
  const targets = new Set<NodeId>();
  for (const { group, steps } of subjects.flatMap((one) => recentFailures(model, one, failureCooldownMs))) {
    for (const { replicaId, nodeId } of model.shards.get(group)?.descriptor.replicas ?? [])
      if (steps.some((step) => step.kind === "transfer" && step.to === replicaId)) targets.add(nodeId);
  }
  return targets;
}

/** The nodes that may receive the work. */
export function targetsFor(model: Model, work: Work): Set<NodeId> {
  return new Eligibility(model).targetsFor(work);
}

/** Names the first few obstacles, and what to do about the first. */
export function obstacleText(obstacles: readonly Obstacle[]): string {
  const causes = obstacles.slice(0, 3).map(({ name, state }) => `${name} ${state}`);
  return `${causes.join(", ")}: ${obstacles[0]?.remedy ?? ""}`;
}
