import type { ReplicaId } from "#proto";
import { isQuorum, type Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { HostLimits, HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Scheduler } from "../group/scheduler.ts";
import { AdmissionWindow, type Start } from "./admission-window.ts";
import { campaignRank } from "./campaign-order.ts";
import type { Liveness } from "./liveness.ts";

/** Ticks between the campaigns of consecutive voters: enough time to win an election. */
const ticksPerRankMin = 3;
const ticksPerRankMax = 12;
/** Elections take longer when many run together, so this many of them add one tick to that time. */
const electionsPerTick = 32;

/** A group that waits in the queue to campaign. */
interface Election {
  readonly term: number;
  /** The suspected leader, which the replica still follows; 0 if it has none. */
  readonly suspect: ReplicaId;
  readonly lost: ReplicaId;
  rank: number;
  waitedTicks: number;
}

/** The voters whose pre-votes showed a shorter log than the local one. */
interface Behind {
  readonly replicas: readonly ReplicaId[];
  readonly atMs: number;
}

interface WakeQueueParts {
  readonly scheduler: Scheduler;
  readonly liveness: Liveness;
  readonly clock: Clock;
  readonly limits: HostLimits;
  readonly timing: HostTiming;
  /** Starts the campaign of an admitted group. */
  readonly campaign: (group: Group) => void;
}

/**
 * Admission control for the groups that a node's failure, return or restart concerns (R20). At most
 * `wakeWindow` of them are awake at a time, and the others wait quiesced. Thousands of groups that woke
 * together would delay each other's messages beyond the election timeout, and the resulting elections would
 * sustain the overload.
 */
export class WakeQueue {
  readonly #parts: WakeQueueParts;
  readonly #elections = new Map<Group, Election>();
  readonly #window: AdmissionWindow;
  readonly #behind = new WeakMap<Group, Behind>();
  #ticksPerRank = ticksPerRankMin;

  constructor(parts: WakeQueueParts) {
    this.#parts = parts;
    this.#window = new AdmissionWindow(parts.clock, {
      size: () => parts.limits.wakeWindow,
      isDone: (group, sinceMs, nowMs) => this.#isDone(group, nowMs - sinceMs),
    });
  }

  get isBusy(): boolean {
    return this.#elections.size > 0 || this.#window.anyWaiting;
  }

  /** Runs `wake` now if the window has space, and otherwise when the group is admitted. */
  wake(group: Group, wake: Start): void {
    this.#window.enter(group, wake);
  }

  /**
   * Queues a campaign. A replica that still has a leader keeps it until then, so the leader's return cancels
   * the campaign at no cost. Call `admit` afterwards.
   * @returns false if this replica is not a voter
   */
  elect(group: Group, lost: ReplicaId): boolean {
    const rank = campaignRank(group, lost, this.#parts.liveness, this.#behindOf(group));
    if (rank === undefined) return false;
    this.#elections.set(group, { term: group.term, suspect: group.core.leader, lost, rank, waitedTicks: 0 });
    return true;
  }

  /**
   * A candidate with a shorter log cannot get this replica's vote, so this replica does not wait for its
   * election. The pre-vote may arrive before this node has noticed the leader's failure.
   */
  onPreVote(group: Group, { from, index = 0, logTerm = 0 }: Message): void {
    const { clock, liveness, campaign } = this.#parts;
    if (index >= group.lastIndex || logTerm > (group.log.term(group.lastIndex) ?? group.term)) return;
    const replicas = [...new Set(this.#behindOf(group)).add(from)];
    this.#behind.set(group, { replicas, atMs: clock.nowMs() });
    const election = this.#elections.get(group);
    if (election === undefined) return;
    election.rank = campaignRank(group, election.lost, liveness, replicas) ?? election.rank;
    if (election.rank > 0) return;
    this.#elections.delete(group);
    if (this.#isNeeded(group, election)) this.#window.admit(group, campaign);
  }

  /** Forgotten after an election timeout, because the voters may have caught up. */
  #behindOf(group: Group): readonly ReplicaId[] {
    const { clock, timing } = this.#parts;
    const behind = this.#behind.get(group);
    return behind !== undefined && clock.nowMs() - behind.atMs < timing.electionMinMs ? behind.replicas : [];
  }

  /**
   * While too many groups are active, quiesces one that has no leader and queues its campaign. This bounds
   * the elections that timers start, as after a restart.
   * @returns whether the group was quiesced
   */
  defer(group: Group): boolean {
    const { scheduler, limits } = this.#parts;
    if (group.core.leader !== 0 || scheduler.active.size <= 2 * limits.wakeWindow) return false;
    if (group.hasWork || this.#window.admitted.has(group) || group.core.hasReady()) return false;
    if (!this.elect(group, 0)) return false;
    scheduler.quiesce(group);
    return true;
  }

  tick(): void {
    this.#window.sweep(this.#parts.clock.nowMs());
    const wanted = ticksPerRankMin + Math.floor(this.#elections.size / electionsPerTick);
    const highest = this.#elections.size === 0 ? ticksPerRankMin : Math.max(this.#ticksPerRank, wanted);
    this.#ticksPerRank = Math.min(highest, ticksPerRankMax);
    let othersCampaign = false;
    for (const [group, election] of this.#elections) {
      if (this.#isNeeded(group, election)) continue;
      othersCampaign ||= group.term !== election.term;
      this.#elections.delete(group);
    }
    // An earlier voter that is still working through its own queue must not be overtaken, or the votes would
    // split.
    for (const election of this.#elections.values())
      election.waitedTicks = othersCampaign ? 0 : election.waitedTicks + 1;
    this.admit();
  }

  /** Admits waiting groups while the window has space. A group that is active already needs none. */
  admit(): void {
    const due = [...this.#elections].filter(([, e]) => e.waitedTicks >= e.rank * this.#ticksPerRank);
    // Later voters start from the other end, so that they meet a slow first voter in as few groups as
    // possible.
    const later = due.filter(([, { rank }]) => rank > 0).reverse();
    for (const [group, election] of [...due.filter(([, { rank }]) => rank === 0), ...later]) {
      if (group.quiesced && !(this.#window.hasSpace && this.#isWorthWaking(group))) continue;
      this.#elections.delete(group);
      if (this.#isNeeded(group, election)) this.#window.admit(group, this.#parts.campaign);
    }
    this.#window.admitWaiting();
  }

  /** Whether a majority of the group's voters are on nodes that are not suspected. */
  hasLiveQuorum({ conf, members }: Group): boolean {
    return isQuorum(conf.voters, conf.outgoing, (id) => this.#parts.liveness.isLive(members.nodeOf(id)));
  }

  /** A group without a live quorum would stay active, so such groups leave half the window to the others. */
  #isWorthWaking(group: Group): boolean {
    const { scheduler, limits } = this.#parts;
    return scheduler.active.size < limits.wakeWindow / 2 || this.hasLiveQuorum(group);
  }

  /** A quiesced group without a leader has no timer, so it stays queued whatever its term. */
  #isNeeded(group: Group, { term, suspect }: Election): boolean {
    if (group.closed) return false;
    const { leader } = group.core;
    if (leader === 0) return group.term === term || group.quiesced;
    return leader === suspect && group.term === term && !this.#parts.liveness.isLive(group.leaderNode);
  }

  /**
   * A group leaves the window when it quiesces. One that clients keep active leaves after an election
   * timeout, and one without a leader after even a yielding replica's timeout, which is three times as long,
   * has passed.
   */
  #isDone(group: Group, awakeMs: number): boolean {
    const { electionMinMs, electionMaxMs } = this.#parts.timing;
    if (group.closed || group.quiesced) return true;
    return awakeMs > (group.core.leader === 0 ? 4 * electionMaxMs : electionMinMs);
  }
}
