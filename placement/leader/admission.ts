import {
  type Address,
  buildTooOldError,
  type ClusterId,
  type JoinReply,
  type JoinRequest,
  type NodeId,
  nodeOf,
} from "#proto";
import { whyNotReplaceable } from "../checkers/replacement.ts";
import type { Model } from "../model/model.ts";
import { findNode, nextNodeId, type PlacementState } from "../state/state.ts";
import type { Proposer } from "./proposer.ts";

export interface AdmissionContext {
  readonly clusterId: ClusterId;
  readonly self: NodeId;
  readonly state: PlacementState;
  readonly proposer: Proposer;
  readonly model: () => Model;
}

/**
 * Handles a node's request to join. A request that gets no response is repeated by the node.
 * @param from - a node address requests that exact id, because NATS permissions may allow it no other
 */
export function admitNode(
  { clusterId, self, state, proposer, model }: AdmissionContext,
  from: Address,
  request: Extract<JoinRequest, { kind: "node" }>,
  reply: (reply: JoinReply) => void,
): void {
  const { kind: _, name: node, replaces, ...fields } = request;
  const { barrier } = proposer;
  if (barrier !== undefined) return reply({ kind: "waiting", clusterId, detail: barrier });
  const wanted = nodeOf(from);
  if (wanted !== undefined) {
    // Ids are assigned in sequence, so the next id is known only while no proposal is in flight.
    if (!proposer.isIdle) return;
    const next = nextIdOf(state, fields.nonce);
    if (wanted > next) return reply({ kind: "member", clusterId, leader: self });
    if (wanted < next) return reply({ kind: "refused", clusterId, detail: idTakenMessage(wanted, next) });
  }
  const holder = replaces === true ? findNode(state, node) : undefined;
  if (holder !== undefined && holder.nonce !== fields.nonce) {
    if (!proposer.isIdle) return;
    const detail =
      buildTooOldError(fields.supports, proposer.clusterVersion) ?? whyNotReplaceable(holder, model);
    if (detail !== undefined) return reply({ kind: "waiting", clusterId, detail });
    const reason = `${node} was deleted while down: an empty data directory is joining under its name`;
    // The node's next request finds the name free.
    return proposer.propose({ name: "node.delete", id: holder.id, force: true, reason });
  }
  proposer.propose({ name: "node.join", node, ...fields }, (result) => {
    // The outcome is unknown. The node retries, and its nonce gets the same id.
    if (typeof result === "string") return;
    if (!result.ok) return reply({ kind: "refused", clusterId, detail: result.detail });
    // The node reports to the first member. If that were the dead one, its repair would wait for a timeout.
    const members = [...new Set([self, ...state.own.replicas.map((r) => r.nodeId)])];
    reply({
      kind: "joined",
      clusterId,
      nodeId: result.value,
      members,
      clusterVersion: proposer.clusterVersion,
    });
  });
}

/** Returns the id that a node with this nonce has or would get. */
function nextIdOf(state: PlacementState, nonce: string): NodeId {
  return [...state.nodes.values()].find((row) => row.nonce === nonce)?.id ?? nextNodeId(state);
}

function idTakenMessage(wanted: NodeId, next: NodeId): string {
  return `node id ${wanted} was assigned to another node and ids are never reused: this node can join with id ${next}`;
}
