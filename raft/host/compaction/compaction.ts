import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Liveness } from "../liveness/liveness.ts";

/**
 * An entry is old once the node has written this multiple of `compactLogBytes` after it: a quarter of the
 * journal.
 */
const ageInLogs = 8;

/**
 * Returns the index to compact to once the log exceeds `compactLogBytes` (R9). Every replica keeps half of
 * its applied entries, so that it can catch up other replicas if it becomes leader.
 */
export function compactionTarget(
  group: Group,
  limits: HostLimits,
  liveness: Pick<Liveness, "isLive">,
): number | undefined {
  const { log } = group;
  if (log.bytes < limits.compactLogBytes) return undefined;
  const first = log.firstIndex();
  const applied = log.applied.index;
  const target = clampTarget(group, first + ((applied - first) >> 1), limits, liveness);
  return target > first ? target : undefined;
}

/**
 * Returns the index to compact to by age, regardless of the log's size. Many small logs together outgrow the
 * journal, and each entry would then be read back, written to RocksDB and deleted there (ADR 15). Only
 * entries that all members have are compacted; otherwise an absent or lagging node would need a snapshot of
 * every group.
 * @param writtenBytes - bytes written by this node since it started
 */
export function agedTarget(
  group: Group,
  writtenBytes: number,
  limits: HostLimits,
  liveness: Pick<Liveness, "isLive">,
): number | undefined {
  const old = group.logAge.oldIndex(writtenBytes, ageInLogs * limits.compactLogBytes);
  if (old < group.log.firstIndex()) return undefined;
  return clampTarget(group, Math.min(old, group.applied), limits, liveness);
}

/**
 * Lowers `target` to keep the entries that followers and outgoing snapshots still need (R9). Beyond
 * `compactCapBytes`, and on other replicas than the leader, `LogRetention` decides what a follower may keep.
 */
export function clampTarget(
  group: Group,
  target: number,
  limits: HostLimits,
  liveness: Pick<Liveness, "isLive">,
): number {
  let index = target;
  if (group.core.role === "leader" && group.log.bytes < limits.compactCapBytes) {
    for (const [replica, progress] of group.progress) {
      const isLive = replica !== group.replica && liveness.isLive(group.members.nodeOf(replica));
      if (isLive) index = Math.min(index, progress.match);
    }
  }
  return Math.min(index, group.outgoing.lowestIndex, group.log.retainedIndex);
}
