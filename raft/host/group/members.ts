import type { NodeId, ReplicaId } from "#proto";
import type { Core } from "#raft/core";
import type { StateMachine } from "../types.ts";

/** Bounds the sender locations remembered per group. A real group has far fewer members. */
const learnedNodesMax = 16;

/** The members of a group and the node of each. */
export class Members {
  readonly #core: Core;
  readonly #machine: StateMachine;
  /** Locations learned from messages, for replicas that the state machine does not know yet. */
  readonly #learnedNodes: Map<ReplicaId, NodeId> = new Map();

  constructor(core: Core, machine: StateMachine) {
    this.#core = core;
    this.#machine = machine;
  }

  /** All members of the current configuration, including learners. */
  all(): Set<ReplicaId> {
    const { voters, outgoing, learners, learnersNext } = this.#core.conf;
    return new Set([...voters, ...outgoing, ...learners, ...learnersNext]);
  }

  get leaderNode(): NodeId | undefined {
    return this.#core.leader === 0 ? undefined : this.nodeOf(this.#core.leader);
  }

  nodeOf(replica: ReplicaId): NodeId | undefined {
    return this.#machine.nodeOf(replica) ?? this.#learnedNodes.get(replica);
  }

  /**
   * Whether a message from `replica` may come from `node`. A replica never changes nodes, and the state
   * machine's record takes precedence over what a packet states (R1).
   */
  acceptsFrom(replica: ReplicaId, node: NodeId): boolean {
    const known = this.#machine.nodeOf(replica);
    return known === undefined || known === node;
  }

  /** Notes where to respond to a replica that the state machine does not know yet. */
  learnNode(replica: ReplicaId, node: NodeId): void {
    if (this.nodeOf(replica) === node || this.#machine.nodeOf(replica) !== undefined) return;
    if (this.#learnedNodes.size >= learnedNodesMax) this.#learnedNodes.clear();
    this.#learnedNodes.set(replica, node);
  }
}
