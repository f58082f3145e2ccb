import { createHash } from "node:crypto";
import type { Counters, PlacementRecovery, StoredNode, StoredPlacement } from "#placement";
import {
  type ClusterId,
  defaultSettings,
  encode,
  type GroupId,
  isNewerEpoch,
  isSameRange,
  type KeyspaceDescriptor,
  type NodeId,
  type ReplicaId,
  type ShardDescriptor,
  timeMicrosMax,
} from "#proto";
import { isQuorum } from "#raft/core";
import type { StoredReplica } from "#raft/host";
import { firstClusterId, recoveredClusterId, supersedes } from "#transport";
import type { Survey, SurveyedShard } from "./survey.ts";
import { type KeyRange, tile } from "./tiling.ts";

/**
 * Plans a recovery from the surveys of all surviving nodes. The module does no I/O.
 * @module
 */

/**
 * - `whole`: a quorum of the shard survives, and nothing changes.
 * - `alone`: the shard continues from its newest replica.
 * - `empty`: no replica survives, and the shard starts empty.
 */
export type Fate = "whole" | "alone" | "empty";

export interface ShardPlan {
  readonly id: GroupId;
  readonly keyspace: string;
  readonly fate: Fate;
  /** The node whose replica the shard continues from. */
  readonly node: NodeId;
  readonly replica: ReplicaId;
  /** The descriptor after the recovery. */
  readonly descriptor: ShardDescriptor;
  /** All acknowledged writes up to this revision are kept; later ones may be missing. 0 if none is kept. */
  readonly keptMicros: number;
  /** Entries in the replica's log up to this revision are applied too, acknowledged or not. */
  readonly logMicros: number;
  /** Those entries include a split or merge, which is void, as are the writes that depend on it. */
  readonly hasPendingReshape?: true | undefined;
  /** The operation that has frozen the replica. The recovery abandons that merge. */
  readonly frozenBy?: number | undefined;
}

export interface Recovery {
  /** A digest of the surveys, so it identifies this plan. */
  readonly id: string;
  readonly clusterId: ClusterId;
  readonly left: readonly Survey["node"][];
  readonly lost: readonly StoredNode[];
  readonly shards: readonly ShardPlan[];
  /** The latest timestamp in any shard's log on the surviving nodes, µs. */
  readonly latestMicros: number;
  /** How far the clock of a lost leader may have been ahead of any other node's, µs. */
  readonly skewMicros: number;
  /** The replica that placement continues from, and its new state. */
  readonly placement: {
    readonly node: NodeId;
    readonly replica: ReplicaId;
    /** Changes to nodes, keyspaces and settings are kept up to this time. */
    readonly keptMicros: number;
  } & Omit<PlacementRecovery, "lost" | "left" | "clusterId" | "manifest" | "recoveredMicros">;
}

/** The name of a surviving node. */
export function nameOf(left: Recovery["left"], id: NodeId): string {
  return left.find((node) => node.id === id)?.name ?? String(id);
}

/** No plan is possible. The message is for the operator. */
export class RecoveryError extends Error {}

/**
 * The lost replicas of placement may have allocated IDs that the surviving one never saw. Skipping this many
 * keeps any ID from being allocated twice (R1, R5).
 */
const idsSkipped = 10_000;

/** @throws RecoveryError */
export function planRecovery(surveys: readonly Survey[]): Recovery {
  checkOneCluster(surveys);
  for (const survey of surveys) checkNotInstalling(survey);
  const placement = newestPlacement(surveys);
  const { state } = placement;
  const left = surveys.map(({ node }) => node);
  const lost = state.nodes.filter(({ id }) => !left.some((node) => node.id === id));
  if (lost.length === 0 && surveys.every(({ leftBehindBy }) => leftBehindBy === null))
    throw new RecoveryError(
      "no node of the cluster is missing, so there is nothing to recover: start the nodes",
    );
  const counters = countersOf(surveys, state);
  const shards = state.keyspaces.flatMap((keyspace) => planKeyspace(keyspace, surveys, state, counters));
  const digest = digestOf(surveys);
  const id = digest.slice(0, 16);
  const { clusterId, secret } = successorOf(surveys, state.secret, digest);
  return {
    id,
    clusterId,
    left,
    lost,
    shards,
    latestMicros: latestTimestampOf(surveys),
    // Each of the two clocks may be off by the limit, in opposite directions (R25).
    skewMicros: 2_000 * (state.clockSkewMs ?? defaultSettings.max_clock_skew_ms),
    placement: {
      node: placement.node,
      replica: placement.replica,
      keptMicros: state.clockMicros,
      secret,
      own: asSoleVoter(state.own, placement, placement.node),
      shards: shards.map(({ descriptor }) => descriptor),
      counters,
    },
  };
}

/**
 * Returns the latest timestamp of any shard. A node whose clock ran ahead wrote such timestamps to every
 * shard that it led, and some of those entries may be lost. Timestamps above the limit are ignored: their
 * entries issue no revision (R25).
 */
