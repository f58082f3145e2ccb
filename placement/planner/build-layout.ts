import type { GroupId, NodeId } from "#proto";
import { lowSpaceThresholdBytes } from "#storage";
import { cohortsOf, type Selection, selectAll, selectPlanned } from "../model/cohorts.ts";
import { recentFailures, recentOperations, returnCooldownMs } from "../model/cooldowns.ts";
import { type BackgroundMove, moveRetryMs, targetsFor } from "../model/eligibility.ts";
import { relievedNodes } from "../model/load-moves.ts";
import {
  bytesOf,
  canHaveLeader,
  deadNodes,
  type GroupModel,
  isRepairable,
  isVoter,
  type Model,
  type NodeModel,
} from "../model/model.ts";
import { hasCopied, preemptibleMove, receiversOf } from "../model/priority.ts";
import { complete, type Steps, visitInSteps } from "../model/steps.ts";
import type { JobRow, OperationRow } from "../state/records.ts";
import { isMismatched } from "../state/scrubs.ts";
import { tierOfNode, tierOfShard } from "../state/tiers.ts";
import { cpuLoadsOf } from "./cpu-loads.ts";
import { disksOf, weightsOfSmallDisks } from "./disks.ts";
import { Layout, type LayoutNode, type LayoutShard, type Placed } from "./layout.ts";

/**
 * What a layout allows.
 * - `background`: pins shards that are busy or have just had a failed move, and excludes the targets of those
 * moves.
 * - `work`: with `background`, what the moves are for, by default balancing. It decides the targets.
 * - `pinMismatched`: pins shards whose replicas differ, for moves that can wait (R106).
 * - `pinOn`: pins the shards that have a replica on one of these nodes.
 * - `usesSpareSpace`: with `background`, fills disks as far as a requested plan does.
 * - `leaving`: the nodes to empty. Running moves that must give way to that count as cancelled (R107).
 * - `select`: the shards that plans may move, by default all. The others still count for loads and copysets.
 */
interface LayoutOptions {
  readonly background: boolean;
  readonly work?: BackgroundMove;
  readonly pinMismatched?: boolean;
  readonly pinOn?: ReadonlySet<NodeId>;
  readonly usesSpareSpace?: boolean;
  readonly select?: (model: Model) => Selection;
  readonly leaving?: ReadonlySet<NodeId>;
}

/** Builds the layout on which moves are planned. */
export function buildLayout(model: Model, options: LayoutOptions): Layout {
  return complete(layoutInSteps(model, options));
}

/** Builds the layout for a request about one shard, which alone may move. */
export function layoutOfShard(model: Model, shard: GroupId): Layout {
  return buildLayout(model, { background: false, select: () => selectPlanned(model, [{ shard }]) });
}

export function* layoutInSteps(model: Model, options: LayoutOptions): Steps<Layout> {
  const work = options.work ?? "balancedReplica";
  const targets = targetsFor(model, options.background ? work : "replica");
  const failed = recentFailures(model, "replicas", moveRetryMs[work]).filter(
    ({ move }) => move !== undefined,
  );
  const coolingDown = new Set(failed.map(({ group }) => group));
  const dead = deadNodes(model);
  const keepsSpare = options.background && options.usesSpareSpace !== true;
  const nodes = [...model.nodes.values()].map((node) => {
    const acceptsReplicas = targets.has(node.row.id);
    const tier = tierOfNode(model.state, node.row.id);
    return { ...layoutNode(node, keepsSpare), acceptsReplicas, tier };
  });
  const left = options.background ? recentSources(model) : undefined;
  const relieved = options.background ? relievedNodes(model, returnCooldownMs) : undefined;
  const selection = (options.select ?? selectAll)(model);
  const assumedBytes = meanBytesOf(model);
  const omitted = selection.omitted.map(({ shard, count, bytes }) => ({
    on: nodesAfter(shard, undefined),
    count,
    bytes: hasUnknownSize(shard) ? count * assumedBytes : bytes,
  }));
  const shards: LayoutShard[] = [];
  yield* visitInSteps(selection.shards, (shard) => {
    const isPreempted = options.leaving !== undefined && givesWay(model, shard, options.leaving);
    const move = shard.operation?.move;
    const isPinned = shard.descriptor.replicas.some(({ nodeId }) => options.pinOn?.has(nodeId));
    const free = options.background
      ? (isPreempted || isRepairable(shard, dead)) && !coolingDown.has(shard.id)
      : canHaveLeader(model, shard);
    shards.push({
      id: shard.id,
      on: nodesAfter(shard, isPreempted ? undefined : shard.operation),
      receiver: isPreempted ? move?.to : undefined,
      left: left?.get(shard.id),
      relieved: relieved?.get(shard.id),
      leader: shard.leader?.nodeId,
      bytes: hasUnknownSize(shard) ? assumedBytes : bytesOf(shard),
      tier: tierOfShard(model.state, shard.id),
      movable: free && !isPinned && !(options.pinMismatched === true && isMismatched(model.state, shard.id)),
      isMoving: options.background && shard.operation?.kind === "move_replica",
    });
  });
  const weighted = withDisks(model, nodes, [...shards, ...omitted], options.leaving);
  yield;
  return new Layout(weighted, shards, omitted, cpuLoadsOf(model));
}

