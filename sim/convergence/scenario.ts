import { type Random, seededRandom } from "#runtime";
import { ModelledCluster } from "./model/cluster.ts";
import { type ConvergencePlan, nodeSpecOf } from "./plan.ts";

/** The cluster of one run, and the record of what has been done to it. */
export class Scenario {
  readonly plan: ConvergencePlan;
  readonly random: Random;
  readonly cluster: ModelledCluster;
  readonly events: string[] = [];
  readonly faults: Record<string, number> = {};
  readonly exercised: Record<string, number> = {};
  /** The time of the last outside change: a request, the start or end of a fault, or a change of the data. */
  disturbedMs = 0;
  /** The time of the last scheduled outside change. The cluster is not at rest before it. */
  scheduledMs = 0;

  constructor(plan: ConvergencePlan) {
    const { seed, shards, settings, shardBytes } = plan;
    this.plan = plan;
    this.random = seededRandom(`scenario/${seed}`);
    const nodes = Array.from({ length: plan.nodes }, (_, index) => nodeSpecOf(plan, index));
    const bytesOf = (): number => shardBytes.min + this.random.below(shardBytes.max - shardBytes.min + 1);
    this.cluster = new ModelledCluster({ seed, nodes, shards, settings, bytesOf });
  }

  get nowMs(): number {
    return this.cluster.clock.nowMs();
  }

  note(event: string): void {
    this.events.push(`${(this.nowMs / 1000).toFixed(2)} s: ${event}`);
  }

  count(what: string, times = 1): void {
    this.exercised[what] = (this.exercised[what] ?? 0) + times;
  }

  disturb(event: string): void {
    this.disturbedMs = this.nowMs;
    this.note(`* ${event}`);
  }

  schedule(delayMs: number, run: () => void): void {
    this.scheduledMs = Math.max(this.scheduledMs, this.nowMs + delayMs);
    this.cluster.clock.after(delayMs, run);
  }
}
