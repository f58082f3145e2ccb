/**
 * What an operator should make of a shard's health. Reports arrive one by one, so every leader transfer,
 * move and split leaves a shard leaderless or under-replicated in the model for a moment. No scheduler uses
 * this.
 * @module
 */
import { systemKeyspace } from "#proto";
import { type GroupModel, isVoter, type Model, type NodeModel } from "./model.ts";

/** `changing`: not healthy for a short time, although all its nodes are up. */
export type Condition = "healthy" | "changing" | "degraded" | "unavailable";

/** An election or a change of members takes less than this, with its reports. */
const changeMsMax = 5_000;
/** The longest time from a node's join to its first report. */
const joinMsMax = 10_000;

export function conditionOf(
  { nowMs, nodes }: Model,
  { trouble, descriptor, keyspace, unsound }: GroupModel,
): Condition {
  if (trouble === undefined) return "healthy";
  const { unhealthySinceMs, leaderless } = trouble;
  const voters = descriptor.replicas.filter(isVoter);
  const up = voters.filter(({ nodeId }) => nodes.get(nodeId)?.liveness === "up").length;
  if (leaderless !== undefined && (up * 2 <= voters.length || nowMs - leaderless.sinceMs >= changeMsMax))
    return "unavailable";
  const isComplete = up === voters.length && up >= (keyspace?.replicas ?? 0) && unsound === undefined;
  return isComplete && nowMs - unhealthySinceMs < changeMsMax ? "changing" : "degraded";
}

/** Whether the node is suspect only because it has just joined, and its first report is still to come. */
export function isJoining({ wallMicros }: Model, { liveness, reported, row }: NodeModel): boolean {
  const ageMs = (wallMicros - row.joinedMicros) / 1_000;
  return liveness === "suspect" && reported === undefined && Math.abs(ageMs) < joinMsMax;
}

export function isInternal({ keyspace }: GroupModel): boolean {
  return keyspace?.name === systemKeyspace;
}
