import type { ShardDescriptor } from "#proto";
import type { PlacementView } from "./cluster/assembly.ts";
import type { SimCluster } from "./cluster/cluster.ts";
import type { TiersPlan } from "./plan.ts";

/** Covers the cool-down after a failed move, and the decay of the last requests' rates. */
const convergeMs = 150_000;

/**
 * What a run with cold nodes adds: it changes the default keyspace's tier under faults, and checks where
 * replicas end up.
 */
export class TierPhases {
  /** How many changes of a shard's tier, and moves to a tier, placement has made. */
  readonly counts: Record<string, number> = {};
  readonly #plan: TiersPlan;
  readonly #cluster: SimCluster;
  /** Placement has not accepted all changes yet. */
  #isChanging = true;

  constructor(plan: TiersPlan, cluster: SimCluster) {
    this.#plan = plan;
    this.#cluster = cluster;
  }

  /** Call when the faults begin. */
  start(): void {
    const { admin, world } = this.#cluster;
    const { coldQps, warmQps, changes } = this.#plan;
    const startMs = world.clock.nowMs();
    // One request at a time, so that a retry does not undo a later change.
    const change = (at: number): void => {
      const next = changes[at];
      this.#isChanging = next !== undefined;
      if (next === undefined) return;
      world.clock.after(Math.max(0, startMs + next.atMs - world.clock.nowMs()), () =>
        admin.insist("keyspaces.patch", { name: "default", tier: next.tier }, () => change(at + 1)),
      );
    };
    admin.configure({ cold_after_ms: 1000, warm_after_ms: 1000, cold_qps: coldQps, warm_qps: warmQps }, () =>
      change(0),
    );
  }

  /**
   * Liveness: without faults and load, every group has as many replicas in its tier as that tier has nodes
   * (R65).
   */
  settle(wait: (what: string, boundMs: number, pending: () => string | undefined) => void): void {
    wait("replicas reach their tiers", convergeMs, () => {
      const view = this.#cluster.admin.placement();
      if (view === undefined || this.#isChanging || !this.#cluster.admin.settle()) return "placement is busy";
      return [view.own, ...view.shards]
        .map((group) => this.#misplacement(view, group))
        .find((text) => text !== undefined);
    });
    for (const reason of this.#cluster.admin.placement()?.decisions ?? []) {
      const what = /becomes (?:warm|cold)|to (?:warm|cold) node/.exec(reason)?.[0];
      if (what !== undefined) this.counts[`tiers: ${what}`] = (this.counts[`tiers: ${what}`] ?? 0) + 1;
    }
  }

  /** An idle keyspace with the tier `auto` must end up cold. */
  #misplacement(
    { coldKeyspaces }: PlacementView,
    { id, keyspace, replicas }: ShardDescriptor,
  ): string | undefined {
    const isCold = coldKeyspaces.includes(keyspace);
    const inTier = this.#cluster.nodes.filter(({ name }) => this.#plan.coldNodes.includes(name) === isCold);
    const placed = replicas.filter(({ nodeId }) => inTier.some((node) => node.nodeId === nodeId)).length;
    const possible = Math.min(replicas.length, inTier.length);
    return placed >= possible
      ? undefined
      : `group ${id} has ${placed} of ${possible} replicas on ${isCold ? "cold" : "warm"} nodes`;
  }
}
