/**
 * Takes load off overloaded nodes: by transfers and moves, or by a split that makes those possible (R124).
 * @module
 */
import type { NodeId } from "#proto";
import { isBalancingPaused, requestedJob } from "../checkers/jobs.ts";
import { loadSplits } from "../checkers/splits.ts";
import { whyNoBalancing } from "../model/balancing-hold.ts";
import { loadJobs } from "../model/load-moves.ts";
import { type Checker, type Model, nameOf } from "../model/model.ts";
import { isRepairRunning } from "../model/priority.ts";
import type { Source } from "../planner/relocations.ts";
import type { Command } from "../state/commands.ts";
import { tasksOf } from "./plans.ts";
import { workText } from "./rebalance-reason.ts";
import { busyText, Relief } from "./relief.ts";

/** A node's excess must add up to this many seconds: five at 40 % of its capacity, or twenty at 10 %. */
const excessSecondsMin = 2;
/** That doubles for a shard each time that it has moved for load within this time. */
const movesRememberedMs = 3_600_000;

export const balanceLoad: Checker = (model) => {
  const due = [...(model.overloads ?? [])].filter(([, sum]) => sum >= excessSecondsMin).map(([node]) => node);
  if (due.length === 0 || whyNoBalancing(model) !== undefined) return [];
  // An automatic job would give way to these at once.
  if (isRepairRunning(model) || requestedJob(model) !== undefined) return [];
  const relief = new Relief(model, due);
  const mayMove = !isBalancingPaused(model);
  const steps = relief.steps({ mayMove, sources: relief.sources.map(withoutRestlessShards(model)) });
  if (steps.length === 0) {
    // Several nodes of a copyset may need the same split.
    const splits = relief.sources.flatMap((source) => relief.neededSplit(source) ?? []);
    return loadSplits(model, [
      ...new Map(splits.toReversed().map((split) => [split.shard.id, split])).values(),
    ]);
  }
  const tasks = tasksOf(steps);
  const sources = relief.sources
    .map(({ node }) => node)
    .filter((node) => tasks.some(({ from }) => from === node));
  const reason = `${overloadText(model, sources)}: ${workText(steps)}`;
  const job = { kind: "rebalance", reason, shards: [], total: tasks.length, tasks, trigger: "load" } as const;
  return [{ name: "job.begin", job } satisfies Command];
};

/** A load that alternates between nodes would otherwise move the same shards in each of its periods. */
function withoutRestlessShards(model: Model): (source: Source) => Source {
  const factors = new Map<number, number>();
  for (const { tasks } of loadJobs(model, movesRememberedMs))
    for (const shard of new Set(tasks.map((task) => task.shard)))
      factors.set(shard, 2 * (factors.get(shard) ?? 1));
  return (source) => {
    const sum = model.overloads?.get(source.node) ?? 0;
    return {
      ...source,
      shards: source.shards.filter((id) => sum >= excessSecondsMin * (factors.get(id) ?? 1)),
    };
  };
}

function overloadText(model: Model, [first, ...others]: readonly NodeId[]): string {
  if (first === undefined) return "nodes are overloaded";
  const names = others.map((node) => nameOf(model, node)).join(", ");
  return `${busyText(model, first)}${others.length === 0 ? "" : `, and ${names} ${others.length === 1 ? "is" : "are"} overloaded too`}`;
}
