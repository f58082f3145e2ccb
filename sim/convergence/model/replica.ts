import type { Frozen, GroupId, NodeId, ReplicaId, ShardDescriptor, ShardRates } from "#proto";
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

/** The requests per second that one replica serves. `leaderReads` is the part of `reads` for its leader. */
export type Requests = Readonly<Record<"writes" | "reads" | "leaderReads", number>>;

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
const averagedMs = 4_000;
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
  #measured: { readonly atMs: number; readonly rates: ShardRates } | undefined;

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

  /** Moving averages of the requests that the replica serves. A split or a merge resets them. */
  rates(nowMs: number): ShardRates | undefined {
    const { writes, reads, leaderReads } = this.group.requestsAt(this);
    if (writes + reads === 0 && this.#measured === undefined) return undefined;
    const { version } = this.group.descriptor.epoch;
    const before = this.#measured?.rates.version === version ? this.#measured : undefined;
    const kept = averagedMs / (averagedMs + nowMs - (before?.atMs ?? nowMs));
    const writesPerSecond = kept * (before?.rates.writesPerSecond ?? 0) + (1 - kept) * writes;
    const readsPerSecond = kept * (before?.rates.readsPerSecond ?? 0) + (1 - kept) * reads;
    const leaderReadsPerSecond = kept * (before?.rates.leaderReadsPerSecond ?? 0) + (1 - kept) * leaderReads;
    const average = writesPerSecond + readsPerSecond;
    const sustainedPerSecond = Math.min(average, writes + reads);
    const rates = { version, writesPerSecond, readsPerSecond, leaderReadsPerSecond, sustainedPerSecond };
    this.#measured = Math.max(average, writes + reads) < rateMin ? undefined : { atMs: nowMs, rates };
    return this.#measured?.rates;
  }
}
