import type { ApiType, GroupId, NodeId } from "#proto";
import { cohortsOf } from "../model/cohorts.ts";
import type { Model } from "../model/model.ts";
import type { Task } from "../state/records.ts";
import { tierOfNode, tierOfShard } from "../state/tiers.ts";
import type { Estimate } from "./estimates.ts";

export interface PlannedStep {
  readonly action: Exclude<Task["action"], "split">;
  readonly shard: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly reason: string;
  readonly bytes: number;
  readonly etaMs: number;
}

export interface PlannedSplit {
  readonly shard: GroupId;
  /** The number of parts. */
  readonly ways: number;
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
  /** Present if splits were requested. If there are any, `steps` is a forecast of what follows them. */
  readonly splits?: readonly PlannedSplit[];
  /** Splits, or further ones, would improve the result. */
  readonly needsSplits?: boolean;
  /** The nodes that a rebalance leaves empty. */
  readonly emptyNodes?: readonly ApiType<"EmptyNodes">[];
  readonly steps: readonly PlannedStep[];
  readonly blockers: readonly Blocker[];
  readonly imbalance: { readonly before: number; readonly after: number };
  readonly reason: string;
}

const plansMax = 64;

interface Entry {
  readonly plan: Plan;
  readonly modelFingerprint: string;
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
 * Caches the plans of dry runs, each with a fingerprint of the model it was built from, so that a plan is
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
    this.#plans.set(id, { plan, modelFingerprint: fingerprintOf(model, plan) });
    const [oldest] = this.#plans.keys();
    if (this.#plans.size > plansMax && oldest !== undefined) this.#plans.delete(oldest);
    return id;
  }

  find(id: string, model: Model): Found {
    const entry = this.#plans.get(id);
    if (entry !== undefined) {
      return fingerprintOf(model, entry.plan) === entry.modelFingerprint
        ? { kind: "plan", plan: entry.plan }
        : { kind: "changed", detail: "the cluster has changed since the plan was created" };
    }
    const [name = "", checksum] = /^(p\d+-\d+)-([0-9a-f]+)$/.exec(id)?.slice(1) ?? [];
    if (checksum === undefined || checksum !== this.#checksum(name)) return { kind: "unknown" };
    return { kind: "changed", detail: "the plan has expired or was created by a previous placement leader" };
  }
}

/** Summarises the inputs of a plan, except for sizes and rates, which change constantly. */
function fingerprintOf(model: Model, plan: Plan): string {
  const nodes = [...model.nodes.values()].map(({ row, liveness }) => {
    const labels = Object.entries(row.labels).map(([name, value]) => `${name}=${value}`);
    return [
      row.id,
      row.membership,
      liveness,
      row.weight,
      tierOfNode(model.state, row.id),
      ...labels.sort(),
    ].join();
  });
  const shards = { warm: 0, cold: 0 };
  for (const { shard, checksum } of cohortsOf(model)) shards[tierOfShard(model.state, shard.id)] ^= checksum;
  const transfers = plan.steps.filter((step) => step.action === "transfer_leader");
  const leaders = transfers.map(({ shard }) => model.shards.get(shard)?.leader?.nodeId ?? 0);
  const busy = plan.steps.filter(({ shard }) => model.shards.get(shard)?.operation !== undefined);
  return [nodes.join(" "), shards.warm, shards.cold, leaders.join(), busy.length].join("|");
}
