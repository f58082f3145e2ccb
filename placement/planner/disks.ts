/** How the size and the fullness of disks bear on the choice of nodes. @module */
import { coreLabel, type NodeId, tiers } from "#proto";
import { isStaying, type Model, type NodeModel } from "../model/model.ts";
import { tierOfNode } from "../state/tiers.ts";

/** The file system of a node's data directory. Its used space includes the data of other programs. */
export interface Disk {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** The same for all nodes that are known to share the disk. */
  readonly id: string | NodeId;
  /** The number of those nodes. */
  readonly nodes: number;
}

/**
 * The levels of a disk's fullness.
 * - `nearlyFull`: it receives a replica only if no other node is as good for the shard's zones and tier.
 * - `full`: it receives one only as a last resort, and passes replicas to disks that have room.
 */
export const fullness = { hasRoom: 0, nearlyFull: 1, full: 2 } as const;
/** The used shares at which the levels begin. The last one only ranks the last resorts. */
const levelShares = [0.85, 0.9, 0.95];
/** Nodes hold equal shares of the data until that would take more than this share of a disk. */
const evenShareMax = 0.5;
/** Two nodes on one disk report its free space at different times, but within this share of its size. */
const sameDiskShare = 0.01;

type Space = Pick<Disk, "freeBytes" | "totalBytes">;

/** Returns the level of `fullness` after a disk has received some bytes. An unknown disk has room. */
export function fullnessOf(disk: Space | undefined, addedBytes = 0): number {
  if (disk === undefined) return fullness.hasRoom;
  const usedShare = 1 - (disk.freeBytes - addedBytes) / disk.totalBytes;
  return levelShares.findLastIndex((share) => usedShare > share) + 1;
}

export function spaceOf(node: NodeModel | undefined): Space | undefined {
  const { diskFreeBytes = 0, diskTotalBytes = 0 } = node?.reported ?? {};
  return diskTotalBytes > 0 ? { freeBytes: diskFreeBytes, totalBytes: diskTotalBytes } : undefined;
}

export function isNearlyFull(node: NodeModel | undefined, addedBytes = 0): boolean {
  return fullnessOf(spaceOf(node), addedBytes) >= fullness.nearlyFull;
}

/**
 * Whether two nodes report the same disk, so that a move between them fills nothing. Two disks that only look
 * alike differ after a few moves.
 */
export function isSameDisk(a: Space | undefined, b: Space | undefined): boolean {
  if (a === undefined || a.totalBytes !== b?.totalBytes) return false;
  return Math.abs(a.freeBytes - b.freeBytes) <= sameDiskShare * a.totalBytes;
}

/** Returns the disks of the nodes that have reported. The nodes of one `--nodes` share a data directory. */
export function disksOf({ nodes }: Pick<Model, "nodes">): Map<NodeId, Disk> {
  const keyOf = ({ row: { id, labels } }: NodeModel): string | NodeId =>
    labels[coreLabel] === undefined ? id : (labels["host"] ?? id);
  const counts = new Map<string | NodeId, number>();
  for (const node of nodes.values()) counts.set(keyOf(node), (counts.get(keyOf(node)) ?? 0) + 1);
  const disks = new Map<NodeId, Disk>();
  for (const [id, node] of nodes) {
    const space = spaceOf(node);
    if (space !== undefined)
      disks.set(id, { ...space, id: keyOf(node), nodes: counts.get(keyOf(node)) ?? 1 });
  }
  return disks;
}

/**
 * Returns the weights below 1 of the nodes whose disk is too small for an equal share of their tier's data.
 * They depend on the sizes of disks and shards, which no move changes, so balancing converges. A tier in
 * which an operator has set a weight gets none.
 * @param heldBytes - the size of the replicas on each node
 */
export function weightsOfSmallDisks(
  model: Pick<Model, "nodes" | "state">,
  disks: ReadonlyMap<NodeId, Disk>,
  heldBytes: ReadonlyMap<NodeId, number>,
): Map<NodeId, number> {
  const weights = tiers.flatMap((tier) => {
    const members = [...model.nodes.values()].filter(({ row }) => tierOfNode(model.state, row.id) === tier);
    const staying = members.filter(({ row, liveness }) => isStaying(row.membership) && liveness !== "down");
    if (staying.some(({ row }) => row.weight !== 1)) return [];
    const capacities = staying.flatMap(({ row: { id } }) => {
      const disk = disks.get(id);
      return disk === undefined ? [] : [{ id, bytes: disk.totalBytes / disk.nodes }];
    });
    const dataBytes = members.reduce((sum, { row }) => sum + (heldBytes.get(row.id) ?? 0), 0);
    return weightsFor(capacities, dataBytes);
  });
  return new Map(weights);
}

/** Max-min fair shares: no disk is filled beyond `evenShareMax` or, with more data, beyond the mean. */
function weightsFor(
  capacities: readonly { readonly id: NodeId; readonly bytes: number }[],
  dataBytes: number,
): [NodeId, number][] {
  const shareMax = Math.max(evenShareMax, dataBytes / capacities.reduce((sum, { bytes }) => sum + bytes, 0));
  const sizes = capacities.map(({ bytes }) => bytes).sort((a, b) => a - b);
  let neededBytes = dataBytes / shareMax;
  // The size from which a disk holds a full share.
  let enoughBytes = 0;
  for (const [at, bytes] of sizes.entries()) {
    enoughBytes = Math.min(bytes, Math.ceil(neededBytes / (sizes.length - at)));
    if (enoughBytes < bytes) break;
    neededBytes -= bytes;
  }
  return capacities
    .filter(({ bytes }) => bytes < enoughBytes)
    .map(({ id, bytes }) => [id, bytes / enoughBytes]);
}
