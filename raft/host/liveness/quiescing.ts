import type { NodeId, ReplicaId } from "#proto";
import { isQuorum, type Message } from "#raft/core";
import type { Clock } from "#runtime";
import type { HostLimits, HostTiming } from "../config.ts";
import type { Group } from "../group/group.ts";
import type { Registry } from "../group/registry.ts";
import type { Scheduler } from "../group/scheduler.ts";
import type { Outbox } from "../io/outbox.ts";
import type { QuiesceFlag } from "../io/wire.ts";
import { AdmissionWindow } from "./admission-window.ts";
import type { Failover } from "./failover.ts";
import type { Liveness } from "./liveness.ts";

/** An election counts as a write: it ends with the new leader's first entry, and needs no lease. */
const electionKinds: ReadonlySet<Message["kind"]> = new Set([
  "preVote",
  "preVoteResponse",
  "vote",
  "voteResponse",
]);

/** These do not keep a group from quiescing. */
const passiveKinds: ReadonlySet<Message["kind"]> = new Set([
  "heartbeat",
  "heartbeatResponse",
  "readIndex",
  "readIndexResponse",
]);

interface Plan {
  readonly followers: readonly ReplicaId[];
  /** Nodes whose return or restart must wake the group, because their replicas cannot wake it themselves. */
  readonly wakeOn: ReadonlySet<NodeId>;
}

interface QuiescingParts {
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly registry: Registry;
  readonly outbox: Outbox;
  readonly liveness: Liveness;
  readonly failover: Failover;
  readonly timing: HostTiming;
  readonly limits: HostLimits;
}

/**
 * Quiesces idle groups (R20). An idle leader asks its followers to quiesce at its commit index, and quiesces
 * without waiting for them. A follower whose state differs declines and stays active. A quiesced group gets
 * no ticks. It wakes on a proposal, on most messages, or on the failure of its leader's node. It confirms
 * linearizable reads without waking, unless a response is overdue.
 */
export class Quiescing {
  readonly #parts: QuiescingParts;
  /**
   * The quiesced groups that confirm reads. They get no ticks, so their reads are retried from here.
   * Thousands of simultaneous reads would all be overdue, and would all be repeated.
   */
  readonly #reading: AdmissionWindow;

