import type { Frozen, GroupId, NodeId, ReplicaId, ShardDescriptor } from "#proto";
import type { ConfState } from "#raft/core";

/** The penalty of each level of free space, and of a drain. */
export const leaderPenalties = { enough: 0, low: 1, none: 2, draining: 3 } as const;

/** A node, as its replicas and their groups see it. */
export interface Site {
  readonly id: NodeId;
  readonly replicas: Map<GroupId, ModelledReplica>;
  /** The size of the replicas. */
  bytes: number;
  /** The groups that have changed since the last report. */
  active: Set<GroupId>;
  readonly isReachable: boolean;
  /** Whether the other nodes have missed its heartbeats. */
  readonly isSuspected: boolean;
  readonly acceptsCopies: boolean;
  /** Leadership moves by itself to a node with a lower penalty (R35, R39). */
  readonly leaderPenalty: number;
  leadershipChanged(group: GroupId): void;
}

/**
 * The requests per second that clients want of one replica. `leaderReads` is the part of `reads` for its
 * leader, and `cost` the CPU time of each, relative to a plain request.
 */
export type Requests = Readonly<Record<"writes" | "reads" | "leaderReads" | "cost", number>>;

/** The averages of a replica. */
export interface Served extends Requests {
  /** The rate that a burst does not raise. */
  readonly sustained: number;
  /** The weight of the time since the last reset, by which the averages are too low. */
  readonly filled: number;
}

/** A group, as its replicas see it. */
export interface Replicated {
  readonly id: GroupId;
  readonly descriptor: ShardDescriptor;
  readonly conf: ConfState;
  readonly term: number;
  readonly lastIndex: number;
  readonly bytes: number;
  readonly frozen: Frozen | undefined;
  readonly leader: ModelledReplica | undefined;
  readonly members: readonly ModelledReplica[];
  requestsAt(replica: ModelledReplica): Requests;
  update(): void;
}

/** The time constant with which a replica's reported rates follow its requests. A real one takes 10 s. */
export const averagedMs = 4_000;
/** A replica with fewer requests a second reports no load. */
const rateMin = 0.5;

/** What one node stores of a group. */
export class ModelledReplica {
  readonly group: Replicated;
  readonly node: Site;
  readonly id: ReplicaId;
  /** The descriptor that the replica has applied; undefined until it has the group's data. */
  descriptor: ShardDescriptor | undefined;
  /** The term and the last log index that the replica has received. */
  term = 0;
  match = 0;
  #bytes = 0;
  /** The range version at the last call of `served`. */
  #version: number | undefined;
  #measured:
    | {
        readonly atMs: number;
        readonly filled: number;
        readonly requests: Requests;
        readonly version: number;
      }
    | undefined;

  constructor(group: Replicated, node: Site, id: ReplicaId) {
    this.group = group;
    this.node = node;
    this.id = id;
    node.replicas.set(group.id, this);
  }

  get bytes(): number {
    return this.#bytes;
  }

  set bytes(bytes: number) {
    this.node.bytes += bytes - this.#bytes;
    this.#bytes = bytes;
  }

  /** Applies all of the group's log. */
  catchUp(): void {
    this.descriptor = this.group.descriptor;
    this.term = this.group.term;
    this.match = this.group.lastIndex;
    this.bytes = this.group.bytes;
    this.node.active.add(this.group.id);
  }

  destroy(): void {
    this.bytes = 0;
    this.node.replicas.delete(this.group.id);
    this.node.active.add(this.group.id);
  }

  /**
   * Moving averages of the requests that the replica serves. A split or a merge resets them.
   * @param servedShare - of the requests that clients want
   */
  served(nowMs: number, servedShare: number): Served | undefined {
    const wanted = this.group.requestsAt(this);
    const { version } = this.group.descriptor.epoch;
    const before = this.#measured?.version === version ? this.#measured : undefined;
    // Load that arrives later, as with a leadership, rises as slowly as the average of its node.
    const isReset = version !== this.#version;
    this.#version = version;
    if (wanted.writes + wanted.reads === 0 && this.#measured === undefined) return undefined;
    const kept = averagedMs / (averagedMs + nowMs - (before?.atMs ?? nowMs));
    const average = (kind: "writes" | "reads" | "leaderReads"): number =>
      kept * (before?.requests[kind] ?? 0) + (1 - kept) * servedShare * wanted[kind];
    const requests = {
      writes: average("writes"),
      reads: average("reads"),
      leaderReads: average("leaderReads"),
      cost: wanted.cost,
    };
    const present = servedShare * (wanted.writes + wanted.reads);
    const isQuiet = Math.max(requests.writes + requests.reads, present) < rateMin;
    const filled = kept * (before?.filled ?? (isReset ? 0 : 1)) + (1 - kept);
    this.#measured = isQuiet ? undefined : { atMs: nowMs, filled, requests, version };
    return isQuiet
      ? undefined
      : { ...requests, filled, sustained: Math.min(requests.writes + requests.reads, present) };
  }
}
