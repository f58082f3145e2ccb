import type { NodeId } from "#proto";
import { lowRoomBytes } from "#storage";
import {
  ageOf,
  bytesOf,
  canHaveLeader,
  deadNodes,
  type GroupModel,
  isRepairable,
  isVoter,
  type Model,
  type NodeModel,
} from "../model/model.ts";
import type { OperationRow } from "../state/records.ts";
import { Layout, type LayoutNode, type LayoutShard } from "./layout.ts";

/** A shard of which a move failed is left alone by background work for this long, ms. */
const failureCooldownMs = 60_000;
/**
 * Background work leaves this many times the room free below which a disk is nearly full (R36): what has left such a
 * disk must not come back at once.
 */
const spareFactor = 2;

/**
 * The cluster as plans see it. `background`: shards that are busy, or of which a move failed within the last
 * `restMs`, stay where they are, and nothing goes where one failed to go. `slowToo`: a slow disk is better than none.
 */
export function buildLayout(
  model: Model,
  options: { readonly background: boolean; readonly cooldownMs?: number; readonly allowSlowDisks?: boolean },
): Layout {
  const cooldownMs = options.cooldownMs ?? failureCooldownMs;
  const failed = options.background ? recentFailedMoves(model, cooldownMs) : [];
  const coolingDown = new Set(failed.map(({ group }) => group));
  const targets = new Set(failed.map(({ move }) => move?.to));
  const dead = deadNodes(model);
  const nodes = [...model.nodes.values()].map((node) => {
    const ailment = node.reported?.ailment;
    const hasUsableDisk =
      ailment === undefined || (ailment === "slow_disk" && options.allowSlowDisks === true);
    const acceptsReplicas = node.usable && hasUsableDisk && !targets.has(node.row.id);
    return { ...layoutNode(node, options.background ? spareFactor : 1), acceptsReplicas };
  });
  const shards = [...model.shards.values()].map((shard): LayoutShard => {
    const free = options.background
      ? isRepairable(shard, dead) && !coolingDown.has(shard.id)
      : canHaveLeader(model, shard);
    return {
      id: shard.id,
      on: nodesAfter(shard),
      ...(shard.leader === undefined ? {} : { leader: shard.leader.nodeId }),
      bytes: bytesOf(shard),
      movable: free,
    };
  });
  return new Layout(nodes, shards);
}

function layoutNode(
  { row, reported, settled }: NodeModel,
  spare: number,
): Omit<LayoutNode, "acceptsReplicas"> {
  return {
    id: row.id,
    name: row.name,
    weight: row.weight,
    labels: row.labels,
    leads: settled,
    freeBytes: (reported?.diskFreeBytes ?? 0) - spare * lowRoomBytes(reported?.diskTotalBytes ?? 0),
  };
}

/** Nodes of the voters once the running operation is done. */
function nodesAfter({ descriptor, operation }: GroupModel): NodeId[] {
  const { from, to } = operation?.move ?? {};
  const now = descriptor.replicas
    .filter((r) => isVoter(r) && r.role !== "outgoing")
    .map((r) => r.nodeId)
    .filter((node) => node !== from);
  return to === undefined || now.includes(to) ? now : [...now, to];
}

/** Only moves count: a leader that could not go to a dying node is no reason to let its replica wait. */
function recentFailedMoves(model: Model, cooldownMs: number): OperationRow[] {
  return [...model.state.operations.values()].filter(
    (row) => row.state === "failed" && row.move !== undefined && ageOf(model, row) < cooldownMs,
  );
}
