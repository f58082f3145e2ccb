import type { ApiType, GroupId, NodeId } from "#proto";
import { setNewest } from "#runtime";
import type { Model } from "../model/model.ts";
import type { Task } from "../state/records.ts";
import { type Estimate, estimateWork, transferEtaMs } from "./estimates.ts";
import { changeSince, type Premises, premisesOf } from "./plan-premises.ts";

export interface PlannedStep {
  readonly action: Exclude<Task["action"], "split">;
  readonly shard: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly reason: string;
  readonly bytes: number;
  readonly etaMs: number;
  /** Present if one of the plan's splits creates the shard. */
  readonly part?: NonNullable<Task["part"]>;
}

type Endpoints = Pick<PlannedStep, "shard" | "from" | "to">;

export function moveStep(
  model: Model,
  move: Endpoints & { readonly bytes: number },
  reason: string,
): PlannedStep {
  const { etaMs } = estimateWork(model, { action: "move", bytes: move.bytes });
  return { ...move, action: "move", reason, etaMs };
}

export function transferStep(model: Model, transfer: Endpoints, reason: string): PlannedStep {
  return { ...transfer, action: "transfer_leader", reason, bytes: 0, etaMs: transferEtaMs(model) };
}

export interface PlannedSplit {
  readonly shard: GroupId;
  /** The number of parts. */
  readonly ways: number;
  /** The ids that the new shards get if no other shard is created first. */
  readonly children: readonly GroupId[];
  readonly leader: NodeId;
  readonly bytes: number;
  readonly reason: string;
}

export interface Blocker {
  readonly shard?: GroupId;
  readonly node?: NodeId;
  /** Names the obstacle and its remedy. */
  readonly reason: string;
}

/** The steps of a rebalance, drain or decommission, with their reasons and the expected result. */
export interface Plan extends Estimate {
  readonly kind: "rebalance" | "drain" | "decommission";
  readonly node?: NodeId;
  /** Present if splits were requested. They precede the steps. */
  readonly splits?: readonly PlannedSplit[];
  /** Splits, or further ones, would improve the result. */
  readonly needsSplits?: boolean;
  /** The nodes that a rebalance leaves empty. */
  readonly emptyNodes?: readonly ApiType<"EmptyNodes">[];
  readonly steps: readonly PlannedStep[];
  readonly blockers: readonly Blocker[];
  readonly imbalance: Required<ApiType<"Plan">["imbalance"]>;
  readonly reason: string;
}

const plansMax = 64;

interface Entry {
  readonly plan: Plan;
  readonly premises: Premises;
}

/**
 * The result of a lookup. `changed`: the plan is stale or was evicted. `unknown`: this cluster never issued
 * the id.
 */
export type Found =
  | { readonly kind: "plan"; readonly plan: Plan }
  | { readonly kind: "changed"; readonly detail: string }
  | { readonly kind: "unknown" };

/**
 * Caches the plans of dry runs, each with what it assumes about the cluster, so that a plan is
 * executed exactly as shown or not at all. The cache is in the leader's memory. A checksum in the id
 * identifies the plans of earlier leaders.
 */
export class PlanCache {
  readonly #term: number;
  readonly #checksum: (text: string) => string;
  readonly #plans = new Map<string, Entry>();
  #count = 0;

  /** @param checksum - a short hash that differs between clusters */
  constructor(term: number, checksum: (text: string) => string) {
    this.#term = term;
    this.#checksum = checksum;
  }

  remember(plan: Plan, model: Model): string {
    this.#count += 1;
    const name = `p${this.#term}-${this.#count}`;
    const id = `${name}-${this.#checksum(name)}`;
    setNewest(this.#plans, id, { plan, premises: premisesOf(model, plan) }, plansMax);
    return id;
  }

  find(id: string, model: Model): Found {
    const entry = this.#plans.get(id);
    if (entry !== undefined) {
      const change = changeSince(entry.premises, model, id);
      return change === undefined ? { kind: "plan", plan: entry.plan } : changed(id, change);
    }
    const [name = "", checksum] = /^(p\d+-\d+)-([0-9a-f]+)$/.exec(id)?.slice(1) ?? [];
    if (checksum === undefined || checksum !== this.#checksum(name)) return { kind: "unknown" };
    const isOfThisTerm = name.startsWith(`p${this.#term}-`);
    return changed(
      id,
      isOfThisTerm ? `${plansMax} newer plans have replaced it` : "placement has elected a leader since",
    );
  }
}

function changed(id: string, change: string): Found {
  return { kind: "changed", detail: `plan ${id} is out of date: ${change}; make a new plan with a dry run` };
}
