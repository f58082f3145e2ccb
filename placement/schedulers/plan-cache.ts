import type { GroupId, NodeId } from "#proto";
import type { Model } from "../model/model.ts";
import type { Task } from "../state/records.ts";

export interface PlannedStep {
  readonly action: Task["action"];
  readonly shard: GroupId;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly reason: string;
  readonly bytes: number;
  readonly etaMs: number;
}

export interface Blocker {
  readonly shard?: GroupId;
  readonly node?: NodeId;
  /** With what would lift it. */
  readonly reason: string;
}

/** What would be done, and why, and what it would bring. */
export interface Plan {
  readonly kind: "rebalance" | "decommission";
  readonly node?: NodeId;
  readonly steps: readonly PlannedStep[];
  readonly blockers: readonly Blocker[];
  readonly imbalance: { readonly before: number; readonly after: number };
  readonly etaMs: number;
  readonly reason: string;
}

/** Plans remembered by one leader of placement. */
const plansMax = 64;

interface Entry {
  readonly plan: Plan;
  readonly modelFingerprint: string;
}

/** Found, or why not: another plan's id is `unknown`, one of a cluster that is no more as it was `changed`. */
export type Found =
  | { readonly kind: "plan"; readonly plan: Plan }
  | { readonly kind: "changed"; readonly detail: string }
  | { readonly kind: "unknown" };

/**
 * Plans that were shown. Each is remembered together with what it was made from: carried out is exactly what
 * was shown, or nothing. Only in this leader's memory; the id itself tells that an earlier leader made it.
 */
export class PlanCache {
  readonly #term: number;
  readonly #checksum: (text: string) => string;
  readonly #plans = new Map<string, Entry>();
  #count = 0;

  /** @param seal - a short check of a text, different in each cluster */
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

/** What a plan is made from, but for sizes and rates, which never stand still. */
function fingerprintOf(model: Model, plan: Plan): string {
  const nodes = [...model.nodes.values()].map(({ row, liveness }) => {
    const labels = Object.entries(row.labels).map(([name, value]) => `${name}=${value}`);
    return [row.id, row.membership, liveness, row.weight, ...labels.sort()].join();
  });
  const shards = [...model.shards.values()].map(({ id, descriptor: { epoch } }) =>
    [id, epoch.version, epoch.confVersion].join(),
  );
  const transfers = plan.steps.filter((step) => step.action === "transfer_leader");
  const leaders = transfers.map(({ shard }) => model.shards.get(shard)?.leader?.nodeId ?? 0);
  const busy = plan.steps.filter(({ shard }) => model.shards.get(shard)?.operation !== undefined);
  return [nodes.join(" "), shards.join(" "), leaders.join(), busy.length].join("|");
}
