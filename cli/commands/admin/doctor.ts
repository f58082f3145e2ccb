import { statfsSync } from "node:fs";
import { BackupError, describeClosure, describeStatus, fetchStatus } from "#backup";
import type { ApiType } from "#proto";
import { openAdmin } from "../../api/admin.ts";
import { defaultUrls } from "../../api/caller.ts";
import { json, url } from "../../args/flags.ts";
import type { Context, Run } from "../../command.ts";
import { exitCodes } from "../../exit-codes.ts";
import { bytesText } from "../../output/table.ts";
import { devClusterName } from "../../supervisor/dev/plan.ts";
import { environmentOf } from "../backup/environment.ts";
import { type Archive, archiveText } from "./archives.ts";
import { certificateFindings } from "./doctor-certificates.ts";
import { shardClockFindings } from "./doctor-clocks.ts";
import { historyFindings } from "./doctor-history.ts";
import { scrapeServers } from "./doctor-metrics.ts";
import {
  emptyNodeFindings,
  emptyShardFindings,
  type Finding,
  placementFindings,
  replicaFindings,
} from "./doctor-placement.ts";
import { machineVersionFindings, serverVersionFindings } from "./doctor-versions.ts";
import { hostOf, type NodeTrouble, type Survey, surveyCluster } from "./node-health.ts";
import { scrubText } from "./scrub.ts";
import { localViews, report, unreachableNodes } from "./without-quorum.ts";

/** Warn below this much free space, before the node starts to reject writes (R36). */
const lowDiskBytes = 4 * 2 ** 30;
/** The lag at which the alert KvorumStandbyLagging fires too. */
const standbyLagMsMax = 60_000;

/** An unreachable node is only a warning: `shards` fails if that makes any data unavailable. */
const nodeChecks: Readonly<Record<NodeTrouble["kind"], Omit<Finding, "detail">>> = {
  unreachable: { check: "unreachable", verdict: "warning" },
  damaged: { check: "damage", verdict: "failed" },
  nats: { check: "nats permissions", verdict: "failed" },
  disk: { check: "node disk", verdict: "warning" },
  clock: { check: "clocks", verdict: "warning" },
  slow: { check: "slow node", verdict: "warning" },
  saturated: { check: "load", verdict: "warning" },
  "not checked": { check: "nodes", verdict: "warning" },
};

interface ClusterFindings {
  /** The nodes in trouble. They come first, because they are the cause of most other findings. */
  readonly nodes: readonly Finding[];
  readonly others: readonly Finding[];
  readonly isDevelopment: boolean;
}

/** `kvorum doctor`: exits with 1 if a check fails; warnings do not affect the exit code. */
export const doctor: Run = async (context) => {
  const [{ nodes, others, isDevelopment }, scrapes] = await Promise.all([
    cluster(context),
    scrapeServers(context),
  ]);
  const findings = [
    ...nodes,
    ...machineVersionFindings(scrapes, isDevelopment),
    disk(),
    ...others,
    ...(isDevelopment ? [] : serverVersionFindings(scrapes)),
    ...certificateFindings(scrapes),
  ];
  const asJson = context.values.get(json, false);
  for (const finding of findings) {
    const line = `${finding.verdict.padEnd(7)}  ${finding.check}: ${finding.detail}`;
    context.io.out(asJson ? `${JSON.stringify(finding)}\n` : `${line}\n`);
  }
  return findings.some(({ verdict }) => verdict === "failed") ? exitCodes.failed : exitCodes.ok;
};

function disk(): Finding {
  const { bavail, bsize } = statfsSync(".");
  const free = bavail * bsize;
  return {
    check: "disk",
    verdict: free < lowDiskBytes ? "warning" : "ok",
    detail: `${bytesText(free)} free in the current directory`,
  };
}

