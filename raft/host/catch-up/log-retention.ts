import type { ReplicaId } from "#proto";
import type { Logger } from "#runtime";
import type { Engine } from "#storage";
import { compactionTarget } from "../compaction/compaction.ts";
import type { ManualCompactions } from "../compaction/manual-compactions.ts";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Health } from "../liveness/health.ts";
import type { RetainedLog } from "../liveness/heartbeat-payload.ts";
import type { Liveness } from "../liveness/liveness.ts";
import { bytesAfter, type LaggingFollower } from "./lagging-follower.ts";
import type { LaggingFollowers } from "./lagging-followers.ts";

/** All retained logs together take at most this share of the space that the disk could spare without them. */
const diskShare = 1 / 2;
/** A larger shard takes longer to send, so its log may reach this multiple of its size. */
const logPerState = 4;
const measureEveryMs = 1_000;
/** A replica keeps what a leader has announced for this long, which outlasts an election. */
const announcedMs = 5_000;
/** A heartbeat announces only the longest logs. */
const announcedLogsMax = 64;

interface Retained {
  announced: { readonly index: number; readonly untilMs: number } | undefined;
  stateBytes: number;
  measuredMs: number;
  bytesMax: number;
}

interface LogRetentionParts {
  readonly engine: Engine;
  readonly logger: Logger;
  readonly limits: HostLimits;
  readonly registry: Registry;
  readonly liveness: Liveness;
  readonly health: Health;
  readonly compactions: ManualCompactions;
  readonly lagging: LaggingFollowers;
  readonly failSnapshot: (group: Group, to: ReplicaId) => void;
}

/**
 * Keeps the entries that lagging followers need, through a snapshot's stream, its install and the appends
 * after it (R9). A leader announces them in its node's heartbeats, and the other replicas keep them too,
 * because any of them may lead next.
 */
export class LogRetention {
  readonly #parts: LogRetentionParts;
  readonly #retained = new Map<Group, Retained>();
  #retainedBytes = 0;
  #announcement: readonly RetainedLog[] = [];

  constructor(parts: LogRetentionParts) {
    this.#parts = parts;
  }

  get announcement(): readonly RetainedLog[] {
    return this.#announcement;
  }

  /** The most that the group's log may keep for a follower. */
  bytesMaxOf(group: Group): number {
    return this.#retained.get(group)?.bytesMax ?? this.#parts.limits.retainedLogBytes;
  }

  tick(nowMs: number): void {
    const { lagging, health, limits } = this.#parts;
    for (const group of lagging.groups.keys()) this.#recordOf(group);
    this.#readAnnouncements(nowMs);
    const budgetBytes = diskShare * (health.spareBytes + this.#retainedBytes);
    const led: (RetainedLog & { readonly bytes: number })[] = [];
    this.#retainedBytes = 0;
    for (const [group, retained] of this.#retained) {
      if (group.closed) {
        this.#retained.delete(group);
        continue;
      }
      this.#measure(group, retained, nowMs);
      const wantedBytes = Math.max(limits.retainedLogBytes, logPerState * retained.stateBytes);
      const leftBytes = Math.max(limits.compactCapBytes, budgetBytes - this.#retainedBytes);
      retained.bytesMax = Math.min(wantedBytes, leftBytes);
      const index = this.#neededByFollowers(group, retained);
      if (Number.isFinite(index)) led.push({ group: group.group, index, bytes: bytesAfter(group, index) });
      group.log.retainAfter(Math.min(index, announcedIndex(group, retained, nowMs)));
      this.#retainedBytes += bytesAfter(group, group.log.retainedIndex);
      if (retained.announced === undefined && !lagging.groups.has(group)) this.#release(group);
    }
    this.#announcement = led.sort((a, b) => b.bytes - a.bytes).slice(0, announcedLogsMax);
  }

  #recordOf(group: Group): Retained {
    const known = this.#retained.get(group);
    if (known !== undefined) return known;
    const fresh = { announced: undefined, stateBytes: 0, measuredMs: Number.NEGATIVE_INFINITY, bytesMax: 0 };
    this.#retained.set(group, fresh);
    return fresh;
  }

  /** This node's own announcement counts too, so that a deposed leader keeps the entries. */
  #readAnnouncements(nowMs: number): void {
    const { liveness, registry } = this.#parts;
    for (const { group: id, index } of [...this.#announcement, ...liveness.takeRetainedLogs()]) {
      const group = registry.get(id);
      if (group === undefined || group.role === "leader") continue;
      this.#recordOf(group).announced = { index, untilMs: nowMs + announcedMs };
    }
  }

  #measure({ machine }: Group, retained: Retained, nowMs: number): void {
    if (nowMs - retained.measuredMs < measureEveryMs) return;
    const { sampledBytes } = this.#parts.engine.maintenance;
    retained.stateBytes = machine.snapshotRanges().reduce((sum, range) => sum + sampledBytes(range), 0);
    retained.measuredMs = nowMs;
  }

  #neededByFollowers(group: Group, retained: Retained): number {
    const { lagging, logger, failSnapshot } = this.#parts;
    const { bytesMax } = retained;
    let lowest = Number.POSITIVE_INFINITY;
    for (const [to, follower] of lagging.groups.get(group) ?? []) {
      const index = follower.neededIndex(Math.min(bytesMax, this.#usefulBytes(follower, retained)));
      lowest = Math.min(lowest, index ?? lowest);
      if (follower.lagBytes <= bytesMax || !group.outgoing.has(to)) continue;
      logger.warn({ group: group.group, to, bytesMax }, "aborted a snapshot, because the log is too long");
      failSnapshot(group, to);
    }
    return lowest;
  }

  /**
   * The most bytes of log that are worth keeping for a follower. One that is down or without space may never
   * return, so its log is limited; if it is down, to the entries that cost less to send than a snapshot.
   */
  #usefulBytes({ node, liveLagBytes }: LaggingFollower, { stateBytes }: Retained): number {
    const { liveness, limits } = this.#parts;
    if (liveness.isWithoutSpace(node)) return limits.compactCapBytes;
    if (liveness.isLive(node)) return Number.POSITIVE_INFINITY;
    return liveLagBytes + Math.min(limits.compactCapBytes, stateBytes);
  }

  /** Shortens the log before the record is dropped, because an idle group has no turns that would. */
  #release(group: Group): void {
    const { limits, liveness, compactions } = this.#parts;
    const target = compactionTarget(group, limits, liveness);
    if (target === undefined) this.#retained.delete(group);
    else compactions.request(group, () => {}, target);
  }
}

/** Returns the announced index, or Infinity after it has expired or exceeded this node's own limit. */
function announcedIndex(group: Group, retained: Retained, nowMs: number): number {
  const { announced, bytesMax } = retained;
  if (announced !== undefined && nowMs < announced.untilMs && bytesAfter(group, announced.index) <= bytesMax)
    return announced.index;
  retained.announced = undefined;
  return Number.POSITIVE_INFINITY;
}
