import type { Model } from "../model/model.ts";
import { complete } from "../model/steps.ts";
import { buildLayout } from "../planner/build-layout.ts";
import type { Plan } from "../schedulers/plan-cache.ts";
import { rebalanceInSteps } from "../schedulers/plans.ts";

/** Plans the moves of a rebalance without a pause. */
export function planRebalance(model: Model): Plan {
  return complete(rebalanceInSteps(model, buildLayout(model, { background: false })));
}
