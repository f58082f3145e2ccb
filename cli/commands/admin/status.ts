import { describeClosure } from "#backup";
import type { ApiType } from "#proto";
import { plural } from "#runtime";
import { openAdmin } from "../../api/admin.ts";
import { print, printFields } from "../../api/documents.ts";
import { json, keyspace } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { holdLines } from "../../output/progress.ts";
import { bytesText, facts, show } from "../../output/table.ts";
import { type Archive, archiveText } from "./archives.ts";
import { fetchAnyStatus } from "./cluster-status.ts";
import { surveyCluster } from "./node-health.ts";
import { scrubText } from "./scrub.ts";
import { orWithoutQuorum } from "./without-quorum.ts";

/** `kvorum status` */
export const status: Run = orWithoutQuorum(async (context) => {
  // The JSON is the server's document, which names no node.
  if (context.values.get(json, false)) return printFields(context, await fetchAnyStatus(openAdmin(context)));
  const { cluster, troubles } = await surveyCluster(context);
  const { placement, nodes, shards, can_lose: canLose } = cluster;
  const standby =
    cluster.standby === true
      ? [["standby", await (await import("../standby/state.ts")).statusText(context)] as [string, unknown]]
      : [];
  const closure = describeClosure(cluster);
  const members = show(placement.members.join(", "));
  return print(context, cluster, () =>
    facts([
      ...troubles.map(({ kind, detail }): [string, unknown] => [kind, detail]),
      ["cluster", `${cluster.cluster} (${cluster.cluster_id})`],
      ["version", cluster.version],
      ...standby,
      ...(closure === undefined ? [] : [["closed", closure] as [string, unknown]]),
      ["placement", `leader ${placement.leader ?? "none"}, term ${placement.term}, on ${members}`],
      ["nodes", counts(nodes)],
      ["shards", counts(shards)],
      ...conditionFacts(cluster.shard_conditions),
      ["can lose", `${plural(canLose.nodes, "node")}: ${canLose.reason}`],
      ...survivalFacts(cluster),
      ...holdLines(cluster).map((line): [string, unknown] => ["balancing", line]),
      ["scrub", scrubText(cluster.scrub) + (cluster.config["scrub_interval_ms"] === 0 ? "; turned off" : "")],
      ...archiveFacts(cluster.archives),
      ...tierFacts(cluster.tiers),
    ]),
  );
});

/** What the counts of the shards mean, if not all are healthy. */
function conditionFacts({ user, internal, outage }: ApiType<"ShardConditions">): [string, unknown][] {
  const lines: [string, unknown][] = [];
  if (outage !== undefined) {
    const shards = plural(user.unavailable + internal.unavailable, "shard");
    lines.push([
      "unavailable",
      `${shards}, since ${outage.since}${outage.or_earlier === true ? " or earlier" : ""}`,
    ]);
  }
  const changing = user.changing + internal.changing;
  if (changing > 0)
    lines.push(["changing", `${plural(changing, "shard")} in a routine change of leader or members`]);
  const unhealthy = internal.degraded + internal.unavailable;
  if (unhealthy > 0)
    lines.push([
      "internal",
      `${plural(unhealthy, "unhealthy shard")} of the internal keyspace, listed only while unhealthy`,
    ]);
  return lines;
}

function survivalFacts({ survival }: ApiType<"Cluster">): [string, unknown][] {
  return Object.entries(survival).map(([kind, { survives, reason }]) => {
    const verdict = survives === true ? "tolerated" : survives === false ? "not tolerated" : "not checked";
    return [`${kind} loss`, `${verdict}: ${reason}`];
  });
}

function archiveFacts(archives: readonly Archive[]): [string, unknown][] {
  if (archives.length === 0) return [["archive", "none is recorded"]];
  return archives.map((archive) => ["archive", archiveText(archive)]);
}

function tierFacts(tiers: ApiType<"Tiers">): [string, unknown][] {
  const lines = (["hot", "warm", "cold"] as const).map((name): [string, unknown] => {
    const { nodes, bytes, read_share: share } = tiers[name];
    const place = name === "hot" ? "in memory" : `on ${plural(nodes, "node")}`;
    const reads = share == null ? "no reads" : `${(share * 100).toFixed(1)} % of reads`;
    return [name, `${bytesText(bytes)} ${place}, ${reads}`];
  });
  const { misplaced_replicas: misplaced, note } = tiers;
  if (misplaced > 0)
    lines.push([
      "misplaced",
      `${plural(misplaced, "replica is not on its", "replicas are not on their")} shard's tier`,
    ]);
  return note === undefined ? lines : [...lines, ["tiers", note]];
}

/** `kvorum locate KEY` */
export const locate: Run = async (context) => {
  const found = await openAdmin(context).locateKey(keyFields(context));
  return print(context, found, () => facts(locationFacts(found)));
};

/** `kvorum why KEY` */
export const why: Run = async (context) => {
  const found = await openAdmin(context).explainKey(keyFields(context));
  const decisions = found.decisions.map(
    ({ at, kind, reason }) => `${show(at)}  ${show(kind)}: ${show(reason)}\n`,
  );
  const lines = decisions.length === 0 ? ["no placement decision is recorded for this shard\n"] : decisions;
  const details = (found.copysets ?? []).map((names): [string, unknown] => ["copyset", names]);
  if (details.length > 1)
    lines.push("the shard spans several copysets: kvorum rebalance regroups the shards if many do\n");
  if (found.tier !== undefined) details.push(["tier", `${found.tier.name}: ${found.tier.reason}`]);
  return print(context, found, () => `${facts([...locationFacts(found), ...details])}\n${lines.join("")}`);
};

function keyFields(context: Context): { key: string; keyspace: string | undefined } {
  const key = context.args[0] ?? "";
  if (key === "") throw new UsageError("key: expected at least one byte");
  return { key, keyspace: context.values.get(keyspace) };
}

function locationFacts({ shard, leader, replicas, epoch }: ApiType<"Location">): [string, unknown][] {
  return [
    ["shard", shard],
    ["leader", leader],
    ["replicas", replicas],
    ["epoch", `version ${epoch.version}, conf_version ${epoch.conf_version}`],
  ];
}

function counts(document: object): string {
  return Object.entries(document)
    .map(([what, count]) => `${count} ${what.replaceAll("_", "-")}`)
    .join(", ");
}