async function cluster(context: Context): Promise<ClusterFindings> {
  const where = context.values.get(url, defaultUrls).join(", ");
  try {
    const admin = openAdmin(context);
    const survey = await surveyCluster(context);
    const { cluster: found, troubles } = survey;
    const isDevelopment = isDevelopmentCluster(survey);
    const others: readonly Finding[] = [
      { check: "cluster", verdict: "ok", detail: `reachable at ${where}` },
      shardHealth(found),
      ...(isDevelopment ? [] : await replicaFindings(admin, survey)),
      ...placementFindings(found),
      ...emptyNodeFindings(survey, isDevelopment),
      ...(await emptyShardFindings(admin, found)),
      ...(await historyFindings(admin, found)),
      scrubHealth(found),
      ...shardClockFindings(found),
      ...closure(found),
      ...(found.standby === true ? [await standbyHealth(context)] : []),
      ...(isDevelopment ? [] : missingArchive(found)),
      ...found.archives.map(archiveHealth),
    ];
    const nodes = troubles.map(({ kind, detail }) => ({ ...nodeChecks[kind], detail }));
    return { nodes, others, isDevelopment };
  } catch (error) {
    return withoutPlacement(context, error instanceof Error ? error.message : String(error));
  }
}

async function withoutPlacement(context: Context, reason: string): Promise<ClusterFindings> {
  const views = await localViews(context);
  const lines = views.length === 0 ? [] : report(views).filter((line) => line !== "");
  const names = unreachableNodes(views).join(", ");
  return {
    nodes: names === "" ? [] : [{ check: "unreachable", verdict: "failed", detail: names }],
    others: [reason, ...lines].map((line) => ({ check: "cluster", verdict: "failed", detail: line })),
    isDevelopment: false,
  };
}

/** Recognises the cluster of `kvorum dev`. A deployment may have the same name. */
function isDevelopmentCluster({ cluster, nodes }: Survey): boolean {
  if (cluster.cluster !== devClusterName) return false;
  return nodes.every((node) => node.http.startsWith("127.0.0.1:") && hostOf(node) === undefined);
}

/** A closed cluster is ready, so that a rebuild can reach it, but it serves no client. */
function closure(found: ApiType<"Cluster">): readonly Finding[] {
  const detail = describeClosure(found);
  return detail === undefined ? [] : [{ check: "closed", verdict: "failed", detail }];
}

async function standbyHealth(context: Context): Promise<Finding> {
  try {
    const status = await fetchStatus(environmentOf(context).cluster);
    const { lag_ms: lagMs, warning } = status;
    const isCurrent = lagMs !== undefined && lagMs <= standbyLagMsMax && warning === undefined;
    return { check: "standby", verdict: isCurrent ? "ok" : "warning", detail: describeStatus(status) };
  } catch (error) {
    if (!(error instanceof BackupError)) throw error;
    return { check: "standby", verdict: "failed", detail: `its position is unknown: ${error.message}` };
  }
}

function scrubHealth({ scrub }: ApiType<"Cluster">): Finding {
  const { mismatch, overdue } = scrub;
  const verdict = mismatch > 0 ? "failed" : overdue > 0 ? "warning" : "ok";
  return { check: "scrub", verdict, detail: scrubText(scrub) };
}

/** A standby needs none, because it follows the archive of its primary. */
function missingArchive({ archives, standby }: ApiType<"Cluster">): Finding[] {
  if (archives.length > 0 || standby === true) return [];
  const detail =
    "none is recorded, so the data cannot be restored to a point in time: run kvorum backup DEST --follow";
  return [{ check: "archive", verdict: "warning", detail }];
}

/** The cluster works without its archive, so a problem does not fail the scripts that wait for it. */
function archiveHealth(archive: Archive): Finding {
  const verdict = archive.problem === undefined ? "ok" : "warning";
  return { check: "archive", verdict, detail: archiveText(archive) };
}

function shardHealth({ shards, shard_conditions: { user, internal } }: ApiType<"Cluster">): Finding {
  const { total, leaderless, under_replicated: underReplicated } = shards;
  const detail = `${total} total, ${leaderless} leaderless, ${underReplicated} under-replicated`;
  if (user.unavailable + internal.unavailable > 0) return { check: "shards", verdict: "failed", detail };
  return { check: "shards", verdict: user.degraded + internal.degraded > 0 ? "warning" : "ok", detail };
}
