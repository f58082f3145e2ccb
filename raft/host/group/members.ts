import type { NodeId, ReplicaId } from "#proto";
import type { Core } from "#raft/core";
import type { StateMachine } from "../types.ts";

/** Members of a group are few; more senders than this are not remembered. */
const learnedNodesMax = 16;

/** The members of a group, and on which nodes they are. */
export class Members {
  readonly #core: Core;
  readonly #machine: StateMachine;
  /** Where senders said they are, for replicas the state machine does not know yet. */
  readonly #learnedNodes: Map<ReplicaId, NodeId> = new Map();

  constructor(core: Core, machine: StateMachine) {
    this.#core = core;
    this.#machine = machine;
  }

  /** All of the active configuration, learners included. */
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
   * Whether a message of this replica may come from `node`: a replica never moves, and what the state machine
   * says counts more than what a packet says (R1).
   */
  acceptsFrom(replica: ReplicaId, node: NodeId): boolean {
    const known = this.#machine.nodeOf(replica);
    if (known !== undefined) return known === node;
    if (this.#learnedNodes.get(replica) === node) return true;
    if (this.#learnedNodes.size >= learnedNodesMax) this.#learnedNodes.clear();
    this.#learnedNodes.set(replica, node);
    return true;
  }
}
