/**
 * How much key history each node may hold (R119, ADR 108). Sizes of history are before compression.
 * @module
 */
import type { NodeId } from "#proto";
import { lowSpaceThresholdBytes } from "#storage";
import { cohortsOf } from "./cohorts.ts";
import { type HistoryBudget, type Model, settledAfterMs } from "./model.ts";
import type { ReportedNode } from "./reports.ts";

/** The limit by free space is its maximum over this time, so that a brief shortage erases nothing. */
const freeSpaceWindowMs = 30_000;
/** History leaves this multiple of the low-space threshold free. Below it, garbage counts as used space. */
const keptThresholds = 1.25;
/** History takes half of the space that it could. A compaction or an undo needs the other half. */
export const freeSpaceShare: number = 1 / 2;
/** History may always take this share of the low-space threshold. Erasing less would free no useful space. */
const freeSpaceShareMin = 1 / 16;

/** The sums over the nodes on one file system. */
interface Disk {
  nodes: number;
  historyBytes: number;
  garbageBytes: number;
}

/** What a node has reported since it was last not up. */
interface Observed {
  readonly sinceMs: number;
  /** The largest size of its disk. Some file systems appear to shrink while others in their pool grow. */
  readonly totalBytes: number;
  /** The samples of its limit by free space that no later one has reached, oldest and so largest first. */
  readonly limits: readonly { readonly atMs: number; readonly bytes: number }[];
}

/** Derives the budgets from the reports of one placement term. */
export class HistoryBudgetTracker {
  readonly #observed = new Map<NodeId, Observed>();

  update(model: Pick<Model, "nowMs" | "nodes" | "shards" | "settings">): Map<NodeId, HistoryBudget> {
    const { nowMs, nodes, settings } = model;
    const used = historyBytesByNode(model);
    const disks = disksByNode(nodes, used);
    const diskShare = settings.history_disk_percent / 100 || Number.POSITIVE_INFINITY;
    const budgets = new Map<NodeId, HistoryBudget>();
    for (const [id, disk] of disks) {
      const { reported, liveness } = nodes.get(id) ?? {};
      if (reported === undefined || liveness !== "up") continue;
      const lowBytes = lowSpaceThresholdBytes(reported.diskTotalBytes, reported.diskMarginBytes);
      const { sinceMs, totalBytes, limits } = this.#observe(
        id,
        reported,
        freeSpaceLimitOf(reported, disk, lowBytes),
        nowMs,
      );
      const wouldHelp = reported.diskFreeBytes + disk.garbageBytes + disk.historyBytes > lowBytes;
      budgets.set(id, {
        usedBytes: used.get(id) ?? 0,
        shareBytes: Math.floor((totalBytes * diskShare) / disk.nodes),
        freeSpaceLimitBytes: Math.floor((limits[0]?.bytes ?? 0) / disk.nodes),
        isFreeSpaceBinding: wouldHelp && nowMs - sinceMs >= freeSpaceWindowMs,
        isShareBinding: reported.diskFreeBytes >= lowBytes && nowMs - sinceMs >= settledAfterMs,
      });
    }
    for (const id of this.#observed.keys()) if (!budgets.has(id)) this.#observed.delete(id);
    return budgets;
  }

  #observe(id: NodeId, reported: ReportedNode, freeSpaceLimitBytes: number, nowMs: number): Observed {
    const before = this.#observed.get(id);
    const larger = before?.limits.filter(
      ({ atMs, bytes }) => bytes > freeSpaceLimitBytes && nowMs - atMs < freeSpaceWindowMs,
    );
    const observed = {
      sinceMs: before?.sinceMs ?? nowMs,
      totalBytes: Math.max(before?.totalBytes ?? 0, reported.diskTotalBytes),
      limits: [...(larger ?? []), { atMs: nowMs, bytes: freeSpaceLimitBytes }],
    };
    this.#observed.set(id, observed);
    return observed;
  }
}

/**
 * The bytes that history may occupy on this disk. Existing history counts as free space, so this limit is
 * constant while history grows or is pruned, and taking its maximum over time delays no pruning.
 */
function freeSpaceLimitOf({ diskFreeBytes }: ReportedNode, disk: Disk, lowBytes: number): number {
  const spareBytes = diskFreeBytes - keptThresholds * lowBytes;
  const garbageBytes = spareBytes > 0 ? disk.garbageBytes : 0;
  return Math.max(
    freeSpaceShareMin * lowBytes,
    freeSpaceShare * (spareBytes + garbageBytes + disk.historyBytes),
  );
}

function historyBytesByNode(model: Pick<Model, "shards">): Map<NodeId, number> {
  const used = new Map<NodeId, number>();
  for (const { shard, versionBytes } of cohortsOf(model)) {
    if (versionBytes === 0) continue;
    for (const { nodeId } of shard.descriptor.replicas)
      used.set(nodeId, (used.get(nodeId) ?? 0) + versionBytes);
  }
  return used;
}

function disksByNode(nodes: Model["nodes"], used: ReadonlyMap<NodeId, number>): Map<NodeId, Disk> {
  const byId = new Map<string | NodeId, Disk>();
  const disks = new Map<NodeId, Disk>();
  for (const [id, { reported, liveness }] of nodes) {
    if (reported === undefined || liveness === "down" || !(reported.diskTotalBytes > 0)) continue;
    const diskId = reported.diskId ?? id;
    const disk = byId.getOrInsert(diskId, { nodes: 0, historyBytes: 0, garbageBytes: 0 });
    disk.nodes += 1;
    disk.historyBytes += used.get(id) ?? 0;
    disk.garbageBytes += reported.garbageBytes ?? 0;
    disks.set(id, disk);
  }
  return disks;
}
