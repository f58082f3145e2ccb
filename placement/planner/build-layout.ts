import type { NodeId } from "#proto";
import { lowRoomBytes } from "#storage";
import {
  ageOf,
  bytesOf,
  deadNodes,
  type GroupModel,
  isLedSoon,
  isRepairable,
  isVoter,
  type Model,
  type NodeModel,
} from "../model/model.ts";
import type { OperationRow } from "../state/records.ts";
import { Draft, type DraftNode, type DraftShard } from "./layout.ts";

/** A shard of which a move failed is left alone by background work for this long, ms. */
const restAfterFailureMs = 60_000;
/**
 * Background work leaves this many times the room free below which a disk is nearly full (R36): what has left such a
 * disk must not come back at once.
 */
const spareFactor = 2;

/**
 * The cluster as plans see it. `background`: shards that are busy, or of which a move failed within the last
 * `restMs`, stay where they are, and nothing goes where one failed to go. `slowToo`: a slow disk is better than none.
 */
export function draftOf(
  model: Model,
  options: { readonly background: boolean; readonly restMs?: number; readonly slowToo?: boolean },
): Draft {
  const restMs = options.restMs ?? restAfterFailureMs;
  const failed = options.background ? failedLately(model, restMs) : [];
  const resting = new Set(failed.map(({ group }) => group));
  const targets = new Set(failed.map(({ move }) => move?.to));
  const dead = deadNodes(model);
  const nodes = [...model.nodes.values()].map((node) => {
    const ailment = node.heard?.ailment;
    const isFit = ailment === undefined || (ailment === "slow_disk" && options.slowToo === true);
    const takes = node.usable && isFit && !targets.has(node.row.id);
    return { ...draftNode(node, options.background ? spareFactor : 1), takes };
  });
  const shards = [...model.shards.values()].map((shard): DraftShard => {
    const free = options.background
      ? isRepairable(shard, dead) && !resting.has(shard.id)
      : isLedSoon(model, shard);
    return {
      id: shard.id,
      on: nodesAfter(shard),
      ...(shard.leader === undefined ? {} : { leader: shard.leader.nodeId }),
      bytes: bytesOf(shard),
      movable: free,
    };
  });
  return new Draft(nodes, shards);
}

function draftNode({ row, heard, settled }: NodeModel, spare: number): Omit<DraftNode, "takes"> {
  return {
    id: row.id,
    name: row.name,
    weight: row.weight,
    labels: row.labels,
    leads: settled,
    freeBytes: (heard?.diskFreeBytes ?? 0) - spare * lowRoomBytes(heard?.diskTotalBytes ?? 0),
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
function failedLately(model: Model, restMs: number): OperationRow[] {
  return [...model.state.operations.values()].filter(
    (row) => row.state === "failed" && row.move !== undefined && ageOf(model, row) < restMs,
  );
}
