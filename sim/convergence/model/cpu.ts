import type { NodeCpu, NodeId, ReplicaCpu } from "#proto";
import type { Clock } from "#runtime";
import type { ModelledReplica, Replicated, Requests } from "./replica.ts";

/** The CPU time of a request with the `cost` 1, in seconds. */
const seconds = { propose: 60e-6, apply: 40e-6, read: 50e-6 };
/** The share of its capacity that a node without requests uses. */
const idleShare = 0.02;
/** The demands are summed again after this long. */
const cachedMs = 250;

/** What requests would cost on their replica, if no node were saturated. */
export function demandOf({ writes, reads, leaderReads, cost }: Requests): ReplicaCpu {
  return {
    leaderCores: cost * (writes * seconds.propose + leaderReads * seconds.read),
    applyCores: cost * writes * seconds.apply,
    readCores: cost * (reads - leaderReads) * seconds.read,
  };
}

/** The cores that a replica's own requests and the writes of its leader would take. */
export function demandOn(replica: ModelledReplica): number {
  const { group } = replica;
  const { leaderCores, readCores } = demandOf(group.requestsAt(replica));
  return leaderCores + readCores + (group.leader ? demandOf(group.requestsAt(group.leader)).applyCores : 0);
}

/** The CPUs of all nodes. A saturated node serves only what fits its capacity. */
export class ModelledCpus {
  /** The groups that have requests. */
  readonly loaded: Set<Replicated> = new Set();
  /** Whether the clients wait for the busiest node, so that it slows down the requests to all others. */
  isClosedLoop = false;
  readonly #clock: Pick<Clock, "nowMs">;
  readonly #capacities = new Map<NodeId, number>();
  #demands = new Map<NodeId, number>();
  #busiest = 0;
  #summedAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Pick<Clock, "nowMs">) {
    this.#clock = clock;
  }

  add(node: NodeId, capacityCores: number): void {
    this.#capacities.set(node, capacityCores);
  }

  /** The share of its replicas' demand that a node serves. */
  servedShare(node: NodeId): number {
    this.#sum();
    const demanded = this.isClosedLoop ? this.#busiest : this.#demandedShare(node);
    return Math.min(1, (1 - idleShare) / demanded);
  }

  /** The node's present load. */
  of(node: NodeId): NodeCpu {
    const capacityCores = this.#capacities.get(node) ?? 1;
    const busy = idleShare + this.servedShare(node) * this.#demandedShare(node);
    return { cores: busy * capacityCores, capacityCores };
  }

  #demandedShare(node: NodeId): number {
    return (this.#demands.get(node) ?? 0) / (this.#capacities.get(node) ?? 1);
  }

  #sum(): void {
    if (this.#clock.nowMs() - this.#summedAtMs < cachedMs) return;
    this.#summedAtMs = this.#clock.nowMs();
    this.#demands = new Map();
    for (const group of this.loaded) {
      for (const replica of group.members) {
        const { id, isReachable } = replica.node;
        if (isReachable) this.#demands.set(id, (this.#demands.get(id) ?? 0) + demandOn(replica));
      }
    }
    this.#busiest = Math.max(0, ...[...this.#demands.keys()].map((node) => this.#demandedShare(node)));
  }
}
