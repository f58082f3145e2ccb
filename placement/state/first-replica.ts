/**
 * The initial state of group 0.
 * @module
 */
import { hasMeaning } from "#legacy";
import {
  advisedHistoryDiskPercent,
  type Charter,
  type Founder,
  type NodeId,
  placementGroup,
  type ReplicaDescriptor,
} from "#proto";
import type { ReplicaInit } from "#raft/host";
import { firstIndex, firstTerm } from "./machine.ts";
import { emptyState, ownDescriptor } from "./state.ts";
import { Tables } from "./tables.ts";

interface ClusterNames {
  readonly clusterId: string;
  readonly clusterName: string;
}

/**
 * Returns a founder's first replica of group 0. The rows depend only on the charter, so they are equal on all
 * voters.
 * @returns undefined if the founder is not a voter
 */
export function founderReplica(names: ClusterNames, charter: Charter, self: NodeId): ReplicaInit | undefined {
  const replicas = firstVoters(charter).map(
    ({ id }, at): ReplicaDescriptor => ({ replicaId: at + 1, nodeId: id, role: "voter" }),
  );
  const own = replicas.find(({ nodeId }) => nodeId === self);
  if (own === undefined) return undefined;
  const voters = replicas.map(({ replicaId }) => replicaId);
  return {
    group: placementGroup,
    replica: own.replicaId,
    conf: { voters, outgoing: [], learners: [], learnersNext: [], autoLeave: false },
    index: firstIndex,
    term: firstTerm,
    rows: (tx) => writeFirstRows(new Tables(emptyState(), tx), names, charter, replicas),
  };
}

/**
 * Three founders on distinct hosts (R60), so that the cluster survives the loss of any disk from its first
 * moment. With fewer hosts, the coordinator is the only voter.
 */
function firstVoters({ founders }: Charter): readonly Founder[] {
  const distinct = founders.filter(
    ({ labels: { host } }, at) =>
      host === undefined || founders.slice(0, at).every(({ labels }) => labels["host"] !== host),
  );
  return distinct.slice(0, distinct.length >= 3 ? 3 : 1);
}

function writeFirstRows(
  tables: Tables,
  { clusterId, clusterName }: ClusterNames,
  { secret, wallMicros, terms, founders }: Charter,
  voters: readonly ReplicaDescriptor[],
): void {
  const { shards, replicas, partition, version, supports, historyMs, isClosed, prefersRange } = terms;
  tables.putCluster({
    id: clusterId,
    name: clusterName,
    createdMicros: wallMicros,
    version: supports,
    defaultKeyspace: { shards, replicas, partition },
    secret,
    ...(historyMs === undefined ? {} : { defaultHistoryMs: historyMs }),
    ...(prefersRange === true ? { prefersRange } : {}),
    ...(terms.prefersHistory === true ? { prefersHistory: true } : {}),
  });
  if (isClosed === true) tables.putStandby({ on: false, serial: 0, isClosed });
  let node = 1;
  while (founders.some(({ id }) => id === node)) node += 1;
  tables.putCounters({ node, keyspace: 1, shard: 1, replica: voters.length + 1, operation: 1 });
  tables.putClock(wallMicros);
  // New keyspaces get the first replica count until the setting is changed.
  tables.putSettings(
    {
      ...tables.state.settings,
      replicas,
      merge_empty: hasMeaning(supports, "emptyMerges"),
      history_disk_percent: hasMeaning(supports, "historyBudget") ? advisedHistoryDiskPercent : 0,
    },
    1,
  );
  tables.putOwn(ownDescriptor(1, voters));
  for (const founder of founders) {
    tables.putNode({
      ...founder,
      startLabels: founder.labels,
      weight: 1,
      membership: "active",
      joinedMicros: wallMicros,
      version,
      supports,
    });
  }
}
