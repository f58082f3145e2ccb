import type { BootId, NodeId } from "#proto";
import type { Clock, Logger } from "#runtime";
import type { HostLimits, HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Health } from "./health.ts";
import { leaderPenaltyOf } from "./heartbeat-payload.ts";
import type { Liveness } from "./liveness.ts";
import { RequestWindow } from "./request-window.ts";
import { WakeQueue } from "./wake-queue.ts";

interface Campaign {
  readonly group: Group;
  /** The campaign is cancelled if the group moves to another term. */
  readonly term: number;
  ticksLeft: number;
  triesLeft: number;
  repeatsLeft: number;
}

/** The core ignores a campaign during the lost leader's lease, so it is retried on this many ticks. */
const campaignTries = 10;
/**
 * A voter whose last contact with the lost leader was later than this node's ignores the pre-vote (R17). It
 * is therefore repeated on this many ticks.
 */
const preVoteRepeats = 3;
/** Beyond this many campaigns, a missing response is more likely late than ignored, and is not repeated. */
const repeatedCampaignsMax = 32;

interface FailoverParts {
  readonly registry: Registry;
  readonly scheduler: Scheduler;
  readonly liveness: Liveness;
  readonly health: Health;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: HostLimits;
  readonly timing: HostTiming;
}

/**
 * Reacts when a peer node fails, returns or restarts. Only the groups that it led wake up, and their voters
 * campaign one at a time, so that thousands of simultaneous elections do not end in split votes (R20, R21).
 */
export class Failover {
  readonly #parts: FailoverParts;
  readonly queue: WakeQueue;
  readonly requests: RequestWindow;
  #campaigns: Campaign[] = [];
  #draining = false;

  constructor(parts: FailoverParts) {
    this.#parts = parts;
    this.queue = new WakeQueue({ ...parts, campaign: (group) => this.#forgetAndCampaign(group) });
    this.requests = new RequestWindow(parts);
  }

  get draining(): boolean {
    return this.#draining;
  }

  /** This node's leader penalty. It campaigns only if no live voter has a lower one (R35, R39). */
  get leaderPenalty(): number {
    const { ailment, slowness } = this.#parts.health;
    return leaderPenaltyOf({ draining: this.#draining, ailment, isSlow: slowness !== undefined });
  }

  drain(on: boolean): void {
    this.#draining = on;
  }

  /** Checks peer liveness. Must run after the sockets have been polled (R15). */
  checkPeers(): void {
    const { lost, back } = this.#parts.liveness.check(this.#parts.registry.size);
    for (const node of lost) this.#nodeLost(node, "silent");
    for (const node of back) this.#nodeBack(node);
  }

  /** Called when NATS reports no responders for `address`. */
  addressAbsent(address: string): void {
    const lost = this.#parts.liveness.absent(address);
    if (lost !== undefined) this.#nodeLost(lost, "absent");
  }

  #nodeLost(node: NodeId, why: "absent" | "silent"): void {
    this.#parts.logger.info({ node, why }, "peer node is suspected to be down");
    for (const group of this.#followersOf(node)) {
      // If the node is only silent, an active group relies on its own election timeout.
      if (why === "absent" || group.quiesced) this.#replaceLeader(group, why === "absent");
    }
    this.queue.admit();
    this.#abortTransfersTo(node);
    this.#wakePartitionedLeaders();
    this.#parts.scheduler.schedule();
  }

  /**
   * A leader rejects proposals during a transfer, so abort transfers to a failed node instead of awaiting the
   * timeout.
   */
  #abortTransfersTo(node: NodeId): void {
    for (const group of this.#parts.scheduler.active) {
      const target = group.core.transferTarget;
      if (group.core.role !== "leader" || target === 0 || group.members.nodeOf(target) !== node) continue;
      group.core.step({ kind: "transferLeader", to: group.replica, nowMs: this.#parts.clock.nowMs() });
    }
  }

  /** Wakes quiesced leaders that have no live quorum, so that check-quorum makes them step down. */
  #wakePartitionedLeaders(): void {
    for (const group of this.#parts.registry.all()) {
      if (this.#isPartitionedLeader(group)) this.queue.wake(group, this.#wakeIfPartitioned);
    }
  }

  #isPartitionedLeader(group: Group): boolean {
    return group.quiesced && group.core.role === "leader" && !this.queue.hasLiveQuorum(group);
  }

  readonly #wakeIfPartitioned = (group: Group): void => {
    if (this.#isPartitionedLeader(group)) this.#parts.scheduler.wake(group);
  };

  /** Wakes a leader until its followers have caught up, when the queue admits it. */
  wakeLeader(group: Group): void {
    this.queue.wake(group, this.#wakeBriefly);
  }

  readonly #wakeBriefly = (group: Group): void => this.#parts.scheduler.wakeBriefly(group);

  /** A restarted node leads no group, so followers quiesced under its previous process must wake (R20). */
  nodeRestarted(node: NodeId, boot: BootId): void {
    for (const group of this.#followersOf(node)) {
      const { leaderBoot } = group.leadership;
      if (leaderBoot !== undefined && leaderBoot !== boot) this.#replaceLeader(group, true);
    }
    this.queue.admit();
    this.#wakeForReturn(node);
  }

  #nodeBack(node: NodeId): void {
    this.#parts.logger.info({ node }, "suspected node is reachable again");
    this.#wakeForReturn(node);
  }

  #wakeForReturn(node: NodeId): void {
    for (const group of this.#parts.registry.all()) {
      if (group.quiescence.wakesOn(node)) this.wakeLeader(group);
    }
    this.#parts.scheduler.schedule();
  }

  #followersOf(node: NodeId): Group[] {
    return [...this.#parts.registry.all()].filter(
      (group) => group.core.role !== "leader" && group.leaderNode === node && !group.installing,
    );
  }

  /** @param isGone - the leader's process has ended. A merely silent one may return before the campaign. */
  #replaceLeader(group: Group, isGone: boolean): void {
    const lost = group.core.leader;
    if (isGone) this.#forgetLeader(group);
    if (this.queue.elect(group, lost)) return;
    this.#forgetLeader(group);
    this.#parts.scheduler.wake(group);
  }

