/**
 * The nodes in trouble, which `kvorum status` and `kvorum doctor` name first.
 * @module
 */

import type { ApiType } from "#proto";
import { type NodeFinding, nodeFindings } from "#proto/findings";
import { openAdmin } from "../../api/admin.ts";
import type { Context } from "../../command.ts";
import { CommandError } from "../../exit-codes.ts";
import { ageText } from "./archives.ts";
import { fetchFullStatus } from "./cluster-status.ts";

type Node = ApiType<"Node">;

/** A node reports to placement every 500 ms, so an older report is late. */
const reportAgeMsMax = 750;
/** The longest wait for reports. It exceeds the default `suspect_after_ms`, so placement decides first. */
const reportWaitMsMax = 2_500;
const pollMs = 250;

export interface NodeTrouble {
  readonly kind: "unreachable" | NodeFinding["kind"] | "not checked";
  readonly detail: string;
}

export interface Survey {
  readonly cluster: ApiType<"Cluster">;
  /** Without the decommissioned nodes, which hold nothing and may be stopped. */
  readonly nodes: readonly Node[];
  readonly unreachable: readonly Node[];
  readonly troubles: readonly NodeTrouble[];
}

/**
 * Fetches the status of the cluster and of its nodes. Placement counts a stopped node as up until its reports
 * have been missing for `suspect_after_ms`. So if any node is late or not up, this function waits until the
 * others have reported again, and counts those that do not as unreachable.
 * @throws CommandError if the status of the cluster is unavailable
 */
export async function surveyCluster(context: Context): Promise<Survey> {
  const { io } = context;
  const admin = openAdmin(context);
  const startMs = io.nowMs();
  let endMs: number | undefined;
  for (; ; await io.sleep(pollMs)) {
    const [cluster, listed] = await Promise.all([fetchFullStatus(admin), admin.listNodes().catch(asValue)]);
    if (listed instanceof CommandError) {
      const detail = `the state of each node is unknown: ${listed.message}`;
      return { cluster, nodes: [], unreachable: [], troubles: [{ kind: "not checked", detail }] };
    }
    const nodes = listed.filter(({ membership }) => membership !== "decommissioned");
    const nowMs = io.nowMs();
    const isCalm = nodes.every((node) => !isAbsent(node) && !awaitsReport(node, reportAgeMsMax));
    const awaited = isCalm ? [] : nodes.filter((node) => awaitsReport(node, nowMs - startMs));
    endMs ??= nowMs + reportWaitMsMax;
    if (awaited.length > 0 && nowMs < endMs) continue;
    // A node that has withdrawn its damaged store counts as down although it runs.
    const unreachable = nodes.filter(
      (node) => (isAbsent(node) && node.damage === undefined) || awaited.includes(node),
    );
    return { cluster, nodes, unreachable, troubles: troublesOf(nodes, unreachable) };
  }
}

function asValue(error: unknown): CommandError {
  if (error instanceof CommandError) return error;
  throw error;
}

function isAbsent({ liveness }: Node): boolean {
  return liveness === "suspect" || liveness === "down";
}

/** Whether placement expects the node to be running, but has no report from the last `withinMs`. */
function awaitsReport({ liveness, joining, heartbeat_age_ms: ageMs }: Node, withinMs: number): boolean {
  return (liveness === "up" || joining === true) && (ageMs ?? Number.POSITIVE_INFINITY) > withinMs;
}

function troublesOf(nodes: readonly Node[], unreachable: readonly Node[]): NodeTrouble[] {
  const troubles = [...new Set(unreachable.map(hostOf))].map((host): NodeTrouble => {
    const ofHost = unreachable.filter((node) => hostOf(node) === host);
    return { kind: "unreachable", detail: unreachableText(ofHost, host) };
  });
  // A node whose report is late may still count as up.
  const judged = nodes.filter((node) => !unreachable.includes(node) || node.damage !== undefined);
  return [...troubles, ...nodeFindings(judged).map(troubleOf)];
}

function troubleOf({ kind, nodes, advice }: NodeFinding): NodeTrouble {
  const names = nodes.map(({ name, evidence }) => (evidence === undefined ? name : `${name} (${evidence})`));
  return { kind, detail: `${names.join(", ")}: ${advice}` };
}

/** The node's label `host`, if it has one. */
export function hostOf({ labels }: Node): string | undefined {
  return labels["host"];
}

function unreachableText(nodes: readonly Node[], host: string | undefined): string {
  const names = nodes.map(({ name }) => name).join(", ");
  const states = new Set([
    ...nodes.map(({ liveness }) => (liveness === "up" ? "not yet suspect" : liveness)),
    ...nodes.map(({ membership }) => membership).filter((membership) => membership !== "active"),
  ]);
  // A new leader of placement has no report from a node that stopped before its election.
  const ages = nodes.flatMap(({ heartbeat_age_ms: ageMs }) => ageMs ?? []);
  const report = ages.length === 0 ? [] : [`last report ${ageText(Math.min(...ages))}`];
  const where = host === undefined ? "" : ` on host ${host}`;
  const remedy =
    nodes.length === 1
      ? "start it, or check its connection to NATS"
      : "start them, or check their connection to NATS";
  return `${names}${where} (${[...states, ...report].join(", ")}): ${remedy}`;
}