  constructor(parts: QuiescingParts) {
    this.#parts = parts;
    this.#reading = new AdmissionWindow(parts.clock, {
      size: () => parts.limits.readWindow,
      isDone: (group) => group.closed || !group.quiesced || !group.reads.pending,
    });
  }

  /**
   * Quiesces a leader if nothing is pending and all live followers are caught up.
   * @returns whether it did
   */
  quiesceIfIdle(group: Group, nowMs: number): boolean {
    const { core } = group;
    // Unsent messages would wake the followers again.
    if (core.role !== "leader" || !this.#isIdle(group, nowMs) || core.hasReady()) return false;
    if (!this.#hasReachedQuorum(group, nowMs)) return false;
    const plan = this.#plan(group);
    if (plan === undefined) return false;
    for (const to of plan.followers) {
      const node = group.members.nodeOf(to);
      if (node === undefined) continue;
      // The request is bound to this leader and term, and through the packet's sender to this boot id.
      const request: Message = {
        kind: "heartbeat",
        from: group.replica,
        to,
        term: core.term,
        commit: core.lastIndex,
      };
      this.#parts.outbox.add(node, group.group, request, "ask");
      core.noteCommitSent(to);
    }
    this.#quiesce(group, plan.wakeOn);
    return true;
  }

  /**
   * A partitioned leader must stay active for check-quorum to depose it. One that woke only to write needs no
   * prompt response: on a busy node it would stay active, and its heartbeats would delay the responses more.
   */
  #hasReachedQuorum({ core: { confirmedMs }, quiescence }: Group, nowMs: number): boolean {
    if (nowMs - confirmedMs <= this.#parts.timing.leaseMs) return true;
    return quiescence.isOnlyWriting && confirmedMs >= quiescence.sinceMs;
  }

  /**
   * Whether the group needs few ticks, because it will quiesce as soon as its write is complete. With
   * thousands of groups, the heartbeats of such groups would cost a slow node more than their writes, and its
   * stalls would start elections. Their leader's node is monitored as if they were still quiesced.
   */
  isTransient(group: Group): boolean {
    if (this.#parts.failover.requests.isUnlimited || !group.quiescence.isOnlyWriting) return false;
    if (!this.#parts.liveness.anySuspected) return group.core.leader !== 0;
    // A partitioned leader's write cannot complete, and check-quorum needs its ticks.
    if (group.core.role === "leader") return this.#parts.failover.queue.hasLiveQuorum(group);
    return this.#parts.liveness.isLive(group.leaderNode);
  }

  /** The quiesced groups that confirm a read. */
  get reading(): MapIterator<Group> {
    return this.#reading.admitted.keys();
  }

  /** Queues a linearizable read. It wakes only a group that needs an election. */
  enqueueRead(group: Group): void {
    this.#reading.enter(group, this.#read);
  }

  readonly #read = (group: Group): void => {
    if (group.quiesced && !this.#parts.liveness.isLive(group.leaderNode)) this.#wakeForRead(group);
    this.#parts.scheduler.enqueueRead(group);
  };

  /** After a turn has processed the group, passes on the places that its requests held. */
  settle(group: Group): void {
    this.#reading.settle(group);
    this.#parts.failover.requests.settle(group);
  }

  #wakeForRead(group: Group): void {
    this.#parts.failover.requests.request(group, this.#wake);
  }

  readonly #wake = (group: Group): void => this.#parts.scheduler.wake(group);

  /** Runs on every tick. An overdue read wakes its group, whose timers then find a lost quorum or leader. */
  retryReads(nowMs: number): void {
    this.#reading.sweep(nowMs);
    for (const group of this.#reading.admitted.keys()) {
      if (!group.reads.retry(nowMs)) continue;
      this.#parts.scheduler.enqueue(group);
      this.#wakeForRead(group);
    }
    this.#reading.admitWaiting();
  }

  /** The flag of an outgoing message. Those of a quiesced group must not wake the other replicas. */
  flagOf(group: Group, { kind, commit }: Message): QuiesceFlag {
    if (kind === "heartbeatResponse" && group.quiescence.takeDeclined()) return "differs";
    if (!group.quiesced) return "none";
    if (kind === "readIndex") return "stays";
    return kind === "heartbeat" && commit === group.core.lastIndex ? "ask" : "none";
  }

  /** Only when it quiesces does a follower learn about the others: all on live nodes are caught up. */
  #quiesce(group: Group, wakeOn?: ReadonlySet<NodeId>): void {
    if (!this.#parts.liveness.anySuspected) group.logAge.replicated(group.lastIndex);
    this.#parts.scheduler.quiesce(group, wakeOn);
  }

  /**
   * Writes need no lease and wake the followers themselves, so a write-only group quiesces as soon as all
   * replicas are caught up. With many groups, each is written rarely and would otherwise pay several
   * heartbeat rounds per write (ADR 15).
   */
  #isIdle({ quiescence, core }: Group, nowMs: number): boolean {
    const { quiesceAfterMs } = this.#parts.timing;
    if (quiescence.onlyWritesMs(nowMs) < quiesceAfterMs) return false;
    // A follower on a suspected node cannot catch up. The plan then checks the live ones.
    const mayBeLevel = core.isLevel || this.#parts.liveness.anySuspected;
    // A learner that missed the quiesce request would never request the commit index.
    return (mayBeLevel && core.conf.learners.length === 0) || quiescence.idleMs(nowMs) >= quiesceAfterMs;
  }

  #plan(group: Group): Plan | undefined {
    const { core } = group;
    const last = core.lastIndex;
    if (group.hasWork || !group.settled || core.commit !== last || group.applied !== last) return undefined;
    if (core.conf.outgoing.length > 0 || group.outgoing.any || core.transferTarget !== 0) return undefined;
    const followers: ReplicaId[] = [];
    const wakeOn = new Set<NodeId>();
    for (const [replica, progress] of group.progress) {
      if (replica === group.replica) continue;
      const node = group.members.nodeOf(replica);
      if (node === undefined) return undefined;
      const isCaughtUp = progress.match === last;
      // A learner that has received nothing does not send heartbeats to this node, so its return would go
      // unnoticed.
      if (progress.isLearner && progress.match === 0) return undefined;
      const isLive = this.#parts.liveness.isLive(node);
      if (isLive && (!isCaughtUp || progress.state !== "Replicate")) return undefined;
      if (isLive) followers.push(replica);
      // A learner does not campaign, so after a restart it has no leader and no other way to wake the group.
      if (!isCaughtUp || progress.isLearner) wakeOn.add(node);
    }
    // A leader without a quorum must stay active, so that check-quorum makes it step down.
    const isReachable = (replica: ReplicaId): boolean =>
      replica === group.replica || followers.includes(replica);
    return isQuorum(core.conf.voters, core.conf.outgoing, isReachable) ? { followers, wakeOn } : undefined;
  }

  /**
   * Called after possible message loss: a follower that missed a quiesce request would campaign against a
   * live leader.
   */
  wakeRecentlyQuiesced(nowMs: number): void {
    const { quiesceAfterMs, electionMaxMs } = this.#parts.timing;
    for (const group of this.#parts.registry.all()) {
      const isRecent = group.quiescence.idleMs(nowMs) < quiesceAfterMs + electionMaxMs;
      if (isRecent && group.role === "leader") this.#parts.failover.wakeLeader(group);
    }
  }

  /** After a quiesce request is stepped, quiesces this follower if its state equals the leader's. */
  quiesceIfAgreed(group: Group, message: Message): void {
    const { core } = group;
    const isCaughtUp =
      core.role === "follower" &&
      core.term === message.term &&
      core.leader === message.from &&
      core.lastIndex === message.commit &&
      core.commit === message.commit &&
      // A leader's log ends in its own term. This exposes a damaged term to the leader (R40).
      group.log.term(core.lastIndex) === message.term;
    // A node's failure is signalled only once, so a follower that quiesced under a suspected leader would
    // never wake.
    if (isCaughtUp && this.#parts.liveness.isLive(group.leaderNode)) {
      // A quiesced leader repeats the request with each read that it confirms.
      if (group.quiesced) return;
      if (!group.hasWork) return this.#quiesce(group);
    }
    group.quiescence.decline();
    this.#parts.scheduler.wake(group);
  }

  /** Called before a message is stepped. Most messages wake the group. */
  wakeForMessage(group: Group, message: Message, flag: QuiesceFlag, nowMs: number): void {
    const isElection = electionKinds.has(message.kind);
    const isWrite = message.kind === "append" || message.kind === "appendResponse";
    if (isWrite || isElection) group.quiescence.noteWrite(nowMs);
    else if (!passiveKinds.has(message.kind)) group.quiescence.noteActivity(nowMs);
    if (!group.quiesced) return;
    if (message.kind === "vote" || message.kind === "preVote") this.#beforeVote(group, message);
    if (isElection) this.#parts.scheduler.wakeBriefly(group);
    else if (message.kind === "append" && group.role === "follower")
      this.#parts.scheduler.wakeToAppend(group);
    else if (!leavesQuiesced(group, message, flag)) this.#parts.scheduler.wake(group);
  }

  /**
   * Prepares a quiesced follower for a vote request. The latest node heartbeat counts as contact with the
   * leader, but only for rejecting votes (R17). A request from the leader itself means that it no longer
   * leads (R20).
   */
  #beforeVote(group: Group, message: Message): void {
    const { core } = group;
    if (core.role === "leader") return;
    if (message.from === core.leader) {
      core.step({ kind: "forgetLeader" });
      return;
    }
    const node = group.leaderNode;
    const lastSeenMs = node === undefined ? undefined : this.#parts.liveness.lastHeartbeatMs(node);
    if (lastSeenMs !== undefined) core.step({ kind: "contact", nowMs: lastSeenMs });
  }
}

/** Whether a quiesced replica handles the message without waking. */
function leavesQuiesced({ core, quiescence }: Group, message: Message, flag: QuiesceFlag): boolean {
  const { kind, term, reject, sentAtMs = Number.POSITIVE_INFINITY } = message;
  switch (kind) {
    case "appendResponse":
      // A leader repeats an append whose acknowledgement is late. The quiesce request followed that copy.
      return reject !== true && term === core.term && core.role === "leader" && sentAtMs < quiescence.sinceMs;
    case "heartbeatResponse":
    case "readIndexResponse":
      return flag !== "differs" && term <= core.term;
    case "readIndex":
      // An active follower expects heartbeats, and would campaign without them.
      return flag === "stays" && term === core.term && core.role === "leader";
    default:
      return flag === "ask";
  }
}
