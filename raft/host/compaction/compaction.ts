import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Liveness } from "../liveness/liveness.ts";

/** Entries are old when their node has written so many times `compactLogBytes` since: a quarter of its journal. */
const ageInLogs = 8;

/**
 * Up to where a group's log may be forgotten, when it has grown beyond its size (R9): never past an
 * outstanding snapshot; held back by the slowest live follower up to a cap of bytes. A follower keeps half of
 * what it applied, so that it can feed others should it lead.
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
  const target = heldBack(group, first + ((applied - first) >> 1), limits, liveness);
  return target > first ? target : undefined;
}

/**
 * Up to where a log may be forgotten for its age, however small it is. The logs of many groups together outgrow the
 * journal, and each entry would be read back, written to RocksDB and deleted there (ADR 15). Only what all members
 * have: one that is away or behind would need a snapshot of every group.
 * @param writtenBytes - by this node since its start
 */
export function agedTarget(
  group: Group,
  writtenBytes: number,
  limits: HostLimits,
  liveness: Pick<Liveness, "isLive">,
): number | undefined {
  const old = group.logAge.oldIndex(writtenBytes, ageInLogs * limits.compactLogBytes);
  if (old < group.log.firstIndex()) return undefined;
  return heldBack(group, Math.min(old, group.applied), limits, liveness);
}

/** `target`, or what R9 allows of it. */
export function heldBack(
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
  return Math.min(index, group.outgoing.lowestIndex);
}
