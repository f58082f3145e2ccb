/** The sentence that says what a rebalance does, and what that improves. @module */
import { plural } from "#runtime";
import type { PlannedStep } from "./plan-cache.ts";

/** The steps of a rebalance, by their purpose. */
type Parts = Readonly<
  Record<
    "separations" | "tiering" | "regrouping" | "balancing" | "relief" | "transfers",
    readonly PlannedStep[]
  >
>;

/** The `spread` of the nodes' replicas, by count and size, and that of their leaders. */
type Spreads = Readonly<Record<"replicas" | "leaders", number>>;

/** A smaller change of a spread does not show in whole percent. */
const changeMin = 0.005;

/** The imbalance of a plan is that of its worse spread. */
export function imbalanceOf({ replicas, leaders }: Spreads): number {
  return Math.max(replicas, leaders);
}

/** Counts the moves and the transfers among steps that are one or the other. */
export function workText(steps: readonly PlannedStep[]): string {
  const moves = steps.filter(({ action }) => action === "move").length;
  return `move ${plural(moves, "replica")} and transfer ${plural(steps.length - moves, "leader")}`;
}

export function rebalanceReason(parts: Parts, before: Spreads, after: Spreads): string {
  const steps = Object.values(parts).flat();
  if (steps.length === 0) return "nothing to do";
  const work = workText(steps);
  if (imbalanceOf(after) > imbalanceOf(before) - changeMin || parts.relief.length > 0)
    return `${work} to ${purposesOf(parts, before, after).join(", and to ")}`;
  const { length } = parts.tiering;
  const tiers = length === 0 ? "" : `; ${plural(length, "of the moves changes", "of the moves change")} tier`;
  return `${work} to balance the nodes${tiers}`;
}

/** The gains of a plan that its imbalance does not show. */
function purposesOf(parts: Parts, before: Spreads, after: Spreads): string[] {
  const purposes: string[] = [];
  if (parts.relief.length > 0) purposes.push("take load off saturated nodes");
  if (parts.separations.length > 0) purposes.push("separate replicas that share a zone or host");
  if (parts.tiering.length > 0) purposes.push("bring replicas to their tier");
  if (parts.regrouping.length > 0) purposes.push("gather the shards in copysets");
  for (const kind of ["replicas", "leaders"] as const) {
    const [from, to] = [before, after].map((spreads) => `${Math.round(100 * spreads[kind])} %`);
    if (after[kind] <= before[kind] - changeMin)
      purposes.push(`lower the imbalance of ${kind} from ${from} to ${to}`);
  }
  return purposes.length > 0 ? purposes : ["even out other nodes than the fullest and the emptiest"];
}
