/** What a rebalance does and what that improves, as a sentence and as one measure. @module */
import { plural, rounded } from "#runtime";
import type { Plan, PlannedStep } from "./plan-cache.ts";

/** The steps of a rebalance, by their purpose. */
type Parts = Readonly<
  Record<
    "separations" | "tiering" | "regrouping" | "balancing" | "relief" | "transfers",
    readonly PlannedStep[]
  >
>;

type Measure = Plan["imbalance"]["of"];

/** The `spread` of the nodes' replicas by count and size, of their leaders, and of their CPU load. */
export interface Spreads extends Readonly<Record<Measure, number>> {
  /** Some node is so busy that its load counts for more than its replicas and leaders (R124). */
  readonly isBusy: boolean;
}

/** A smaller change of a spread does not show in whole percent. */
const changeMin = 0.005;

/** The one measure that a plan shows: the one that it balances or, if it lowers none, the one that counts. */
export function measureOf({ relief }: Parts, before: Spreads, after: Spreads): Measure {
  if (relief.length > 0) return "load";
  const [lowered] = loweredCounts(before, after);
  if (lowered !== undefined) return lowered;
  if (before.isBusy) return "load";
  return before.leaders > before.replicas ? "leaders" : "replicas";
}

export function imbalanceOf(of: Measure, before: Spreads, after: Spreads): Plan["imbalance"] {
  return { of, before: rounded(before[of]), after: rounded(after[of]) };
}

function loweredCounts(before: Spreads, after: Spreads): Measure[] {
  return (["replicas", "leaders"] as const).filter((kind) => after[kind] <= before[kind] - changeMin);
}

/** Counts the moves and the transfers among steps that are one or the other. */
export function workText(steps: readonly PlannedStep[]): string {
  const moves = steps.filter(({ action }) => action === "move").length;
  const transfers = steps.length - moves;
  return [
    ...(moves > 0 ? [`move ${plural(moves, "replica")}`] : []),
    ...(transfers > 0 ? [`transfer ${plural(transfers, "leader")}`] : []),
  ].join(" and ");
}

export function rebalanceReason(parts: Parts, before: Spreads, after: Spreads): string {
  const steps = Object.values(parts).flat();
  if (steps.length === 0) return "nothing to do";
  return `${workText(steps)} to ${purposesOf(parts, before, after).join(", and to ")}`;
}

function purposesOf(parts: Parts, before: Spreads, after: Spreads): string[] {
  const purposes: string[] = [];
  if (parts.relief.length > 0) purposes.push("take load off saturated nodes");
  if (parts.separations.length > 0) purposes.push("separate replicas that share a zone or host");
  if (parts.tiering.length > 0) purposes.push("bring replicas to their tier");
  if (parts.regrouping.length > 0) purposes.push("gather the shards in copysets");
  const lowered = loweredCounts(before, after);
  if (lowered.length > 0) purposes.push(`balance the ${lowered.join(" and ")}`);
  return purposes.length > 0 ? purposes : ["even out other nodes than the fullest and the emptiest"];
}
