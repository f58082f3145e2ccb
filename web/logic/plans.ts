import type { NodeShare, Operation, Plan, Status, Step, Tone } from "../api/types.ts";
import { capital, duration, plural, time, words } from "./format.ts";

export const planKinds = ["rebalance", "drain", "decommission"] as const;
export type PlanKind = (typeof planKinds)[number];

/** How long a drain suspends repair, so that a restart does not move the data of the node. */
export const drainMinutes = 30;

type Counted = Pick<Step, "action" | "from" | "to" | "bytes">;

export interface Totals {
  readonly moves: number;
  readonly transfers: number;
  readonly bytes: number;
}

export function totalsOf(steps: readonly Counted[]): Totals {
  const moves = steps.filter(({ action }) => action === "move").length;
  return { moves, transfers: steps.length - moves, bytes: steps.reduce((sum, step) => sum + step.bytes, 0) };
}

/** The steps by pair of nodes, largest first. */
export function flowsOf(
  steps: readonly Counted[],
): (Totals & { readonly from: string; readonly to: string })[] {
  const pairs = new Map<string, { from: string; to: string; steps: Counted[] }>();
  for (const step of steps) {
    const { from, to } = step;
    const pair = pairs.get(`${from} ${to}`) ?? { from, to, steps: [] };
    pairs.set(`${from} ${to}`, pair);
    pair.steps.push(step);
  }
  return [...pairs.values()]
    .map(({ from, to, steps: own }) => ({ from, to, ...totalsOf(own) }))
    .sort((a, b) => b.moves - a.moves || b.transfers - a.transfers || a.from.localeCompare(b.from));
}

/** The state that the page shows beside a preview. A change of it replaces the preview, so the two agree. */
export function premisesOf({ cluster, nodes }: Status): string {
  const states = nodes.map(({ name, membership, liveness }) => `${name} ${membership} ${liveness}`);
  return `${states} ${cluster.config["rebalance_enabled"]}`;
}

const splitCommand = "kvorum rebalance --split";

export function advisesSplits({ needs_splits: needsSplits, empty_nodes: groups = [] }: Plan): boolean {
  return needsSplits === true || groups.some(({ reason }) => reason.includes(splitCommand));
}

/** Placement's reasons advise a command, for which the page has a button. */
export function withOwnAdvice(reason: string, advice = "“Preview with splits” on the page Plans"): string {
  return reason.replaceAll(splitCommand, advice);
}

/** What a node holds if the plan does not run. */
export function unchanged({ node, replicas, leaders, bytes }: NodeShare): NodeShare {
  const same = ({ before }: NodeShare["bytes"]): NodeShare["bytes"] => ({ before, after: before });
  return { node, replicas: same(replicas), leaders: same(leaders), bytes: same(bytes) };
}

/** Whether the operation spans shards, and is not one step of such an operation. */
export function isJob({ kind, part_of: parent }: Operation): boolean {
  return parent === undefined && [...planKinds, "scatter"].includes(kind);
}

export function titleOf({ kind, node, plan }: Pick<Operation, "kind" | "node" | "plan">): string {
  if (kind === "rebalance" && plan === undefined) return "Automatic rebalance";
  return capital(words(kind)) + (node === undefined ? "" : ` ${node}`);
}

export interface RecentOperation extends Pick<Operation, "id" | "state" | "started_at"> {
  readonly title: string;
}

/** Repairs of one node's replicas that start further apart belong to different failures. */
const repairGapMs = 3_600_000;

/**
 * The jobs, and the repairs of each lost node as one entry, newest first. A repair's `id` is that of the
 * operation that needs attention most.
 * @param operations - oldest first
 */
export function recentOperations(operations: readonly Operation[]): RecentOperation[] {
  const groups: [Operation, ...Operation[]][] = [];
  const repairs = new Map<string | undefined, Operation[]>();
  for (const one of operations.filter((any) => isJob(any) || any.kind === "repair")) {
    const open = one.kind === "repair" ? repairs.get(one.from) : undefined;
    if (
      open !== undefined &&
      Date.parse(one.started_at) - Date.parse(open.at(-1)?.started_at ?? "") < repairGapMs
    ) {
      open.push(one);
      continue;
    }
    const group: [Operation] = [one];
    groups.push(group);
    if (one.kind === "repair") repairs.set(one.from, group);
  }
  return groups.reverse().map((group) => {
    const [first] = group;
    if (first.kind !== "repair") return { ...first, title: titleOf(first) };
    // Only the latest attempt for each shard counts.
    const latest = [...new Map(group.map((one) => [one.shard, one])).values()];
    const { id, state } =
      latest.find((one) => one.state === "running") ??
      latest.find((one) => one.state !== "done") ??
      latest.at(-1) ??
      first;
    return {
      id,
      state,
      started_at: first.started_at,
      title: `Repair ${plural(latest.length, "replica")} of ${first.from}`,
    };
  });
}

/** What to do with the node of a finished drain or decommission, given the cluster as it is now. */
export function nextStepOf(
  { kind, state, node: name }: Pick<Operation, "kind" | "state" | "node">,
  { cluster, nodes }: Status,
): { readonly tone: Tone; readonly text: string } | undefined {
  const node = state === "done" ? nodes.find((one) => one.name === name) : undefined;
  if (kind === "decommission" && node?.membership === "decommissioned")
    return { tone: "good", text: `Stop ${name}, and then remove it with kvorum nodes rm ${name}.` };
  if (kind !== "drain" || node?.membership !== "draining" || node.liveness !== "up") return undefined;
  const { nodes: margin, reason } = cluster.can_lose;
  return margin > 0
    ? { tone: "good", text: `You can stop ${name} now. Return it to service afterwards.` }
    : { tone: "warning", text: `Stopping ${name} now may cause an outage: ${reason}.` };
}

/** Says for how long a cancelled rebalance holds automatic balancing. */
export function holdText(until: string): string {
  return `Automatic balancing is held until ${time(until)}, so that it does not repeat the cancelled moves. A new rebalance resumes it, and Pause keeps it off.`;
}

export const stateTones: Readonly<Record<Operation["state"] | "waiting", Tone>> = {
  waiting: "neutral",
  running: "info",
  done: "good",
  failed: "critical",
  cancelled: "warning",
};

export function etaText({
  eta_ms: ms,
  eta_assumed: isAssumed,
}: Pick<Operation, "eta_ms" | "eta_assumed">): string {
  return duration(ms) + (isAssumed === true ? " (assumed)" : "");
}
