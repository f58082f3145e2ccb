import type { BootId, NodeId } from "#proto";
import { isQuorum } from "#raft/core";
import type { Clock, Logger } from "#runtime";
import type { HostLimits } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Agenda } from "../group/scheduler.ts";
import { campaignRank } from "./campaign-order.ts";
import type { Health } from "./health.ts";
import { type Liveness, reluctanceOf } from "./liveness.ts";

interface Campaign {
  readonly group: Group;
  /** Void once the group has gone on to another term. */
  readonly term: number;
  ticksLeft: number;
  triesLeft: number;
}

/** A campaign begun within the lease of the lost leader is refused: it is tried again for so many ticks. */
const campaignTries = 10;

/** Ticks between one voter's turn to campaign and the next one's: enough for an election to be won. */
const ticksPerRank = 3;

/**
 * What follows from a node's being lost, heard again or started anew: only the groups led by it wake, and
 * their voters campaign one after the other, so that thousands of groups do not split their votes (R20, R21).
 */
export class Failover {
  readonly #registry: Registry;
  readonly #agenda: Agenda;
  readonly #liveness: Liveness;
  readonly #health: Health;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #limits: HostLimits;
  #campaigns: Campaign[] = [];
  #draining = false;

  constructor(parts: {
    readonly registry: Registry;
    readonly agenda: Agenda;
    readonly liveness: Liveness;
    readonly health: Health;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly limits: HostLimits;
  }) {
    this.#registry = parts.registry;
    this.#agenda = parts.agenda;
    this.#liveness = parts.liveness;
    this.#health = parts.health;
    this.#clock = parts.clock;
    this.#logger = parts.logger;
    this.#limits = parts.limits;
  }

  get draining(): boolean {
    return this.#draining;
  }

  /** This node's own: it campaigns only where no live voter wants to lead more (R35, R39). */
  get reluctance(): number {
    return reluctanceOf({ draining: this.#draining, ailment: this.#health.ailment });
  }

  drain(on: boolean): void {
    this.#draining = on;
  }

  /** Judged after the poll (R15). */
  judge(): void {
    const { lost, back } = this.#liveness.judge();
    for (const node of lost) this.#nodeLost(node, "silent");
    for (const node of back) this.#nodeBack(node);
  }

  /** Nobody listens at this address. */
  addressAbsent(address: string): void {
    const lost = this.#liveness.absent(address);
    if (lost !== undefined) this.#nodeLost(lost, "absent");
  }

  #nodeLost(node: NodeId, why: "absent" | "silent"): void {
    this.#logger.info({ node, why }, "a node is suspected");
    for (const group of this.#followersOf(node)) {
      // Merely silent and awake: the group's own election timers judge that.
      if (why === "absent" || group.quiesced) this.#forgetAndCampaign(group);
    }
    this.#giveUpTransfersTo(node);
    this.#wakeCutOff();
    this.#agenda.schedule();
  }

  /** Until a transfer is over its leader takes no proposals: one to a dead node need not wait for the timeout. */
  #giveUpTransfersTo(node: NodeId): void {
    for (const group of this.#agenda.awake) {
      const target = group.core.transferTarget;
      if (group.core.role !== "leader" || target === 0 || group.members.nodeOf(target) !== node) continue;
      group.core.step({ kind: "transferLeader", to: group.replica, nowMs: this.#clock.nowMs() });
    }
  }

  /** Leaders that sleep without a live quorum are deposed already, or should be: awake, they notice. */
  #wakeCutOff(): void {
    for (const group of this.#registry.all()) {
      if (!group.quiesced || group.core.role !== "leader") continue;
      const { voters, outgoing } = group.conf;
      const isLive = (replica: number): boolean => this.#liveness.isLive(group.members.nodeOf(replica));
      if (!isQuorum(voters, outgoing, isLive)) this.#agenda.wake(group);
    }
  }

  /** A new process at a leader's node remembers no leadership: whoever slept on its word wakes (R20). */
  nodeRestarted(node: NodeId, boot: BootId): void {
    for (const group of this.#followersOf(node)) {
      const { leaderBoot } = group.leadership;
      if (leaderBoot !== undefined && leaderBoot !== boot) this.#forgetAndCampaign(group);
    }
    this.#wakeForReturn(node);
  }

  #nodeBack(node: NodeId): void {
    this.#logger.info({ node }, "a suspected node is heard again");
    this.#wakeForReturn(node);
  }

  #wakeForReturn(node: NodeId): void {
    for (const group of this.#registry.all()) {
      if (group.quiescence.isWithout(node)) this.#agenda.wake(group);
    }
    this.#agenda.schedule();
  }

  #followersOf(node: NodeId): Group[] {
    return [...this.#registry.all()].filter(
      (group) => group.core.role !== "leader" && group.leaderNode === node && !group.installing,
    );
  }

  #forgetAndCampaign(group: Group): void {
    const rank = campaignRank(group, group.core.leader, this.#liveness);
    group.core.step({ kind: "forgetLeader" });
    this.#agenda.mark(group);
    // It wakes when its turn has come, or by the votes of those before it: thousands of groups woken at once
    // would all campaign by their own timers, in no order and within one timeout (R20).
    if (rank !== undefined && !this.yields(group)) this.campaignLater(group, rank * ticksPerRank);
    else this.#agenda.wake(group);
  }

  /** R35, R39: where another live voter should rather lead. */
  yields(group: Group): boolean {
    const { reluctance } = this;
    if (reluctance === 0 || group.core.role === "leader") return false;
    return group.conf.voters.some((replica) => {
      const node = group.members.nodeOf(replica);
      if (replica === group.replica || node === undefined || !this.#liveness.isLive(node)) return false;
      return this.#liveness.reluctance(node) < reluctance;
    });
  }

  campaignLater(group: Group, ticks: number): void {
    this.#campaigns.push({ group, term: group.core.term, ticksLeft: ticks, triesLeft: campaignTries });
    this.#agenda.schedule();
  }

  get campaignsDue(): boolean {
    return this.#campaigns.some((campaign) => campaign.ticksLeft <= 0);
  }

  /** Lets a tick pass for those who wait for their place. */
  tickCampaigns(): void {
    for (const campaign of this.#campaigns) campaign.ticksLeft -= 1;
  }

  /** Begins what is due, so many a turn. */
  runCampaigns(): void {
    const waiting = this.#campaigns;
    this.#campaigns = [];
    let begun = 0;
    for (const campaign of waiting) {
      const { group, term } = campaign;
      if (group.closed || group.core.term !== term || group.core.leader !== 0) continue;
      if (campaign.ticksLeft > 0 || begun >= this.#limits.campaignsPerTick || group.installing) {
        this.#campaigns.push({ ...campaign, ticksLeft: Math.max(1, campaign.ticksLeft) });
        continue;
      }
      begun += 1;
      this.#agenda.wake(group);
      const result = group.core.step({ kind: "campaign", nowMs: this.#clock.nowMs() });
      if (result === "ignored" && campaign.triesLeft > 0) {
        this.#campaigns.push({ ...campaign, ticksLeft: 1, triesLeft: campaign.triesLeft - 1 });
      }
      this.#agenda.mark(group);
    }
  }
}
