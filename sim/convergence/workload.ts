import { compareBytes } from "#proto";
import { pickOne, pickSome } from "../workload/choices.ts";
import { demandOf } from "./model/cpu.ts";
import { type Load, type ModelledGroup, noLoad } from "./model/group.ts";
import type { Episode } from "./plan.ts";
import type { Scenario } from "./scenario.ts";

const busyShardsMax = 6;
const growthSteps = 10;
const growthStepMs = 3_000;
const growthStepBytes = 64 * 2 ** 20;
/** With ascending keys, the data of all but this many of the newest shards has expired. */
const unexpiredShards = 2;
/** The requests are sized for at most this many nodes, so that a large cluster needs no endless splits. */
const loadedNodesMax = 9;
const alternationMs = 6 * 60_000;

/** Spreads the requests over some shards by Zipf's law. They continue until the end of the run. */
export function startLoad(scenario: Scenario): void {
  const { cluster, plan } = scenario;
  cluster.cpus.isClosedLoop = plan.pressure?.isClosedLoop === true;
  setLoads(scenario, drawLoads(scenario));
}

function drawLoads({ cluster, plan, random }: Scenario): Map<ModelledGroup, Load> {
  const busy = pickSome(random, cluster.shards, busyShardsMax);
  const harmonic = busy.reduce((sum, _, rank) => sum + 1 / (rank + 1), 0);
  const loads = busy.map((shard, rank): [ModelledGroup, Load] => {
    const rate = plan.requestsPerSecond / (rank + 1) / harmonic;
    const writes = random.chance(0.3) ? rate / 2 : 0;
    const isOneKey = rank === 0 && plan.pressure?.hasHotKey === true;
    return [shard, { writes, reads: rate - writes, readsAt: plan.hasOneAddress ? 1 : undefined, isOneKey }];
  });
  if (plan.pressure === undefined) return new Map(loads);
  const nodes = [...cluster.nodes.keys()].slice(0, loadedNodesMax);
  const capacityCores = nodes.reduce((sum, node) => sum + cluster.cpus.of(node).capacityCores, 0);
  const plainCores = loads.reduce((sum, [{ on }, { writes, reads }]) => {
    const { leaderCores, applyCores } = demandOf({ writes, reads, leaderReads: reads, cost: 1 });
    return sum + leaderCores + on.length * applyCores;
  }, 0);
  const cost = (plan.pressure.demand * capacityCores) / plainCores;
  return new Map(loads.map(([shard, load]) => [shard, { ...load, cost }]));
}

/** @returns the loads that have been replaced */
function setLoads({ cluster }: Scenario, loads: ReadonlyMap<ModelledGroup, Load>): Map<ModelledGroup, Load> {
  const replaced = new Map<ModelledGroup, Load>();
  for (const shard of cluster.shards) {
    if (shard.load === noLoad && !loads.has(shard)) continue;
    if (shard.load !== noLoad) replaced.set(shard, shard.load);
    shard.load = loads.get(shard) ?? noLoad;
    shard.update();
  }
  return replaced;
}

/** Moves the requests to other shards, once or back and forth. */
export function changeLoad(scenario: Scenario, kind: NonNullable<Episode["load"]>): void {
  let next = drawLoads(scenario);
  const exchange = (): void => {
    scenario.disturb(`the load ${kind}`);
    next = setLoads(scenario, next);
  };
  exchange();
  const phaseMs = pickOne(scenario.random, [10_000, 30_000, 60_000]);
  for (let atMs = phaseMs; kind === "alternates" && atMs < alternationMs; atMs += phaseMs)
    scenario.schedule(atMs, exchange);
}

/** Changes the sizes of shards for the next 30 s. */
export function changeData(scenario: Scenario, kind: NonNullable<Episode["data"]>): void {
  const { cluster, random } = scenario;
  const inKeyOrder = (): ModelledGroup[] =>
    cluster.shards
      .filter(({ descriptor }) => descriptor.keyspace === 1)
      .sort((a, b) => compareBytes(a.descriptor.start, b.descriptor.start));
  const growing = pickSome(random, cluster.shards, 3);
  const firstExpiring = inKeyOrder().length - 1;
  const step = (): void => {
    scenario.disturb(`the data ${kind}`);
    const newest = kind === "ascends" ? inKeyOrder().slice(firstExpiring) : [];
    for (const shard of newest.slice(0, -unexpiredShards)) resize(shard, 0);
    for (const shard of kind === "grows" ? growing : newest.slice(-1)) {
      const hasSpace = shard.members.every(({ node }) => cluster.node(node.id).freeBytes > growthStepBytes);
      if (hasSpace) resize(shard, shard.bytes + growthStepBytes);
    }
  };
  for (let at = 0; at < growthSteps; at++) scenario.schedule(at * growthStepMs, step);
}

function resize(shard: ModelledGroup, bytes: number): void {
  if (shard.leader === undefined || shard.frozen !== undefined) return;
  shard.bytes = bytes;
  shard.update();
}
