import { recoverPlacement, withoutOutdatedCommands } from "#placement";
import {
  encodeMergeStep,
  encodeNoop,
  equalBytes,
  firstLogIndex,
  firstLogTerm,
  placementGroup,
  supportedClusterVersion,
} from "#proto";
import {
  deleteLeftovers,
  forceLearner,
  forceSoleVoter,
  soleVoterConf,
  storedReplicas,
  writeInitialReplica,
} from "#raft/host";
import { plural } from "#runtime";
import {
  dropForeignVersions,
  encodeEntry,
  initialRows,
  keyedRanges,
  loadDescriptor,
  putDescriptor,
} from "#shard";
import type { Batch, Engine } from "#storage";
import { putIdentity, readIdentity } from "../identity/identity.ts";
import { nameOf, type Recovery, type ShardPlan } from "./plan.ts";

/**
 * Applies this node's part of the plan atomically, and syncs it. Every other surviving node must apply its
 * part too. No replica is deleted: those that the plan does not use become orphans, which placement tracks.
 */
export function applyRecovery(
  engine: Engine,
  recovery: Recovery,
  wallMicros: number,
  done: (error?: Error) => void,
): void {
  const identity = readIdentity(engine);
  if (identity?.kind !== "member")
    return done(new Error("the data directory does not belong to a cluster member"));
  const { clusterId, placement, shards, left, lost } = recovery;
  const recoveredMicros = Math.max(wallMicros, recovery.latestMicros) + recovery.skewMicros;
  const batch = engine.batch();
  const { leftBehindBy: _, ...member } = identity;
  putIdentity(batch, { ...member, clusterId, clusterVersion: supportedClusterVersion });
  for (const shard of shards)
    if (shard.node === identity.nodeId) writeShard(engine, batch, shard, recoveredMicros);
  if (placement.node === identity.nodeId) {
    const state = {
      ...placement,
      clusterId,
      recoveredMicros,
      left,
      lost: lost.map(({ id }) => id),
      manifest: manifestOf(recovery),
    };
    const entries = recoverPlacement(engine, batch, state, wallMicros);
    const own = { group: placementGroup, replica: placement.replica };
    forceSoleVoter(engine, batch, own, entries, withoutOutdatedCommands);
  }
  demoteUnused(engine, batch, recovery);
  engine.write(batch, { sync: true }, done);
}

/** Takes the vote from this node's replicas of the groups that continue from another node's replica. */
function demoteUnused(engine: Engine, batch: Batch, { placement, shards }: Recovery): void {
  const alone = shards.filter(({ fate }) => fate === "alone");
  const voters = new Map(alone.map(({ id, replica }) => [id, replica])).set(
    placementGroup,
    placement.replica,
  );
  for (const stored of storedReplicas(engine)) {
    const voter = voters.get(stored.group);
    // An uninitialised replica cannot campaign anyway (R5).
    if (voter !== undefined && voter !== stored.replica && stored.conf.voters.length > 0)
      forceLearner(engine, batch, stored, voter);
  }
}

/**
 * Raises the shard's clock to `recoveredMicros`, so that new revisions exceed those that lost replicas issued
 * (R43). An entry at the end of the log does that: the entries before it must be applied with the revisions
 * that were acknowledged.
 */
function writeShard(engine: Engine, batch: Batch, shard: ShardPlan, recoveredMicros: number): void {
  const { id: group, replica, fate, descriptor, frozenBy } = shard;
  if (fate === "alone") {
    // The thaw comes first, because the clock of a frozen shard stands still.
    const thaw =
      frozenBy === undefined ? [] : [encodeMergeStep({ kind: "thaw", operation: frozenBy, version: 0 })];
    const entries = [...thaw, encodeNoop()].map((command) =>
      encodeEntry({ stampMicros: recoveredMicros, commands: [command] }),
    );
    forceSoleVoter(engine, batch, { group, replica }, entries);
    // The plan may give some of the replica's keys to a child of a split that it has missed.
    const stored = loadDescriptor(engine, group);
    if (stored !== undefined && !equalBytes(stored.end, descriptor.end))
      dropForeignVersions(engine, batch, descriptor);
    putDescriptor(batch, descriptor);
  } else if (fate === "empty") {
    deleteLeftovers(engine, keyedRanges(descriptor));
    const first = { index: firstLogIndex, term: firstLogTerm, conf: soleVoterConf(replica) };
    const rows = initialRows(descriptor, recoveredMicros);
    writeInitialReplica(engine, batch, { group, replica, ...first, rows });
  }
}

/**
 * The record of the recovery that placement stores: a summary for the event log, and a decision for each
 * changed shard.
 */
function manifestOf({
  shards,
  left,
  lost,
  placement,
}: Recovery): readonly { shard?: number; reason: string }[] {
  const changed = shards.filter(({ fate }) => fate !== "whole");
  const names = lost.map(({ name }) => name).join(", ") || "any lost node";
  const summary = `recovered without ${names}: placement from its replica on ${nameOf(left, placement.node)}, ${changed.length} of ${plural(shards.length, "shard")} without a usable quorum`;
  const each = changed.map(({ id, fate, node, keptMicros }) => {
    const upTo =
      keptMicros === 0
        ? "that replica had applied no write"
        : `all writes up to ${timeOf(keptMicros)} (revision ${keptMicros}) are kept`;
    const kept = `recovered from its replica on ${nameOf(left, node)}: ${upTo}, later ones may be missing`;
    return {
      shard: id,
      reason: fate === "empty" ? "no replica survived, so the shard was recreated empty" : kept,
    };
  });
  return [{ reason: summary }, ...each];
}

export function timeOf(micros: number): string {
  return new Date(Math.floor(micros / 1_000)).toISOString();
}
