import { hasMeaning } from "#legacy";
import { buildTooOldError, hasFeature, isName, type Membership } from "#proto";
import { plural } from "#runtime";
import type { CommandOf } from "../commands.ts";
import { failureCountAt, failureCountMax, leaderWaitMs } from "../failures.ts";
import type { ClusterRow } from "../records.ts";
import { findNode, groupsOn, nextNodeId } from "../state.ts";
import type { Tables } from "../tables.ts";
import { hasColdLabel } from "../tiers.ts";
import { pinEarlierShards } from "./boundaries.ts";
import { beginJob, cancelJobOf } from "./jobs.ts";
import { type Applied, done, nameRule, rejected } from "./result.ts";

/**
 * Applies the commands for nodes.
 * @module
 */

export function join(tables: Tables, c: CommandOf<"node.join">, stampMicros: number): Applied {
  const { state } = tables;
  const tooOld = buildTooOldError(c.supports, state.cluster?.version ?? 1);
  if (tooOld !== undefined) return rejected(tooOld);
  const known = [...state.nodes.values()].find((node) => node.nonce === c.nonce);
  if (known !== undefined) {
    return known.name === c.node
      ? done(known.id)
      : rejected(`this data directory already joined as ${known.name}`);
  }
  if (!isName(c.node)) return rejected(`invalid node name ${JSON.stringify(c.node)}: must be ${nameRule}`);
  const holder = findNode(state, c.node);
  if (holder !== undefined) {
    // A node that lost its disk lost its votes. Under its old id it could vote twice in a term (R1).
    return rejected(
      `the name ${c.node} belongs to node ${holder.id}, whose data is not in this directory: ` +
        `delete that node first or join under another name`,
    );
  }
  const id = nextNodeId(state);
  tables.putCounters({ ...state.counters, node: id + 1 });
  tables.putNode({
    id,
    name: c.node,
    http: c.http,
    labels: c.labels,
    startLabels: c.labels,
    weight: 1,
    membership: "active",
    nonce: c.nonce,
    joinedMicros: stampMicros,
    version: c.version,
    supports: c.supports,
  });
  const reason = `${c.node} joined with an empty data directory`;
  return done(id, { atMicros: stampMicros, kind: "node_joined", reason, node: id });
}

export function refresh(tables: Tables, c: CommandOf<"node.refresh">): Applied {
  const row = tables.state.nodes.get(c.id);
  if (row === undefined) return rejected(`node ${c.id} not found`);
  const labels = sameLabels(row.startLabels, c.labels) ? row.labels : c.labels;
  const { http, version, supports } = c;
  tables.putNode({ ...row, http, version, supports, labels, startLabels: c.labels });
  return done();
}

/** The version never decreases, because older builds cannot read what the logs hold by then (R11). */
export function raiseVersion(tables: Tables, c: CommandOf<"cluster.raise">, stampMicros: number): Applied {
  const { cluster, nodes } = tables.state;
  if (cluster === undefined || c.version <= cluster.version)
    return rejected(`the cluster version is already ${cluster?.version}`);
  const outdated = [...nodes.values()].find((row) => row.supports < c.version);
  if (outdated !== undefined)
    return rejected(`${outdated.name} only supports cluster version ${outdated.supports}`);
  upgradeState(tables, cluster, c.version, stampMicros);
  const reason = `cluster version raised from ${cluster.version} to ${c.version}, which all nodes support`;
  return done(c.version, { atMicros: stampMicros, kind: "cluster_version_raised", reason });
}

/**
 * Stores the cluster's row at a higher version, and converts the rows whose meaning that version changes. An
 * upgrade and a recovery both raise the version only here.
 */
export function upgradeState(tables: Tables, cluster: ClusterRow, version: number, atMicros: number): void {
  const gains = (meaning: "pins" | "tierLabels"): boolean =>
    !hasMeaning(cluster.version, meaning) && hasMeaning(version, meaning);
  if (gains("pins")) pinEarlierShards(tables);
  if (!hasFeature(cluster.version, "claims") && hasFeature(version, "claims"))
    for (const keyspace of [...tables.state.keyspaces.values()])
      tables.putKeyspace({ ...keyspace, claimsSinceMicros: atMicros });
  // A `tier=cold` label from before tiers means something else, and must not empty the nodes that have it.
  const ignoresTierLabels = gains("tierLabels") && [...tables.state.nodes.values()].some(hasColdLabel);
  tables.putCluster({ ...cluster, version, ...(ignoresTierLabels && { ignoresTierLabels }) });
}

