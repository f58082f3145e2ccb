/** The checks of `kvorum doctor` that concern where the shards are. @module */
import type { Admin } from "../../api/admin.ts";
import type { Received } from "../../api/response-types.ts";
import { show } from "../../output/table.ts";

export interface Finding {
  readonly check: string;
  readonly verdict: "ok" | "warning" | "failed";
  readonly detail: string;
}

/** Merges keep a shard for each node. Fewer empty shards beyond those cost too little to mention. */
const surplusShardsMin = 8;

/** An earlier release reports none of these, and gets no verdict on them. */
export function placementFindings(cluster: Received<"Cluster">): Finding[] {
  const findings: Finding[] = [];
  for (const [kind, { survives, reason } = {}] of Object.entries(cluster.survival ?? {})) {
    if (typeof survives === "boolean")
      findings.push({ check: `${kind}s`, verdict: survives ? "ok" : "warning", detail: show(reason) });
  }
  const warning = cluster.placement?.warning;
  if (warning !== undefined) findings.push({ check: "placement", verdict: "warning", detail: warning });
  for (const { nodes = [], cause, reason } of cluster.empty_nodes ?? []) {
    const verdict = cause === "pending" || cause === "no_shards" ? "ok" : "warning";
    findings.push({ check: "empty nodes", verdict, detail: `${nodes.join(", ")}: ${show(reason)}` });
  }
  return findings;
}

/** A cluster that was created before `merge_empty` existed has it turned off. */
export async function emptyShardFindings(
  admin: Admin,
  { config, nodes }: Received<"Cluster">,
): Promise<Finding[]> {
  if (config?.["merge_empty"] !== false || config["merge_enabled"] === true) return [];
  const countMin = (nodes?.up ?? 0) + surplusShardsMin;
  const findings: Finding[] = [];
  for (const { name, partition, shards = 0 } of await admin.listKeyspaces()) {
    if (partition !== "range" || shards < countMin) continue;
    const empty = (await admin.listShards({ keyspace: name })).filter(({ keys }) => keys === 0).length;
    const detail = `keyspace ${name} has ${empty} empty shards, which slow down scans: run kvorum config set merge_empty=true`;
    if (empty >= countMin) findings.push({ check: "empty shards", verdict: "warning", detail });
  }
  return findings;
}