/** Only a leader reports a shard's size. A new shard is empty. */
function hasUnknownSize({ lead, creation }: GroupModel): boolean {
  return lead === undefined && creation === undefined;
}

/** The mean of the reported sizes. */
function meanBytesOf(model: Model): number {
  const led = cohortsOf(model).filter(({ shard }) => shard.lead !== undefined);
  const bytes = led.reduce((sum, cohort) => sum + cohort.bytes, 0);
  const count = led.reduce((sum, cohort) => sum + cohort.count, 0);
  return Math.round(bytes / Math.max(1, count));
}

function withDisks(
  model: Model,
  nodes: readonly LayoutNode[],
  shards: readonly Placed[],
  leaving: ReadonlySet<NodeId> | undefined,
): LayoutNode[] {
  const heldBytes = new Map<NodeId, number>();
  for (const { on, bytes } of shards)
    for (const node of on) heldBytes.set(node, (heldBytes.get(node) ?? 0) + bytes);
  const disks = disksOf(model);
  // The plan of a decommission needs the weights that will apply afterwards, or balancing would correct it.
  const remaining = new Map([...disks].filter(([node]) => leaving?.has(node) !== true));
  const weights = weightsOfSmallDisks(model, remaining, heldBytes);
  const incoming = incomingBytesOf(model);
  return nodes.map((node) => ({
    ...node,
    incomingBytes: incoming.get(node.id) ?? 0,
    disk: disks.get(node.id),
    weight: weights.get(node.id) ?? node.weight,
  }));
}

/** Without the running copies, each pass would fill the same free space again (R39). */
function incomingBytesOf(model: Model): Map<NodeId, number> {
  const incoming = new Map<NodeId, number>();
  for (const row of model.state.operations.values()) {
    const { state, move } = row;
    if (state !== "running" || move?.to === undefined || hasCopied(model, row)) continue;
    for (const to of receiversOf(row)) incoming.set(to, (incoming.get(to) ?? 0) + move.bytes);
  }
  return incoming;
}

/** Applies the moves that a job has yet to start and that are still possible, except those of some shards. */
export function applyWaitingMoves(layout: Layout, { tasks }: JobRow, except?: ReadonlySet<GroupId>): void {
  for (const task of tasks) {
    if (task.state !== "waiting" || task.action !== "move" || except?.has(task.shard) === true) continue;
    const shard = layout.shards.get(task.shard);
    const hasSource = shard !== undefined && layout.on(shard.id).includes(task.from);
    if (hasSource && layout.fits(shard, task.to, task.from)) layout.move(task);
  }
}

function layoutNode({ row, reported }: NodeModel, keepsSpare: boolean): Omit<LayoutNode, "acceptsReplicas"> {
  const { diskFreeBytes = 0, diskTotalBytes = 0, diskMarginBytes = 0 } = reported ?? {};
  const lowBytes = lowSpaceThresholdBytes(diskTotalBytes, diskMarginBytes);
  // Background work stays this far above the threshold, so that a compaction does not make the disk low,
  // and a replica that left a full disk does not return at once (R36).
  const spareBytes = keepsSpare ? Math.max(lowSpaceThresholdBytes(diskTotalBytes), diskMarginBytes) : 0;
  return {
    id: row.id,
    weight: row.weight,
    labels: row.labels,
    freeBytes: diskFreeBytes - lowBytes - spareBytes,
  };
}

function givesWay(model: Model, shard: GroupModel, leaving: ReadonlySet<NodeId>): boolean {
  const to = shard.operation?.move?.to;
  if (to === undefined) return false;
  const involved = [to, ...shard.descriptor.replicas.map((r) => r.nodeId)];
  return involved.some((node) => leaving.has(node) && preemptibleMove(model, shard, node) !== undefined);
}

/** Returns the nodes of the voters as they will be after the operation. */
export function nodesAfter({ descriptor }: GroupModel, operation: OperationRow | undefined): NodeId[] {
  const from = operation?.move?.from;
  const nodes: NodeId[] = [];
  for (const replica of descriptor.replicas) {
    const stays = isVoter(replica) && replica.role !== "outgoing" && replica.nodeId !== from;
    // A descriptor comes from a report, which must not be able to fail the assertions of `Layout`.
    if (stays && !nodes.includes(replica.nodeId)) nodes.push(replica.nodeId);
  }
  return operation === undefined ? nodes : [...new Set([...nodes, ...receiversOf(operation)])];
}

/** The nodes from which single moves have recently taken each shard. */
function recentSources(model: Model): Map<GroupId, NodeId[]> {
  const sources = new Map<GroupId, NodeId[]>();
  for (const { row } of recentOperations(model, "replicas", returnCooldownMs)) {
    const { kind, state, job, group, move } = row;
    if (kind !== "move_replica" || state !== "done" || job !== undefined || move?.from === undefined)
      continue;
    sources.set(group, [...(sources.get(group) ?? []), move.from]);
  }
  return sources;
}