function latestTimestampOf(surveys: readonly Survey[]): number {
  return surveys
    .flatMap(({ shards }) => shards)
    .map(({ keptMicros, logMicros }) => (logMicros > timeMicrosMax ? keptMicros : logMicros))
    .reduce((latest, micros) => Math.max(latest, micros), 0);
}

function checkOneCluster(surveys: readonly Survey[]): void {
  const [first] = surveys;
  if (first === undefined) throw new RecoveryError("there is no node to recover");
  for (const [i, { node, clusterId }] of surveys.entries()) {
    if (supersedes(clusterId, first.clusterId) || supersedes(first.clusterId, clusterId))
      throw new RecoveryError(
        `one of ${node.name} and ${first.node.name} was already recovered: apply the same plan to the other, or omit it`,
      );
    if (clusterId !== first.clusterId)
      throw new RecoveryError(`${node.name} and ${first.node.name} belong to different clusters`);
    if (surveys.findIndex((other) => other.node.id === node.id) !== i)
      throw new RecoveryError(`${node.name} was given twice`);
  }
}

/** The new cluster ID, which every former member can verify as a successor. */
function successorOf(
  surveys: readonly Survey[],
  secret: string,
  digest: string,
): { readonly clusterId: ClusterId; readonly secret: string } {
  const latest = surveys
    .flatMap(({ clusterId, leftBehindBy }) => [clusterId, leftBehindBy ?? clusterId])
    .reduce((a, b) => (supersedes(b, a) ? b : a));
  const clusterId = recoveredClusterId(secret, latest, digest.slice(0, 8));
  if (clusterId !== undefined) return { clusterId, secret };
  // The cluster has no secret, or its chain is exhausted. Excluded nodes will see an unrelated cluster.
  const newSecret = digest.slice(-32);
  return { clusterId: firstClusterId(newSecret), secret: newSecret };
}

type OwnReplica = NonNullable<Survey["placement"]> & { readonly node: NodeId };

/** Recovery always changes placement's state, so it continues from one replica even with a quorum. */
function newestPlacement(surveys: readonly Survey[]): OwnReplica {
  const found = surveys.flatMap(({ placement, node }) =>
    placement === null ? [] : [{ ...placement, node: node.id }],
  );
  const best = newest(found);
  if (best === undefined)
    throw new RecoveryError(
      "none of these nodes has a replica of placement, so the cluster's shards are unknown: create a new cluster and restore a backup",
    );
  return best;
}

/**
 * The replica with the most up-to-date log, as in a Raft election. It has every entry that another of them
 * knows to be committed. Of equal logs, the one that is applied furthest has the fewest entries to void.
 */
function newest<Replica extends StoredReplica>(replicas: readonly Replica[]): Replica | undefined {
  return replicas.reduce<Replica | undefined>((best, replica) => {
    if (best === undefined) return replica;
    const { index, term } = best.last;
    const lead = replica.last.term - term || replica.last.index - index || replica.applied - best.applied;
    return lead > 0 ? replica : best;
  }, undefined);
}

/** A node completes an interrupted install when it starts, even without a quorum (R4). */
function checkNotInstalling({ node, isInstalling, shards, placement }: Survey): void {
  // The survey of an earlier release may list such a replica instead.
  if (isInstalling !== true && ![...shards, placement].some((replica) => replica?.installing)) return;
  throw new RecoveryError(
    `a replica on ${node.name} was being replaced when that node stopped: start it for a minute, stop it, and plan again`,
  );
}

/**
 * Makes the replica the only voter. The new epoch is so high that no membership change, split, freeze or
 * merge in its log can match it (R6).
 */
function asSoleVoter(
  descriptor: ShardDescriptor,
  { replica, last, applied }: StoredReplica,
  nodeId: NodeId,
  known?: ShardDescriptor,
): ShardDescriptor {
  const { version, confVersion } = descriptor.epoch;
  const newestKnown = Math.max(confVersion, known?.epoch.confVersion ?? 0);
  return {
    ...descriptor,
    epoch: { version, confVersion: newestKnown + last.index - applied + 1 },
    replicas: [{ replicaId: replica, nodeId, role: "voter" }],
  };
}

interface Found extends ShardDescriptor {
  readonly replica: SurveyedShard & { readonly node: NodeId };
  /** A quorum survives, and can continue as it is. */
  readonly isStable: boolean;
}

