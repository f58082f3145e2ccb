import {
  confContextCodec,
  type Frozen,
  firstLogIndex,
  firstLogTerm,
  type GroupId,
  type NodeId,
  placementGroup,
  type ReplicaId,
  replicasOfConf,
  type ShardDescriptor,
} from "#proto";
import { type ConfChange, type ConfState, changeConf, isJoint, isQuorum, leavesJoint } from "#raft/core";
import { defaultTiming } from "#raft/host";
import type { Random, VirtualClock } from "#runtime";
import type { Change } from "./change.ts";
import type { Copies } from "./copies.ts";
import type { ModelledCpus } from "./cpu.ts";
import type { Network } from "./network.ts";
import type { PlacementLog } from "./placement-log.ts";
import { leaderPenalties, ModelledReplica, type Replicated, type Requests, type Site } from "./replica.ts";
import type { RouteSinks } from "./route-sink.ts";

/** What the parts of a modelled cluster share. */
export interface World {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Network;
  readonly log: PlacementLog;
  readonly routes: RouteSinks;
  readonly copies: Copies;
  readonly cpus: ModelledCpus;
  readonly nodes: ReadonlyMap<NodeId, Site>;
  readonly groups: Map<GroupId, ModelledGroup>;
  record(change: Change): void;
}

/** A shard's requests per second. */
export interface Load {
  readonly writes: number;
  readonly reads: number;
  /** The only address of the readers. That node serves the reads if it has a voter, whichever node leads. */
  readonly readsAt?: NodeId | undefined;
  /** The CPU time of a request, relative to a plain one. Absent means 1. */
  readonly cost?: number;
  /** All requests are for one key, so no split divides them. */
  readonly isOneKey?: boolean;
}

/** How often a Raft host looks for leaderships to give up. */
const housekeepingMs = 1_000;

export const noLoad: Load = { writes: 0, reads: 0 };

/**
 * A Raft group without messages. A committed entry reaches all reachable replicas at once, and a leader
 * exists only while it reaches a quorum.
 */
export class ModelledGroup implements Replicated {
  readonly id: GroupId;
  descriptor: ShardDescriptor;
  conf: ConfState;
  term: number = firstLogTerm;
  lastIndex: number = firstLogIndex;
  leader: ModelledReplica | undefined;
  frozen: Frozen | undefined;
  /** Call `update` after a change of the size or the load. */
  bytes = 0;
  #load: Load = noLoad;
  readonly #world: World;
  #isElecting = false;

  constructor(world: World, descriptor: ShardDescriptor) {
    this.#world = world;
    this.id = descriptor.id;
    this.descriptor = descriptor;
    const ids = (role: string) =>
      descriptor.replicas
        .filter((r) => r.role === role)
        .map((r) => r.replicaId)
        .sort((a, b) => a - b);
    this.conf = {
      voters: ids("voter"),
      outgoing: [],
      learners: ids("learner"),
      learnersNext: [],
      autoLeave: false,
    };
    world.groups.set(this.id, this);
  }

  get load(): Load {
    return this.#load;
  }

  set load(load: Load) {
    this.#load = load;
    if (load === noLoad) this.#world.cpus.loaded.delete(this);
    else this.#world.cpus.loaded.add(this);
  }

  /** The nodes of the configuration, including those of learners. */
  get on(): NodeId[] {
    return this.descriptor.replicas.map(({ nodeId }) => nodeId);
  }

  /** The replicas of the configuration that exist. */
  get members(): ModelledReplica[] {
    const members: ModelledReplica[] = [];
    for (const { nodeId, replicaId } of this.descriptor.replicas) {
      const replica = this.#world.nodes.get(nodeId)?.replicas.get(this.id);
      if (replica?.id === replicaId) members.push(replica);
    }
    return members;
  }

  /** Creates the group's replica on a node, with all its data. */
  createOn(nodeId: NodeId): void {
    const node = this.#world.nodes.get(nodeId);
    const member = this.descriptor.replicas.find((r) => r.nodeId === nodeId);
    if (node !== undefined && member !== undefined)
      new ModelledReplica(this, node, member.replicaId).catchUp();
  }

  requestsAt(replica: ModelledReplica): Requests {
    const { writes, reads, readsAt, cost = 1 } = this.load;
    if (this.load === noLoad || this.leader === undefined)
      return { writes: 0, reads: 0, leaderReads: 0, cost };
    const local =
      readsAt === undefined ? undefined : this.#liveVoters().find(({ node }) => node.id === readsAt);
    return {
      writes: replica === this.leader ? writes : 0,
      reads: replica === (local ?? this.leader) ? reads : 0,
      leaderReads: local === undefined && replica === this.leader ? reads : 0,
      cost,
    };
  }

