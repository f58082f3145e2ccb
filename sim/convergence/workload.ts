import { compareBytes } from "#proto";
import { pickSome } from "../workload/choices.ts";
import type { ModelledGroup } from "./model/group.ts";
import type { Episode } from "./plan.ts";
import type { Scenario } from "./scenario.ts";

const busyShardsMax = 6;
const growthSteps = 10;
const growthStepMs = 3_000;
const growthStepBytes = 64 * 2 ** 20;
/** With ascending keys, the data of all but this many of the newest shards has expired. */
const unexpiredShards = 2;

/** Spreads the requests over some shards by Zipf's law. They continue until the end of the run. */
export function startLoad({ cluster, plan, random }: Scenario): void {
  const busy = pickSome(random, cluster.shards, busyShardsMax);
  const harmonic = busy.reduce((sum, _, rank) => sum + 1 / (rank + 1), 0);
  for (const [rank, shard] of busy.entries()) {
    const rate = plan.requestsPerSecond / (rank + 1) / harmonic;
    const writes = random.chance(0.3) ? rate / 2 : 0;
    shard.load = { writes, reads: rate - writes, readsAt: plan.hasOneAddress ? 1 : undefined };
    shard.update();
  }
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
