import type { NodeId, ReplicaId } from "#proto";
import type { ProgressStatus } from "#raft/core";
import type { Group } from "../group/group.ts";

/** The committed bytes of the log after `index`. Uncommitted entries wait for the quorum, and are no lag. */
export function bytesAfter({ log, commit }: Group, index: number): number {
  return Math.max(0, log.offsetOf(commit) - log.offsetOf(index));
}

/** A leader's record of a follower that lags, or has lagged a moment ago. */
export class LaggingFollower {
  readonly replica: ReplicaId;
  readonly node: NodeId;
  /** Whether the log continues from the follower's last acknowledgement. */
  usesLog = false;
  /** The bytes of the log that it has yet to receive. */
  lagBytes = 0;
  /** The same at the last tick at which its node was live. */
  liveLagBytes = 0;
  /** The bytes of the log that it has acknowledged since the previous tick. */
  acknowledgedBytes = 0;
  /** The last time at which it lagged. */
  laggedMs = 0;
  readonly #group: Group;
  #match = 0;
  #matchOffset = 0;
  /** The index of its latest snapshot. It outlasts the stream, because the acknowledgement comes later. */
  #snapshotIndex = -1;

  constructor(group: Group, replica: ReplicaId, node: NodeId) {
    this.#group = group;
    this.replica = replica;
    this.node = node;
  }

  update({ match, state, pendingSnapshot }: ProgressStatus, isLive: boolean): void {
    const { log, outgoing } = this.#group;
    const start = log.firstIndex() - 1;
    if (state === "Snapshot" && outgoing.has(this.replica))
      this.#snapshotIndex = Math.max(pendingSnapshot, start);
    const usedLog = this.usesLog;
    const matchOffset = log.offsetOf(match);
    this.usesLog = state !== "Snapshot" && match >= start;
    this.acknowledgedBytes = usedLog && this.usesLog ? Math.max(0, matchOffset - this.#matchOffset) : 0;
    this.#match = match;
    this.#matchOffset = matchOffset;
    this.lagBytes = bytesAfter(this.#group, this.usesLog ? match : Math.max(match, this.#snapshotIndex));
    if (isLive) this.liveLagBytes = this.lagBytes;
  }

  /**
   * The lowest index from which the follower may continue, with at most `bytesMax` after it. A follower that
   * has acknowledged nothing may need the whole log: its leader is new, or it has yet to apply the split that
   * creates it.
   */
  neededIndex(bytesMax: number): number | undefined {
    const start = this.#group.log.firstIndex() - 1;
    return [this.#match === 0 ? start : this.#match, this.#snapshotIndex].find(
      (index) => index >= start && bytesAfter(this.#group, index) <= bytesMax,
    );
  }
}