  /** Does what Raft would do after any change to the group or to one of its nodes. */
  update(): void {
    if (this.leader !== undefined && !this.#canLead(this.leader)) this.#setLeader(undefined);
    const { leader } = this;
    if (leader === undefined) return this.#scheduleElection();
    this.#replicate(leader);
    if (leader.node.leaderPenalty > 0) this.#scheduleHandOver(leader);
  }

  /** Commits an entry that results in this descriptor. */
  commit(descriptor: ShardDescriptor): void {
    this.descriptor = descriptor;
    this.lastIndex += 1;
    this.update();
  }

  /** Starts a term that this node leads, if it can win an election. */
  elect(node: NodeId | undefined): void {
    const winner = this.members.find((replica) => replica.node.id === node);
    if (winner === undefined || !this.#canLead(winner)) return this.update();
    this.#world.record({ kind: "elected", group: this.id, node: winner.node.id });
    this.#setLeader(winner);
    this.update();
  }

  transfer(to: ReplicaId): void {
    const target = this.#liveVoters().find(({ id }) => id === to);
    const limit = Math.max(1, this.leader?.node.leaderPenalty ?? 0);
    if (target !== undefined && target.node.leaderPenalty < limit) this.#handOver(target);
  }

  /** Applies a change of members, unless the Raft host or the state machine would reject it (R6, R10). */
  changeMembers(change: ConfChange): void {
    const { descriptor, leader, on } = this;
    const context = confContextCodec.decode(change.context);
    if (leader === undefined || this.frozen !== undefined) return;
    if (context.expectedConfVersion !== descriptor.epoch.confVersion) return;
    if (leavesJoint(change) !== isJoint(this.conf)) return;
    const { conf } = changeConf(this.conf, change);
    const replicas = replicasOfConf(conf, descriptor.replicas, context.replicas);
    if (replicas === undefined || conf.voters.length % 2 === 0 || !this.hasQuorum(conf)) return;
    if (!conf.voters.includes(leader.id) && conf.outgoing.length !== 1) {
      const successor = this.#bestOf(this.#liveVoters().filter(({ id }) => conf.voters.includes(id)));
      if (successor !== undefined && successor.node.leaderPenalty < leaderPenalties.draining)
        this.#handOver(successor);
      return;
    }
    this.conf = conf;
    if (this.id === placementGroup) this.#world.log.applyConfChange(change, conf);
    const epoch = { ...descriptor.epoch, confVersion: descriptor.epoch.confVersion + 1 };
    this.commit({ ...descriptor, replicas, epoch });
    for (const node of this.on)
      if (!on.includes(node)) this.#world.record({ kind: "added", group: this.id, node });
    for (const node of on)
      if (!this.on.includes(node)) this.#world.record({ kind: "removed", group: this.id, node });
  }

  hasQuorum(conf: ConfState = this.conf): boolean {
    const live = this.#liveVoters(conf);
    return isQuorum(conf.voters, conf.outgoing, (id) => live.some((replica) => replica.id === id));
  }

  #liveVoters({ voters, outgoing }: ConfState = this.conf): ModelledReplica[] {
    return this.members.filter(
      ({ id, node, descriptor }) =>
        node.isReachable && descriptor !== undefined && (voters.includes(id) || outgoing.includes(id)),
    );
  }

  #canLead(replica: ModelledReplica): boolean {
    return this.#liveVoters().includes(replica) && this.hasQuorum();
  }

  /** Draws one of the replicas with the lowest leader penalty. */
  #bestOf(replicas: readonly ModelledReplica[]): ModelledReplica | undefined {
    const lowest = Math.min(...replicas.map(({ node }) => node.leaderPenalty));
    const best = replicas.filter(({ node }) => node.leaderPenalty === lowest);
    return best.length === 0 ? undefined : best[this.#world.random.below(best.length)];
  }

  #replicate(leader: ModelledReplica): void {
    for (const { nodeId, replicaId } of this.descriptor.replicas) {
      const node = this.#world.nodes.get(nodeId);
      if (node?.isReachable !== true) continue;
      const replica = node.replicas.get(this.id) ?? new ModelledReplica(this, node, replicaId);
      node.active.add(this.id);
      // A removed replica keeps the next one from its node until it is destroyed.
      if (replica.id !== replicaId) continue;
      if (replica.descriptor !== undefined) replica.catchUp();
      else if (node.acceptsCopies) this.#world.copies.start(leader, replica);
    }
  }

  /** A draining or unhealthy node gives up leadership without an order (R35, R39). */
  #scheduleHandOver(leader: ModelledReplica): void {
    const { clock } = this.#world;
    clock.after(housekeepingMs - (clock.nowMs() % housekeepingMs), () => {
      const successor = this.leader === leader ? this.#bestOf(this.#liveVoters()) : undefined;
      if (successor !== undefined && successor.node.leaderPenalty < leader.node.leaderPenalty)
        this.#handOver(successor);
    });
  }

  #scheduleElection(): void {
    if (this.#isElecting || !this.hasQuorum()) return;
    this.#isElecting = true;
    const { clock, random } = this.#world;
    const { electionMinMs, electionMaxMs } = defaultTiming;
    clock.after(electionMinMs + random.below(electionMaxMs - electionMinMs), () => {
      this.#isElecting = false;
      if (this.leader === undefined) this.elect(this.#bestOf(this.#liveVoters())?.node.id);
    });
  }

  #handOver(to: ModelledReplica): void {
    if (this.leader === undefined || this.leader === to) return;
    this.#world.record({
      kind: "transfer",
      group: this.id,
      from: this.leader.node.id,
      to: to.node.id,
    });
    this.#setLeader(to);
    this.update();
  }

  #setLeader(leader: ModelledReplica | undefined): void {
    if (this.id === placementGroup) this.#world.log.endTerm();
    this.leader = leader;
    if (leader !== undefined) {
      this.term += 1;
      this.lastIndex += 1;
      this.#replicate(leader);
    }
    for (const { node } of this.members) node.leadershipChanged(this.id);
  }
}
