import { execFileSync } from "node:child_process";
import { statfsSync } from "node:fs";
import { BackupError, describeClosure, describeStatus, fetchStatus } from "#backup";
import { findNatsServer } from "#transport";
import { openAdmin } from "../../api/admin.ts";
import { openApi } from "../../api/api.ts";
import { defaultUrls } from "../../api/caller.ts";
import type { Received } from "../../api/response-types.ts";
import { json, url } from "../../args/flags.ts";
import { UsageError } from "../../args/setting.ts";
import type { Context, Run } from "../../command.ts";
import { CommandError, exitCodes } from "../../exit-codes.ts";
import { bytesText } from "../../output/table.ts";
import { environmentOf } from "../backup/environment.ts";
import { type Archive, archiveText } from "./archives.ts";
import { certificateVerdicts } from "./doctor-certificates.ts";
import { nodeClockFindings, shardClockFindings } from "./doctor-clocks.ts";
import { emptyShardFindings, type Finding, placementFindings } from "./doctor-placement.ts";
import { scrubText } from "./scrub.ts";
import { localViews, report } from "./without-quorum.ts";

/** Warn below this much free space, before the node starts to reject writes (R36). */
const lowDiskBytes = 4 * 2 ** 30;
/** The lag at which the alert KvorumStandbyLagging fires too. */
const standbyLagMsMax = 60_000;

/** `kvorum doctor`: exits with 1 if a check fails; warnings do not affect the exit code. */
export const doctor: Run = async (context) => {
  const findings = [
    nodeVersion(),
    natsServer(),
    disk(),
    ...(await cluster(context)),
    ...(await certificates(context)),
  ];
  const asJson = context.values.get(json, false);
  for (const finding of findings) {
    const line = `${finding.verdict.padEnd(7)}  ${finding.check}: ${finding.detail}`;
    context.io.out(asJson ? `${JSON.stringify(finding)}\n` : `${line}\n`);
  }
  return findings.some(({ verdict }) => verdict === "failed") ? exitCodes.failed : exitCodes.ok;
};

function nodeVersion(): Finding {
  const [major = 0, minor = 0] = process.versions.node.split(".").map(Number);
  const enough = major > 20 || (major === 20 && minor >= 19);
  return {
    check: "node",
    verdict: enough ? "ok" : "failed",
    detail: `${process.versions.node} (20.19 or newer is required)`,
  };
}

function natsServer(): Finding {
  const path = findNatsServer();
  // Only dev and a machine that runs NATS itself need it.
  if (path === undefined)
    return { check: "nats-server", verdict: "warning", detail: "not found: kvorum dev needs it" };
  try {
    const text = execFileSync(path, ["--version"], { encoding: "utf8", timeout: 5000 });
    return { check: "nats-server", verdict: "ok", detail: `${path} ${text.trim()}` };
  } catch (error) {
    return {
      check: "nats-server",
      verdict: "failed",
      detail: `${path}: ${error instanceof Error ? error.message : String(error)}`,
    };
  }
}

function disk(): Finding {
  const { bavail, bsize } = statfsSync(".");
  const free = bavail * bsize;
  return {
    check: "disk",
    verdict: free < lowDiskBytes ? "warning" : "ok",
    detail: `${bytesText(free)} free in the current directory`,
  };
}

async function cluster(context: Context): Promise<readonly Finding[]> {
  const where = context.values.get(url, defaultUrls).join(", ");
  try {
    const found = await openAdmin(context).getCluster();
    return [
      { check: "cluster", verdict: "ok", detail: `reachable at ${where}` },
      shardHealth(found),
      ...placementFindings(found),
      ...(await emptyShardFindings(openAdmin(context), found)),
      ...(found.nodes?.damaged === undefined ? [] : await damagedNodes(context)),
      ...scrubHealth(found),
      ...shardClockFindings(found),
      ...(found.shard_clocks === undefined ? [] : nodeClockFindings(await openAdmin(context).listNodes())),
      ...closure(found),
      ...(found.standby === true ? [await standbyHealth(context)] : []),
      ...((found.archives ?? []) as readonly Archive[]).map(archiveHealth),
      ...(await history(context)),
    ];
  } catch (error) {
    const detail = error instanceof Error ? error.message : String(error);
    const views = await localViews(context);
    const lines = views.length === 0 ? [] : report(views).filter((line) => line !== "");
    return [detail, ...lines].map((line) => ({ check: "cluster", verdict: "failed", detail: line }));
  }
}

async function damagedNodes(context: Context): Promise<readonly Finding[]> {
  const nodes = await openAdmin(context).listNodes();
  return nodes
    .filter(({ damage }) => damage !== undefined)
    .map(({ name, damage }) => ({ check: "damage", verdict: "failed", detail: `${name}: ${damage}` }));
}

async function certificates(context: Context): Promise<readonly Finding[]> {
  // The check of the cluster has reported an unusable TLS flag.
  const verdicts = await certificateVerdicts(context).catch((error: unknown) => {
    if (error instanceof UsageError) return [];
    throw error;
  });
  return verdicts.map((verdict) => ({ check: "certificates", ...verdict }));
}

/** A closed cluster is ready, so that a rebuild can reach it, but it serves no client. */
function closure(found: Received<"Cluster">): readonly Finding[] {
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

/** The cluster works without its archive, so a problem does not fail the scripts that wait for it. */
function scrubHealth({ scrub }: Received<"Cluster">): Finding[] {
  if (scrub === undefined) return [];
  const { mismatch = 0, overdue = 0 } = scrub;
  const verdict = mismatch > 0 ? "failed" : overdue > 0 ? "warning" : "ok";
  return [{ check: "scrub", verdict, detail: scrubText(scrub) }];
}

function archiveHealth(archive: Archive): Finding {
  const verdict = archive.problem === undefined ? "ok" : "warning";
  return { check: "archive", verdict, detail: archiveText(archive) };
}

function shardHealth({ shards = {}, shard_conditions: conditions }: Received<"Cluster">): Finding {
  const { total = "?", leaderless = 0, under_replicated: underReplicated = 0 } = shards;
  const detail = `${total} total, ${leaderless} leaderless, ${underReplicated} under-replicated`;
  // An earlier release does not tell an outage from a routine change.
  const { user = { unavailable: leaderless, degraded: underReplicated }, internal = {} } = conditions ?? {};
  const has = (condition: "unavailable" | "degraded"): boolean =>
    (user[condition] ?? 0) + (internal[condition] ?? 0) > 0;
  return {
    check: "shards",
    verdict: has("unavailable") ? "failed" : has("degraded") ? "warning" : "ok",
    detail,
  };
}

/** Only the node that responds is checked, which has a replica of every shard in a small cluster. */
async function history(context: Context): Promise<readonly Finding[]> {
  let metrics = "";
  try {
    metrics = new TextDecoder().decode(
      (await openApi(context).call({ method: "GET", path: "/metrics" })).body,
    );
  } catch (error) {
    if (!(error instanceof CommandError)) throw error;
  }
  const [, shards = "0"] = /^kvorum_history_limited_shards(?:\{.*\})? (\d+)$/m.exec(metrics) ?? [];
  if (shards === "0") return [];
  const detail = `shards whose window is shorter than their history_ms: ${shards}; raise history_keep_bytes with kvorum config`;
  return [{ check: "history", verdict: "warning", detail }];
}
