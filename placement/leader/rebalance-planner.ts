import type { NodeId } from "#proto";
import type { Clock } from "#runtime";
import { sampleShards } from "../model/cohorts.ts";
import type { Model } from "../model/model.ts";
import type { Steps } from "../model/steps.ts";
import type { Plan, PlanCache } from "../schedulers/plan-cache.ts";
import { decommissionInSteps, planDecommission } from "../schedulers/plans.ts";
import { planRequestedRebalance } from "../schedulers/rebalance-plan.ts";
import { SlicedTask } from "./sliced-task.ts";

/** How long a finished plan waits for its request, which the operator may have to repeat after a timeout. */
const keptMs = 30_000;
/** A router repeats its request sooner than this. After a longer gap, the request is another one. */
const repeatMsMax = 2_000;

interface Result {
  readonly id: string;
  readonly plan: Plan;
  /** Equal for the requests that the plan can serve. */
  readonly key: string;
  readonly finishedMs: number;
}

/**
 * Plans requested rebalances and decommissions in slices, one at a time (R13). In a large cluster a plan
 * takes longer than an attempt of its request, so the router repeats the request until the plan is ready.
 */
export class RebalancePlanner {
  readonly #clock: Pick<Clock, "nowMs" | "after">;
  readonly #plans: PlanCache;
  readonly #task: SlicedTask;
  #result: Result | undefined;
  #requestedMs = 0;
  /** Whether the request that started the plan has ended without it. */
  #isAbandoned = false;

  constructor(clock: Pick<Clock, "nowMs" | "after">, plans: PlanCache) {
    this.#clock = clock;
    this.#plans = plans;
    this.#task = new SlicedTask(clock);
  }

  /** Whether a plan is being computed or waits for its request. Background moves would outdate it. */
  get isBusy(): boolean {
    return this.#task.isRunning || (this.#ready() !== undefined && this.#isAwaited);
  }

  get #isAwaited(): boolean {
    return this.#clock.nowMs() - this.#requestedMs <= repeatMsMax;
  }

  /** Returns a plan and its id in the cache, or undefined if the request must be repeated. */
  take(model: Model, maySplit: boolean): Pick<Result, "id" | "plan"> | undefined {
    return this.#take(model, `rebalance ${maySplit}`, planRequestedRebalance(model, maySplit));
  }

  /** Like `take`. In a small cluster, the plan is ready at once. */
  takeDecommission(model: Model, node: NodeId): Pick<Result, "id" | "plan"> | undefined {
    if (model.shards.size <= sampleShards) {
      const plan = planDecommission(model, node);
      return { id: this.#plans.remember(plan, model), plan };
    }
    // The blockers depend on the nodes that remain, so a change of those needs a new plan.
    const usable = [...model.nodes.values()].filter((one) => one.usable).map(({ row }) => row.id);
    return this.#take(model, `decommission ${node} ${usable.join()}`, decommissionInSteps(model, node));
  }

  #take(model: Model, key: string, steps: Steps<Plan>): Result | undefined {
    this.#isAbandoned ||= !this.#isAwaited;
    this.#requestedMs = this.#clock.nowMs();
    // The first request accepts changes since its start, because it might otherwise never end.
    if (this.#isAbandoned && this.#result && this.#plans.find(this.#result.id, model).kind !== "plan")
      this.#result = undefined;
    if (!this.#task.isRunning && this.#ready()?.key !== key) this.#start(model, key, steps);
    const result = this.#ready();
    if (result?.key !== key) return undefined;
    this.#result = undefined;
    return result;
  }

  stop(): void {
    this.#task.cancel();
  }

  #ready(): Result | undefined {
    if (this.#result !== undefined && this.#clock.nowMs() - this.#result.finishedMs >= keptMs)
      this.#result = undefined;
    return this.#result;
  }

  #start(model: Model, key: string, steps: Steps<Plan>): void {
    if (this.#isAbandoned) this.#result = undefined;
    this.#isAbandoned = false;
    this.#task.run(steps, this.#clock.nowMs(), (plan) => {
      const id = this.#plans.remember(plan, model);
      this.#result = { id, plan, key, finishedMs: this.#clock.nowMs() };
    });
  }
}
