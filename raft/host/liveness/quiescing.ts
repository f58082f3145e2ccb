import type { NodeId, ReplicaId } from "#proto";
import { isQuorum, type Message } from "#raft/core";
import type { HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Agenda } from "../group/scheduler.ts";
import type { Outbox } from "../io/outbox.ts";
import { isOfWrite, type SleepMark } from "../io/wire.ts";
import type { Liveness } from "./liveness.ts";

interface Plan {
  readonly tell: readonly ReplicaId[];
  /** Nodes that the group wakes for when they are back, or begun anew: their replicas could not wake it. */
  readonly without: ReadonlySet<NodeId>;
}

/**
 * Puts idle groups to sleep (R20). A leader with nothing to do asks its followers to sleep at its commit index
 * and sleeps at once; a follower that is not exactly there says so and stays awake. A sleeping group gets no
 * ticks, sends nothing, and wakes by a proposal, a read, a message, or by its leader's node being lost.
 */
export class Quiescing {
  readonly #agenda: Agenda;
  readonly #registry: Registry;
  readonly #outbox: Outbox;
  readonly #liveness: Liveness;
  readonly #timing: HostTiming;

  constructor(parts: {
    readonly agenda: Agenda;
    readonly registry: Registry;
    readonly outbox: Outbox;
    readonly liveness: Liveness;
    readonly timing: HostTiming;
  }) {
    this.#agenda = parts.agenda;
    this.#registry = parts.registry;
    this.#outbox = parts.outbox;
    this.#liveness = parts.liveness;
    this.#timing = parts.timing;
  }

  /** Puts a leader's group to sleep where nothing is pending and all live followers are level. @returns whether it did */
  quiesceIfIdle(group: Group, nowMs: number): boolean {
    const { core } = group;
    // What is still to be sent would wake the followers again.
    if (core.role !== "leader" || !this.#isIdle(group, nowMs) || core.hasReady()) return false;
    // Heard by a quorum just now: one that is cut off must find out awake, by check-quorum.
    if (nowMs - core.confirmedMs > this.#timing.leaseMs) return false;
    const plan = this.#plan(group);
    if (plan === undefined) return false;
    for (const to of plan.tell) {
      const node = group.members.nodeOf(to);
      if (node === undefined) continue;
      // It binds to leader, term and, by its sender, boot.
      const ask: Message = {
        kind: "heartbeat",
        from: group.replica,
        to,
        term: core.term,
        commit: core.lastIndex,
      };
      this.#outbox.add(node, group.group, ask, "ask");
    }
    this.#sleep(group, plan.without);
    return true;
  }

  /** Sleep is the one moment at which a follower knows of the others: those on live nodes are level. */
  #sleep(group: Group, without?: ReadonlySet<NodeId>): void {
    if (!this.#liveness.anySuspected) group.logAge.level(group.lastIndex);
    this.#agenda.quiesce(group, without);
  }

  /**
   * Writes need no lease and wake the followers themselves: once all have them, nothing is gained by staying awake. Of many
   * groups each gets a write now and then, and would pay for it with several rounds of heartbeats (ADR 15).
   */
  #isIdle({ quiescence, core }: Group, nowMs: number): boolean {
    const { quiesceAfterMs } = this.#timing;
    if (quiescence.onlyWritesMs(nowMs) < quiesceAfterMs) return false;
    // A learner that missed the request to sleep would never ask for the commit index.
    return (core.isLevel && core.conf.learners.length === 0) || quiescence.idleMs(nowMs) >= quiesceAfterMs;
  }

  #plan(group: Group): Plan | undefined {
    const { core } = group;
    const last = core.lastIndex;
    if (group.hasWork || !group.settled || core.commit !== last || group.applied !== last) return undefined;
    if (core.conf.outgoing.length > 0 || group.outgoing.any || core.transferTarget !== 0) return undefined;
    const tell: ReplicaId[] = [];
    const without = new Set<NodeId>();
    for (const [replica, progress] of group.progress) {
      if (replica === group.replica) continue;
      const node = group.members.nodeOf(replica);
      if (node === undefined) return undefined;
      const isLevel = progress.match === last;
      // A learner that has heard nothing yet has no reason to beat with us: no word of its node would wake us.
      if (progress.isLearner && progress.match === 0) return undefined;
      const isLive = this.#liveness.isLive(node);
      if (isLive && (!isLevel || progress.state !== "Replicate")) return undefined;
      if (isLive) tell.push(replica);
      // A learner does not campaign: begun anew, it has no leader, and no other way to wake us.
      if (!isLevel || progress.isLearner) without.add(node);
    }
    // Cut off from a quorum it would go on believing that it leads: awake, check-quorum tells it.
    const isWithUs = (replica: ReplicaId): boolean => replica === group.replica || tell.includes(replica);
    return isQuorum(core.conf.voters, core.conf.outgoing, isWithUs) ? { tell, without } : undefined;
  }

  /** Messages may have been lost: followers that missed a request to sleep would soon campaign against a sound leader. */
  wakeLatestSleepers(nowMs: number): void {
    const { quiesceAfterMs, electionMaxMs } = this.#timing;
    for (const group of this.#registry.all()) {
      const isLate = group.quiescence.idleMs(nowMs) < quiesceAfterMs + electionMaxMs;
      if (isLate && group.role === "leader") this.#agenda.wake(group);
    }
  }

  /** After the heartbeat that asked was stepped: sleeps where this follower is exactly where the leader says. */
  quiesceIfAgreed(group: Group, message: Message): void {
    const { core } = group;
    const level =
      core.role === "follower" &&
      core.term === message.term &&
      core.leader === message.from &&
      core.lastIndex === message.commit &&
      core.commit === message.commit;
    // A node is lost only once: who went to sleep under one that is suspected already would never be woken.
    if (level && !group.hasWork && this.#liveness.isLive(group.leaderNode)) return this.#sleep(group);
    group.quiescence.differ();
    this.#agenda.wake(group);
  }

  /** Before a message is stepped: most wake the group. */
  wakeForMessage(group: Group, message: Message, sleep: SleepMark, nowMs: number): void {
    const isHeartbeat = message.kind === "heartbeat" || message.kind === "heartbeatResponse";
    if (isOfWrite(message)) group.quiescence.wrote(nowMs);
    else if (!isHeartbeat) group.quiescence.busy(nowMs);
    if (!group.quiesced) return;
    if (message.kind === "vote" || message.kind === "preVote") this.#judgeVote(group, message);
    // A sleeping leader still gets answers to what it sent before: only one that differs wakes it, or that ends its term.
    const isSameTerm = message.term <= group.core.term;
    const lateAnswer = message.kind === "heartbeatResponse" && sleep !== "differs" && isSameTerm;
    if (sleep !== "ask" && !lateAnswer) this.#agenda.wake(group);
  }

  /**
   * A sleeping follower was last in touch with its leader when their nodes last were (R17, for refusing only);
   * a campaign of the followed leader itself means that it has forgotten (R20).
   */
  #judgeVote(group: Group, message: Message): void {
    const { core } = group;
    if (core.role === "leader") return;
    if (message.from === core.leader) {
      core.step({ kind: "forgetLeader" });
      return;
    }
    const node = group.leaderNode;
    const heardMs = node === undefined ? undefined : this.#liveness.lastHeardMs(node);
    if (heardMs !== undefined) core.step({ kind: "contact", nowMs: heardMs });
  }
}
