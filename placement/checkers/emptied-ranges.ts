/**
 * Decides how to remove a boundary that cuts a deleted run or a nearly empty queue (ADR 111). A split for key
 * history makes no such boundary, so the two do not alternate.
 * @module
 */
import { type DeletedEdge, isInside, isQueueBound, queueCutBy } from "#proto";
import { invariant } from "#runtime";
import { isNearlyEmpty, isSizedByLiveData } from "../model/live-sizes.ts";
import { loadOf } from "../model/load.ts";
import { bytesOf, type GroupModel, type Model } from "../model/model.ts";

/** A smaller run, as a share of `split_bytes`, is not worth an operation on a shard that has keys. */
const runShareMin = 1 / 4;

/** What a shard needs before it merges: nothing, or a split that keeps its other keys out of the merge. */
export type Preparation =
  | { readonly kind: "ready" }
  | { readonly kind: "split"; readonly shard: GroupModel; readonly boundary: Uint8Array }
  | { readonly kind: "blocked" };

const ready: Preparation = { kind: "ready" };
const blocked: Preparation = { kind: "blocked" };

/** One of the two shards at a boundary. */
interface Side {
  readonly shard: GroupModel;
  readonly other: GroupModel;
  /** Its deleted run at the boundary, if it also has keys. */
  readonly edge: DeletedEdge | undefined;
  /** Its bound that is not the boundary. */
  readonly outer: "start" | "end";
}

/** A cheap filter of the shards for `prepareEmptied`. */
export function mayBeEmptied(model: Model, shard: GroupModel): boolean {
  const { lead, descriptor } = shard;
  if (lead?.descriptor.epoch.version !== descriptor.epoch.version) return false;
  return (isNearlyEmpty(model, shard) || lead.shape !== undefined) && isSizedByLiveData(model, shard);
}

/** Returns the next step towards a merge of two adjacent shards. */
export function prepareEmptied(model: Model, first: GroupModel, second: GroupModel): Preparation {
  const sides: Side[] = [
    { shard: first, other: second, edge: first.lead?.shape?.tail, outer: "start" },
    { shard: second, other: first, edge: second.lead?.shape?.head, outer: "end" },
  ];
  const boundary = second.descriptor.start;
  const queue = queueCutBy(boundary);
  if (queue === undefined && !cutsRun(model, sides, boundary)) return blocked;
  const steps = sides.map((side) =>
    queue === undefined ? prepareInRun(model, side) : prepareInQueue(model, side, queue[side.outer]),
  );
  if (steps.includes(blocked)) return blocked;
  const split = steps.find(({ kind }) => kind === "split");
  if (split !== undefined) return split;
  invariant(
    isNearlyEmpty(model, first) && isNearlyEmpty(model, second),
    "only nearly empty shards merge whatever their history (R121)",
  );
  return ready;
}

function cutsRun({ settings }: Model, sides: readonly Side[], boundary: Uint8Array): boolean {
  let bytes = 0;
  for (const { shard, edge } of sides) {
    if (hasKeys(shard) && edge === undefined) return false;
    bytes += edge?.bytes ?? bytesOf(shard);
  }
  const isLarge = bytes >= runShareMin * settings.split_bytes;
  const areBothEmpty = !sides.some(({ shard }) => hasKeys(shard));
  if (isQueueBound(boundary)) return areBothEmpty && !isLarge;
  return areBothEmpty || isLarge;
}

function prepareInRun(model: Model, side: Side): Preparation {
  const { shard, edge } = side;
  if (wouldLosePast(model, side)) return blocked;
  if (isNearlyEmpty(model, shard)) return ready;
  if (edge === undefined || queueCutBy(edge.boundary) !== undefined) return blocked;
  // Keys that expire in order would otherwise cause one split each.
  const isWorthwhile = edge.endsGroup || edge.bytes >= runShareMin * model.settings.split_bytes;
  return isWorthwhile ? { kind: "split", shard, boundary: edge.boundary } : blocked;
}

/** The parts of a queue share one window, as if it had never been split. Its neighbours keep theirs. */
function prepareInQueue(model: Model, side: Side, queueBound: Uint8Array): Preparation {
  const { shard } = side;
  const hasNeighbours = isInside(queueBound, shard.descriptor);
  if (isNearlyEmpty(model, shard) && !(hasNeighbours && wouldLosePast(model, side))) return ready;
  return hasNeighbours ? { kind: "split", shard, boundary: queueBound } : blocked;
}

/** A merged shard has the later start of the windows, and one byte limit for the writes of both (R121). */
export function wouldLosePast(model: Model, { shard, other }: Pick<Side, "shard" | "other">): boolean {
  if (bytesOf(shard) === 0) return false;
  const own = shard.lead?.history;
  const { history, shape } = other.lead ?? {};
  if (own === undefined || history === undefined) return true;
  const startsLater = history.limitedBy !== undefined && history.sinceMicros > own.sinceMicros;
  // The budget shortens the shards of a keyspace to about the same time, but never exactly.
  const areBothBudgeted = history.limitedBy === "budget" && own.limitedBy === "budget";
  if (startsLater && !areBothBudgeted) return true;
  return shape?.isHalfFull === true && (loadOf(model, other)?.writesPerSecond ?? 0) > 0;
}

function hasKeys({ lead }: GroupModel): boolean {
  return lead?.keys !== 0;
}
