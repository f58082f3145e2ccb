/** Warns of changes after which some group survives fewer failures than it does now. @module */
import type { GroupId, NodeId, Settings } from "#proto";
import { plural } from "#runtime";
import { placementVotersFor } from "../../checkers/membership.ts";
import { cohortKeyOf, cohortsOf } from "../../model/cohorts.ts";
import { type Cohort, type GroupModel, type Model, nameOf } from "../../model/model.ts";
import { conflictsWith, type Located } from "../../planner/failure-domains.ts";
import { lowest } from "../../planner/rank.ts";
import type { Plan } from "../../schedulers/plan-cache.ts";
import { modelAfterSplits } from "../../schedulers/rebalance-splits.ts";
import {
  domainKinds,
  domainsOf,
  Exposure,
  marginOf,
  neededDomains,
  type Voters,
  votersOf,
  weakPlacementText,
} from "./survival.ts";

interface Move {
  readonly from: NodeId;
  readonly to: NodeId;
}

/** Predicts a group's voters after a change. Undefined if the change leaves the group alone. */
type Prediction = (group: GroupModel, now: Voters) => Voters | undefined;

/** Compares each group with itself, so that one group's weakness does not hide the weakening of another. */
function warningsOf(
  model: Model,
  cohorts: readonly Pick<Cohort, "shard" | "count">[],
  when: string,
  predict: Prediction,
): string[] {
  const byCount = new Exposure();
  const checks = domainKinds
    .flatMap((kind) => domainsOf(model, kind) ?? [])
    .map((domains) => ({ domains, exposure: new Exposure() }));
  for (const { shard: group, count } of [{ shard: model.placement, count: 1 }, ...cohorts]) {
    const [now] = votersOf(model, group);
    const after = now && predict(group, now);
    if (now === undefined || after === undefined || marginOf(now) < 0) continue;
    const margin = marginOf(after);
    if (margin < marginOf(now)) {
      byCount.add(group, [margin < 0 ? "that node" : plural(margin + 1, "further node")], count);
      // The loss of a host or zone is then no news.
      if (margin <= 0) continue;
    }
    for (const { domains, exposure } of checks) {
      if (neededDomains(now, domains).length === 0) exposure.add(group, neededDomains(after, domains), count);
    }
  }
  const exposures = [byCount, ...checks.map(({ exposure }) => exposure)];
  return exposures.flatMap(({ text }) => (text === undefined ? [] : `${when}, ${text}`));
}

/** A new voter is live, because it votes only after it has caught up. */
function movedTo(now: Voters, nodes: Iterable<NodeId> = now.all): Voters {
  const all = [...nodes];
  return { all, live: all.filter((node) => now.live.includes(node) || !now.all.includes(node)) };
}

/** A plan counts on the shard's running move, unless it takes over that move's source or target. */
function afterMoves({ operation }: GroupModel, now: Voters, moves: readonly Move[]): Voters {
  const { from, to } = operation?.move ?? {};
  const isKept = from !== undefined && to !== undefined && !moves.some((m) => m.from === from || m.to === to);
  const nodes = new Set(now.all);
  for (const move of isKept ? [{ from, to }, ...moves] : moves) {
    if (!nodes.has(move.to) && nodes.delete(move.from)) nodes.add(move.to);
  }
  return movedTo(now, nodes);
}

export function planWarnings(model: Model, { kind, node, steps, splits = [] }: Plan): string[] {
  if (kind === "drain" && node !== undefined) return drainWarnings(model, node);
  const moves = new Map<GroupId, Move[]>();
  for (const step of steps) {
    if (step.action === "move") moves.set(step.shard, [...(moves.get(step.shard) ?? []), step]);
  }
  const split = modelAfterSplits(model, splits);
  // The same moves have the same effect on all shards of a cohort.
  const moved = new Map<string, { shard: GroupModel; count: number }>();
  for (const [id, own] of moves) {
    const shard = split.shards.get(id);
    if (shard === undefined) continue;
    const key = `${cohortKeyOf(shard)} ${own.map(({ from, to }) => `${from}>${to}`).join()}`;
    moved.set(key, { shard, count: 1 + (moved.get(key)?.count ?? 0) });
  }
  return warningsOf(split, [...moved.values()], `after this ${kind}`, (group, now) => {
    const losesVoter = node !== undefined && now.all.includes(node);
    if (group === model.placement && losesVoter) return movedTo(now, placementVotersFor(model, node));
    const own = moves.get(group.id);
    return own && afterMoves(group, now, own);
  });
}

export function moveWarnings(model: Model, shard: GroupModel, move: Move): string[] {
  return warningsOf(model, [{ shard, count: 1 }], "after this move", (group, now) =>
    group === shard ? afterMoves(group, now, [move]) : undefined,
  );
}

/** A drained node still votes, but it is drained in order to be stopped, like those drained before it. */
export function drainWarnings(model: Model, node: NodeId): string[] {
  const stays = (id: NodeId): boolean => id !== node && model.nodes.get(id)?.row.membership !== "draining";
  return warningsOf(model, cohortsOf(model), `once ${nameOf(model, node)} stops`, (_group, { all, live }) =>
    live.includes(node) ? { all, live: live.filter(stays) } : undefined,
  );
}

/** More replicas can reduce the tolerance too, if only one zone has the nodes for them. */
export function settingsWarnings(model: Model, settings: Settings): string[] {
  const { replicas, placement_replicas: voters } = settings;
  const changesData = replicas !== model.settings.replicas;
  const changesPlacement = voters !== model.settings.placement_replicas;
  if (!changesData && !changesPlacement) return [];
  const spread = changesData ? bestSpread(model, replicas) : undefined;
  const warnings = warningsOf(
    model,
    changesData ? cohortsOf(model) : [],
    "after this change",
    (group, now) => {
      if (group !== model.placement)
        return group.keyspace?.ownReplicas === true ? undefined : spread && { all: spread, live: spread };
      return changesPlacement ? movedTo(now, placementVotersFor({ ...model, settings })) : undefined;
    },
  );
  if (voters >= replicas) return warnings;
  return [...warnings, `${weakPlacementText(voters, replicas)}: set placement_replicas=${replicas}`];
}

/** Chooses usable nodes that share the fewest zones and hosts. Undefined if there are too few. */
function bestSpread({ nodes }: Model, count: number): NodeId[] | undefined {
  const free = new Set([...nodes.values()].filter(({ usable }) => usable).map(({ row }) => row));
  const chosen: Located[] = [];
  while (chosen.length < count) {
    const next = lowest(free, (node) => [conflictsWith(node, chosen)]);
    if (next === undefined) return undefined;
    free.delete(next);
    chosen.push(next);
  }
  return chosen.map(({ id }) => id);
}

/** The field of a response that starts a change. It is absent without warnings. */
export function warningsField(warnings: readonly string[]): { readonly warnings?: readonly string[] } {
  return warnings.length === 0 ? {} : { warnings };
}
