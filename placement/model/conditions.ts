/**
 * What an operator should make of a shard's health. Reports arrive one by one, so every leader transfer,
 * move and split leaves a shard leaderless or under-replicated in the model for a moment. No scheduler uses
 * this.
 * @module
 */
import { type GroupId, type ReplicaDescriptor, systemKeyspace } from "#proto";
import { type GroupModel, type Model, type NodeModel, unsteadyShards } from "./model.ts";
import type { Condition, Trouble, Troubles } from "./trouble.ts";

/** An election or a change of members takes less than this, with its reports. */
const changeMsMax = 5_000;
/** The longest time from a node's join to its first report. */
const joinMsMax = 10_000;

/** @param before - the result for the previous model of this term, if there was one */
export function troublesOf(model: Model, before: Troubles | undefined): Troubles {
  const { nowMs } = model;
  const troubles = new Map<GroupId, Trouble>();
  const isUp = ({ nodeId }: ReplicaDescriptor): boolean => model.nodes.get(nodeId)?.liveness === "up";
  for (const { id, health, descriptor, keyspace } of unsteadyShards(model)) {
    if (health === "healthy") continue;
    const old = before?.get(id);
    const unhealthySinceMs = old?.unhealthySinceMs ?? nowMs;
    const leaderless =
      health === "leaderless"
        ? (old?.leaderless ?? { sinceMs: nowMs, orEarlier: before === undefined })
        : undefined;
    const voters = descriptor.replicas.filter(({ role }) => role !== "learner");
    const up = voters.filter(isUp).length;
    const isOut =
      leaderless !== undefined && (up * 2 <= voters.length || nowMs - leaderless.sinceMs >= changeMsMax);
    const isComplete = up === voters.length && up >= (keyspace?.replicas ?? 0);
    const isChanging = isComplete && nowMs - unhealthySinceMs < changeMsMax;
    const condition = isOut ? "unavailable" : isChanging ? "changing" : "degraded";
    troubles.set(id, { condition, unhealthySinceMs, leaderless });
  }
  return troubles;
}

export function conditionOf({ troubles }: Model, { id }: GroupModel): Condition {
  return troubles.get(id)?.condition ?? "healthy";
}

/** Whether the node is suspect only because it has just joined, and its first report is still to come. */
export function isJoining({ wallMicros }: Model, { liveness, reported, row }: NodeModel): boolean {
  const ageMs = (wallMicros - row.joinedMicros) / 1_000;
  return liveness === "suspect" && reported === undefined && Math.abs(ageMs) < joinMsMax;
}

export function isInternal({ keyspace }: GroupModel): boolean {
  return keyspace?.name === systemKeyspace;
}