  #forgetLeader(group: Group): void {
    group.core.step({ kind: "forgetLeader" });
    this.#parts.scheduler.enqueue(group);
  }

  #forgetAndCampaign(group: Group): void {
    if (group.core.leader !== 0 && !group.installing) this.#forgetLeader(group);
    this.#parts.scheduler.wakeBriefly(group);
    if (!this.yields(group)) this.campaignLater(group, 0, preVoteRepeats);
  }

  /** Whether another live voter has a lower leader penalty than this node (R35, R39). */
  yields(group: Group): boolean {
    const { leaderPenalty } = this;
    if (leaderPenalty === 0 || group.core.role === "leader") return false;
    return group.conf.voters.some((replica) => {
      const node = group.members.nodeOf(replica);
      if (replica === group.replica || node === undefined || !this.#parts.liveness.isLive(node)) return false;
      return this.#parts.liveness.leaderPenalty(node) < leaderPenalty;
    });
  }

  campaignLater(group: Group, ticks: number, repeatsLeft = 0): void {
    this.#campaigns.push({
      group,
      term: group.term,
      ticksLeft: ticks,
      triesLeft: campaignTries,
      repeatsLeft,
    });
    this.#parts.scheduler.schedule();
  }

  get campaignsDue(): boolean {
    return this.#campaigns.some((campaign) => campaign.ticksLeft <= 0);
  }

  /** Whether a campaign or a request waits for ticks. */
  get isBusy(): boolean {
    return this.#campaigns.length > 0 || this.queue.isBusy || this.requests.anyWaiting;
  }

  /** @param lateMs - the time since the tick was due */
  tickCampaigns(lateMs: number): void {
    for (const campaign of this.#campaigns) campaign.ticksLeft -= 1;
    this.queue.tick();
    this.requests.tick(lateMs);
  }

  /** Starts the campaigns that are due, up to `campaignsPerTick`. */
  runCampaigns(): void {
    const waiting = this.#campaigns;
    this.#campaigns = [];
    let started = 0;
    for (const campaign of waiting) {
      const { group, term } = campaign;
      if (group.closed || group.core.term !== term || group.core.leader !== 0) continue;
      // A second campaign would abandon the election that is running.
      if (campaign.ticksLeft <= 0 && group.role === "candidate") continue;
      if (campaign.ticksLeft > 0 || started >= this.#parts.limits.campaignsPerTick || group.installing) {
        this.#campaigns.push({ ...campaign, ticksLeft: Math.max(1, campaign.ticksLeft) });
        continue;
      }
      started += 1;
      this.#parts.scheduler.wakeBriefly(group);
      const result = group.core.step({ kind: "campaign", nowMs: this.#parts.clock.nowMs() });
      if (result === "ignored" && campaign.triesLeft > 0) {
        this.#campaigns.push({ ...campaign, ticksLeft: 1, triesLeft: campaign.triesLeft - 1 });
      } else if (result === "ok" && campaign.repeatsLeft > 0 && waiting.length <= repeatedCampaignsMax) {
        this.#campaigns.push({ ...campaign, ticksLeft: 1, repeatsLeft: campaign.repeatsLeft - 1 });
      }
      this.#parts.scheduler.enqueue(group);
    }
  }
}