export function sameLabels(
  a: Readonly<Record<string, string>>,
  b: Readonly<Record<string, string>>,
): boolean {
  const names = Object.keys(a);
  return names.length === Object.keys(b).length && names.every((name) => a[name] === b[name]);
}

export function liveness(tables: Tables, c: CommandOf<"node.liveness">, stampMicros: number): Applied {
  const row = tables.state.nodes.get(c.id);
  if (row === undefined) return rejected(`node ${c.id} not found`);
  const { downSinceMicros, ...rest } = row;
  tables.putNode(c.down ? { ...rest, downSinceMicros: downSinceMicros ?? stampMicros } : rest);
  return done();
}

/** Counts the failure from which a node has just returned (R140). */
export function countFailure(tables: Tables, c: CommandOf<"node.failed">, stampMicros: number): Applied {
  const row = tables.state.nodes.get(c.id);
  if (row === undefined) return rejected(`node ${c.id} not found`);
  if (row.failures?.report === c.report) return done();
  const count = Math.min(failureCountMax, failureCountAt(row, stampMicros) + 1);
  tables.putNode({ ...row, failures: { count, atMicros: stampMicros, report: c.report } });
  if (count === 1) return done();
  const reason = `${row.name} has failed repeatedly, and gets leaders only after ${leaderWaitMs(count) / 1000} s`;
  return done(0, { atMicros: stampMicros, kind: "node_unstable", reason, node: row.id });
}

export function update(tables: Tables, c: CommandOf<"node.update">, stampMicros: number): Applied {
  const row = tables.state.nodes.get(c.id);
  if (row === undefined) return rejected(`node ${c.id} not found`);
  const labels = c.labels ?? row.labels;
  const weight = c.weight ?? row.weight;
  tables.putNode({ ...row, labels, weight });
  const shown = Object.entries(labels).map(([name, value]) => `${name}=${value}`);
  const reason = `${row.name} has labels ${shown.join(", ") || "none"} and weight ${weight}`;
  return beginJob(tables, { ...emptyJob, kind: "update_node", reason, node: row.id }, stampMicros);
}

const emptyJob = { shards: [], total: 0, tasks: [] };

/** The memberships from which each membership can be reached. */
const before: Readonly<Record<Membership, readonly Membership[]>> = {
  active: ["active", "draining", "decommissioning", "decommissioned"],
  draining: ["active", "draining"],
  decommissioning: ["active", "draining"],
  decommissioned: ["decommissioning"],
};

export function changeMembership(
  tables: Tables,
  c: CommandOf<"node.membership">,
  stampMicros: number,
): Applied {
  const row = tables.state.nodes.get(c.id);
  if (row === undefined) return rejected(`node ${c.id} not found`);
  if (!before[c.membership].includes(row.membership)) {
    return rejected(`${row.name} is ${row.membership}`);
  }
  const cancelled = cancelJobOf(tables, row.id, `superseded by: ${c.job.reason}`, stampMicros);
  const { drainUntilMicros: _, ...rest } = row;
  const until = c.untilMicros === undefined ? {} : { drainUntilMicros: c.untilMicros };
  tables.putNode({ ...rest, membership: c.membership, ...until });
  const begun = beginJob(tables, c.job, stampMicros);
  return { result: begun.result, events: [...cancelled, ...begun.events] };
}

export function deleteNode(tables: Tables, c: CommandOf<"node.delete">, stampMicros: number): Applied {
  const { state } = tables;
  const row = state.nodes.get(c.id);
  if (row === undefined) return rejected(`node ${c.id} not found`);
  const left = groupsOn(state, c.id).length;
  const empty = row.membership === "decommissioned" && left === 0;
  if (!empty && !(c.force && row.downSinceMicros !== undefined)) {
    return rejected(`${row.name} is ${row.membership} and holds ${plural(left, "replica")}`);
  }
  const cancelled = cancelJobOf(tables, row.id, "the node was deleted", stampMicros);
  tables.deleteNode(row);
  const event = { atMicros: stampMicros, kind: "node_deleted", reason: c.reason, node: c.id };
  return done(c.id, ...cancelled, event);
}
