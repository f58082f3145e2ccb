/** The checks of `kvorum doctor` that concern where the shards are. @module */
import { type ApiType, coreLabel } from "#proto";
import { plural } from "#runtime";
import type { Admin } from "../../api/admin.ts";
import { show } from "../../output/table.ts";
import { hostOf, type Survey } from "./node-health.ts";

export interface Finding {
  readonly check: string;
  readonly verdict: "ok" | "warning" | "failed";
  readonly detail: string;
}

/** Merges keep a shard for each node. Fewer empty shards beyond those cost too little to mention. */
const surplusShardsMin = 8;
/** The fewest hosts that tolerate a failure, because the replicas of a shard never share one. */
const hostsMin = 3;

export function placementFindings(cluster: ApiType<"Cluster">): Finding[] {
  const findings: Finding[] = [];
  for (const [kind, { survives, reason }] of Object.entries(cluster.survival)) {
    if (typeof survives === "boolean")
      findings.push({ check: `${kind}s`, verdict: survives ? "ok" : "warning", detail: show(reason) });
  }
  const warning = cluster.placement.warning;
  if (warning !== undefined) findings.push({ check: "placement", verdict: "warning", detail: warning });
  return findings;
}

/**
 * An unreachable node is left out, because its finding comes first. Too few shards are normal for the nodes
 * of `kvorum host`, which starts one for each core, and for a development cluster.
 */
export function emptyNodeFindings(
  { cluster, nodes, unreachable }: Survey,
  isDevelopment: boolean,
): Finding[] {
  const absent = new Set(unreachable.map(({ name }) => name));
  const cores = new Set(nodes.filter(({ labels }) => coreLabel in labels).map(({ name }) => name));
  return cluster.empty_nodes.flatMap(({ nodes: empty, cause, reason }): Finding[] => {
    const names = empty.filter((name) => !absent.has(name));
    if (names.length === 0) return [];
    const isSpare = cause === "too_few_shards" && (isDevelopment || names.every((name) => cores.has(name)));
    const verdict = isSpare || cause === "pending" || cause === "no_shards" ? "ok" : "warning";
    return [{ check: "empty nodes", verdict, detail: `${names.join(", ")}: ${show(reason)}` }];
  });
}

/** Warns of data that has a single replica, and of a new cluster that waits for more hosts. */
export async function replicaFindings(admin: Admin, { cluster, nodes }: Survey): Promise<Finding[]> {
  const setting = cluster.config["replicas"];
  const warning = (what: string, remedy: string): Finding[] => [
    {
      check: "replicas",
      verdict: "warning",
      detail: `${what} a single replica, so the loss of one disk loses data: ${remedy}`,
    },
  ];
  const hosts = new Set(nodes.map((node) => hostOf(node) ?? node.id)).size;
  if (cluster.shards.total === 0 && hosts > 0 && hosts < Number(setting)) {
    const detail = `no shard exists yet: ${setting} replicas need ${setting} hosts, and the cluster has ${hosts}`;
    return [{ check: "replicas", verdict: "warning", detail }];
  }
  const names = (await admin.listKeyspaces())
    .filter(({ replicas }) => replicas === 1)
    .map(({ name }) => name);
  if (names.length > 0) {
    const what = names.length === 1 ? `keyspace ${names[0]} has` : `keyspaces ${names.join(", ")} have`;
    const remedy =
      setting === 1 ? "run kvorum config set replicas=3" : "copy the keys to a keyspace with more replicas";
    return warning(what, hosts < hostsMin ? `have nodes on ${hostsMin} hosts, and ${remedy}` : remedy);
  }
  if (hosts >= hostsMin || cluster.shards.under_replicated === 0) return [];
  const shards = await admin.listShards({ state: "under_replicated" });
  const count = shards.filter(({ replicas }) => replicas.length === 1).length;
  return count === 0
    ? []
    : warning(plural(count, "shard has", "shards have"), `have nodes on ${hostsMin} hosts`);
}

/** A cluster that was created before `merge_empty` existed has it turned off. */
export async function emptyShardFindings(
  admin: Admin,
  { config, nodes }: ApiType<"Cluster">,
): Promise<Finding[]> {
  if (config["merge_empty"] !== false || config["merge_enabled"] === true) return [];
  const countMin = nodes.up + surplusShardsMin;
  const findings: Finding[] = [];
  for (const { name, partition, shards } of await admin.listKeyspaces()) {
    if (partition !== "range" || shards < countMin) continue;
    const empty = (await admin.listShards({ keyspace: name })).filter(({ keys }) => keys === 0).length;
    const detail = `keyspace ${name} has ${empty} empty shards, which slow down scans: run kvorum config set merge_empty=true`;
    if (empty >= countMin) findings.push({ check: "empty shards", verdict: "warning", detail });
  }
  return findings;
}
