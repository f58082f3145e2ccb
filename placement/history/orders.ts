/**
 * Enforces the budgets of key history (R119, ADR 108).
 * @module
 */
import type { NodeId, Order } from "#proto";
import { invariant } from "#runtime";
import { cohortsOf } from "../model/cohorts.ts";
import { type GroupModel, type HistoryBudget, isVoter, type Model } from "../model/model.ts";
import { type Cutoffs, cutoffsFor, type ShardHistory, triggerShare } from "./cutoffs.ts";
import { exemptionsOf } from "./deletions.ts";

/** What one node would have its shards give up. */
interface Demand {
  readonly forShare: Cutoffs;
  /** This needs a majority of a shard's voters, as the rejection of writes does (R36). */
  readonly forFreeSpace: Cutoffs;
}

/** Orders the leaders to shorten the windows of their shards. It visits no shard while all budgets hold. */
export function* planShortenings(model: Model): Generator<[NodeId, Order]> {
  if (model.settings.history_disk_percent === 0 || !model.warm) return;
  const exceeded = new Map([...model.historyBudgets].filter(([, budget]) => isExceeded(budget)));
  if (exceeded.size === 0) return;
  const demands = demandsOf(model, exceeded);
  const affected = [...demands.values()].flatMap(({ forShare, forFreeSpace }) => [
    ...forShare.keys(),
    ...forFreeSpace.keys(),
  ]);
  for (const group of new Set(affected)) {
    const shard = model.shards.get(group);
    invariant(shard?.leader !== undefined, "only a leader reports history");
    const sinceMicros = agreedCutoff(shard, demands);
    if (sinceMicros === 0) continue;
    const isReported = shard.lead?.history?.buckets.some(({ untilMicros }) => untilMicros === sinceMicros);
    invariant(isReported === true, "a shard loses only versions that it has reported (R119)");
    yield [shard.leader.nodeId, { kind: "shorten", group, sinceMicros }];
  }
}

function bindingLimits(budget: HistoryBudget): Pick<HistoryBudget, "shareBytes" | "freeSpaceLimitBytes"> {
  return {
    shareBytes: budget.isShareBinding ? budget.shareBytes : Number.POSITIVE_INFINITY,
    freeSpaceLimitBytes: budget.isFreeSpaceBinding ? budget.freeSpaceLimitBytes : Number.POSITIVE_INFINITY,
  };
}

function isExceeded(budget: HistoryBudget): boolean {
  const { shareBytes, freeSpaceLimitBytes } = bindingLimits(budget);
  return budget.usedBytes > triggerShare * Math.min(shareBytes, freeSpaceLimitBytes);
}

function demandsOf(model: Model, budgets: ReadonlyMap<NodeId, HistoryBudget>): Map<NodeId, Demand> {
  const held = historiesOn(model, [...budgets.keys()]);
  const { fromShare, fromFreeSpace } = exemptionsOf(model);
  const demands = new Map<NodeId, Demand>();
  for (const [node, budget] of budgets) {
    const { shareBytes, freeSpaceLimitBytes } = bindingLimits(budget);
    const shards = held.get(node) ?? [];
    const forShare = cutoffsFor(shards, shareBytes, model.wallMicros, fromShare);
    const forFreeSpace = cutoffsFor(shards, freeSpaceLimitBytes, model.wallMicros, fromFreeSpace);
    demands.set(node, { forShare, forFreeSpace });
  }
  return demands;
}

function historiesOn(model: Model, nodes: readonly NodeId[]): Map<NodeId, ShardHistory[]> {
  const held = new Map<NodeId, ShardHistory[]>(nodes.map((node) => [node, []]));
  for (const { shard, shards, versionBytes } of cohortsOf(model)) {
    if (versionBytes === 0) continue;
    for (const { nodeId } of shard.descriptor.replicas) {
      const histories = held.get(nodeId);
      if (histories === undefined) continue;
      for (const { id, descriptor, lead } of shards) {
        // The target of a merge that is not recorded yet reports the versions of its source a second time.
        if (lead?.history === undefined || lead.descriptor.epoch.version !== descriptor.epoch.version)
          continue;
        histories.push({ id, keyspace: descriptor.keyspace, history: lead.history });
      }
    }
  }
  return held;
}

/** @returns 0 if the shard keeps its window */
function agreedCutoff({ id, descriptor }: GroupModel, demands: ReadonlyMap<NodeId, Demand>): number {
  const ofVoters = descriptor.replicas.filter(isVoter).map(({ nodeId }) => demands.get(nodeId));
  const forShare = ofVoters.map((demand) => demand?.forShare.get(id) ?? 0);
  const forFreeSpace = ofVoters.map((demand) => demand?.forFreeSpace.get(id) ?? 0);
  const ofMajority = forFreeSpace.sort((a, b) => b - a)[Math.floor(forFreeSpace.length / 2)] ?? 0;
  const agreeing = forFreeSpace.filter((micros) => micros >= ofMajority).length;
  invariant(
    ofMajority === 0 || 2 * agreeing > ofVoters.length,
    "history is pruned for free space only if a majority of the voters lacks it (R119)",
  );
  return Math.max(ofMajority, ...forShare);
}
