import { type StoredPlacement, storedPlacement } from "#placement";
import { type NodeId, placementGroup, type ShardDescriptor } from "#proto";
import { lastUnapplied, type StoredReplica, storedReplicas } from "#raft/host";
import { decodeEntry, ShardState } from "#shard";
import type { Engine } from "#storage";
import { readIdentity } from "../identity/identity.ts";

/** What a node that does not run has on its disk, as far as a recovery must know it. */
export interface Survey {
  readonly cluster: string;
  readonly clusterId: string;
  /** The cluster went on without this node, under this id. */
  readonly leftBehindBy: string | null;
  readonly node: { readonly id: NodeId; readonly name: string; readonly nonce: string };
  readonly shards: readonly SurveyedShard[];
  /** Of group 0, with what it knows. */
  readonly placement: (StoredReplica & { readonly state: StoredPlacement }) | null;
}

export interface SurveyedShard extends StoredReplica {
  readonly descriptor: ShardDescriptor;
  /** The last stamp that is applied, µs: every write acknowledged with a revision up to it is here. */
  readonly keptMicros: number;
  /** The last stamp in the log: what is between may have been overtaken elsewhere. */
  readonly logMicros: number;
}

/** Changes nothing. @returns undefined where no node of a cluster lives */
export function surveyOf(engine: Engine): Survey | undefined {
  const identity = readIdentity(engine);
  if (identity?.kind !== "member") return undefined;
  const { cluster, clusterId, leftBehindBy = null, nodeId: id, name, nonce } = identity;
  // One without a configuration has met a leader, and got nothing from it yet.
  const replicas = storedReplicas(engine).filter(({ conf }) => conf.voters.length > 0);
  const own = replicas.find(({ group }) => group === placementGroup);
  return {
    cluster,
    clusterId,
    leftBehindBy,
    node: { id, name, nonce },
    shards: replicas.flatMap((replica) => shardOf(engine, replica) ?? []),
    placement: own === undefined ? null : { ...own, state: storedPlacement(engine) },
  };
}

function shardOf(engine: Engine, replica: StoredReplica): SurveyedShard | undefined {
  if (replica.group === placementGroup) return undefined;
  const state = new ShardState(replica.group, engine);
  state.load();
  const { descriptor, clockMicros: keptMicros } = state;
  if (descriptor === undefined) return undefined;
  const last = lastUnapplied(engine, replica);
  const stampMicros = last === undefined ? 0 : decodeEntry(last).stampMicros;
  return { ...replica, descriptor, keptMicros, logMicros: Math.max(keptMicros, stampMicros) };
}
