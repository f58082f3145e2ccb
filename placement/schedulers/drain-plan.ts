/**
 * The plan of a drain. Without one, the draining node chooses its leaders' successors (R35).
 * @module
 */
import type { NodeId } from "#proto";
import { plural, rounded } from "#runtime";
import { taskBlocker } from "../checkers/jobs.ts";
import { leaderCounts, shardsWhere } from "../model/cohorts.ts";
import { targetsFor } from "../model/eligibility.ts";
import { isVoter, type Model, nameOf } from "../model/model.ts";
import { MoveLimiter } from "../operators/move-limiter.ts";
import type { JobRow } from "../state/records.ts";
import { tierOfNode } from "../state/tiers.ts";
import { leaderSpread } from "./balance-leaders.ts";
import { estimatePlan } from "./estimates.ts";
import { type Blocker, type Plan, type PlannedStep, transferStep } from "./plan-cache.ts";

/**
 * Gives each shard that `node` leads to the working voter with the fewest leaders, and a warm one if there is
 * any.
 */
export function planDrain(model: Model, node: NodeId, blockers: readonly Blocker[]): Plan {
  const name = nameOf(model, node);
  const counts = leaderCounts(model);
  const before = leaderSpread(model, counts);
  const isCold = (id: NodeId): number => Number(tierOfNode(model.state, id) === "cold");
  const targets = targetsFor(model, "leader");
  const steps: PlannedStep[] = [];
  for (const shard of shardsWhere(model, ({ leader }) => leader?.nodeId === node)) {
    const [to] = shard.descriptor.replicas
      .filter((r) => r.nodeId !== node && isVoter(r) && shard.working.has(r.replicaId))
      .map((r) => r.nodeId)
      .filter((id) => targets.has(id))
      .sort((a, b) => isCold(a) - isCold(b) || (counts.get(a) ?? 0) - (counts.get(b) ?? 0) || a - b);
    if (to === undefined) continue;
    const reason = `drain ${name}: ${nameOf(model, to)} is an eligible voter with the fewest leaders (${counts.get(to) ?? 0})`;
    counts.set(to, (counts.get(to) ?? 0) + 1);
    steps.push(transferStep(model, { shard: shard.id, from: node, to }, reason));
  }
  const others = new Map([...model.nodes].filter(([id]) => id !== node));
  return {
    kind: "drain",
    node,
    steps,
    blockers,
    imbalance: {
      of: "leaders",
      before: rounded(before),
      after: rounded(leaderSpread({ ...model, nodes: others }, counts)),
    },
    ...estimatePlan(model, steps),
    reason:
      blockers.length > 0
        ? `${name} cannot be drained now`
        : `transfer ${plural(steps.length, "leader")} off ${name}, which keeps its replicas`,
  };
}

/**
 * Whether a drain is still running the steps of its plan. The node is not told to drain until then, because
 * it would choose other successors. Blocked steps do not delay it.
 */
export function isFollowingPlan(model: Model, job: JobRow | undefined): boolean {
  if (job?.kind !== "drain") return false;
  const limiter = new MoveLimiter(model);
  return job.tasks.some(
    (task) =>
      task.state === "running" ||
      (task.state === "waiting" && taskBlocker(model, task, limiter) === undefined),
  );
}