function planKeyspace(
  { id, name }: KeyspaceDescriptor,
  surveys: readonly Survey[],
  state: StoredPlacement,
  counters: { -readonly [K in keyof Counters]: Counters[K] },
): readonly ShardPlan[] {
  const shards = newestShards(surveys).filter((shard) => shard.keyspace === id);
  // A merge holds if the target's newest replica has applied it. A snapshot of that replica removes the
  // source's replicas, so the source must not be revived. Otherwise only the source has its keys.
  const retired = new Set([...state.retired, ...shards.flatMap(({ replica }) => replica.takenOver ?? [])]);
  const found = shards.filter((shard) => !retired.has(shard.id));
  const { kept, gaps } = tile(found);
  const plans = kept.map((shard): ShardPlan => {
    const { replica, isStable, ...descriptor } = shard;
    const known = state.shards.find((record) => record.id === shard.id);
    const wasCut = replica.descriptor.end !== shard.end;
    const isOutdated = known !== undefined && isNewerEpoch(known.epoch, shard.epoch);
    // A split or merge that placement has and no survivor has applied would leave a gap or an overlap.
    const isIntact = isStable && !wasCut && (!isOutdated || isSameRange(known, shard));
    return {
      id: shard.id,
      keyspace: name,
      fate: isIntact ? "whole" : "alone",
      node: replica.node,
      replica: replica.replica,
      descriptor: isIntact
        ? isOutdated
          ? known
          : descriptor
        : asSoleVoter(descriptor, replica, replica.node, known),
      keptMicros: replica.keptMicros,
      logMicros: replica.logMicros,
      hasPendingReshape: replica.hasPendingReshape,
      frozenBy: replica.frozenBy,
    };
  });
  return [...plans, ...gaps.map((gap, i) => emptyShard(gap, { id, name }, nodeFor(surveys, i), counters))];
}

function nodeFor(surveys: readonly Survey[], rotation: number): NodeId {
  return surveys[rotation % surveys.length]?.node.id ?? 0;
}

/** The newest surviving replica of each shard. */
function newestShards(surveys: readonly Survey[]): readonly Found[] {
  const all = surveys.flatMap(({ shards, node }) => shards.map((shard) => ({ ...shard, node: node.id })));
  const groups = new Set(all.map(({ group }) => group));
  return [...groups].flatMap((group) => {
    const replicas = all.filter((one) => one.group === group);
    const replica = newest(replicas);
    if (replica === undefined) return [];
    const { voters, outgoing } = replica.conf;
    const hasQuorum = isQuorum(voters, outgoing, (voter) => replicas.some((one) => one.replica === voter));
    // A pending change may replace a surviving voter by a lost one.
    const isStable = hasQuorum && replica.hasPendingConf !== true && !isBeingReshaped(replica, replicas);
    return [{ ...replica.descriptor, replica, isStable }];
  });
}

/**
 * Whether a surviving member has not finished a split or merge. It would need other shards, and an operation
 * in placement, as they were before the recovery (R43).
 */
function isBeingReshaped({ descriptor }: SurveyedShard, replicas: readonly SurveyedShard[]): boolean {
  return replicas
    .filter((one) => descriptor.replicas.some(({ replicaId }) => replicaId === one.replica))
    .some(
      (one) =>
        one.hasPendingReshape === true ||
        one.frozenBy !== undefined ||
        one.descriptor.epoch.version !== descriptor.epoch.version,
    );
}

function emptyShard(
  { start, end }: KeyRange,
  keyspace: Pick<KeyspaceDescriptor, "id" | "name">,
  node: NodeId,
  counters: { -readonly [K in keyof Counters]: Counters[K] },
): ShardPlan {
  const id = counters.shard;
  const replica = counters.replica;
  counters.shard += 1;
  counters.replica += 1;
  const descriptor: ShardDescriptor = {
    id,
    keyspace: keyspace.id,
    start,
    end,
    epoch: { version: 1, confVersion: 1 },
    replicas: [{ replicaId: replica, nodeId: node, role: "voter" }],
  };
  return {
    id,
    keyspace: keyspace.name,
    fate: "empty",
    node,
    replica,
    descriptor,
    keptMicros: 0,
    logMicros: 0,
  };
}

function countersOf(
  surveys: readonly Survey[],
  { counters: { node, keyspace, shard, replica, operation } }: StoredPlacement,
): { -readonly [K in keyof Counters]: Counters[K] } {
  const replicas = surveys.flatMap(({ shards }) => shards);
  const above = (known: number, seen: readonly number[]): number =>
    seen.reduce((highest, id) => Math.max(highest, id + 1), known) + idsSkipped;
  return {
    node: above(
      node,
      surveys.map((survey) => survey.node.id),
    ),
    keyspace: above(
      keyspace,
      replicas.map(({ descriptor }) => descriptor.keyspace),
    ),
    shard: above(
      shard,
      replicas.map(({ group }) => group),
    ),
    replica: above(
      replica,
      replicas.map((one) => one.replica),
    ),
    operation: above(operation, []),
  };
}

/** A hash of all input of the plan. It cannot be guessed without that input. */
function digestOf(surveys: readonly Survey[]): string {
  const each = surveys.map((survey) => createHash("sha256").update(encode(survey)).digest("hex")).sort();
  return createHash("sha256").update(each.join()).digest("hex");
}
