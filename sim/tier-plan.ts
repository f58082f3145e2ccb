/** Plans for runs with cold nodes. @module */
import { type KeyspaceTier, keyspaceTiers } from "#proto";
import { seededRandom } from "#runtime";
import { type Plan, pick } from "./plan.ts";

/** Every replica of every shard may move several times, which would make larger runs slow. */
const shardsMax = 8;

/**
 * Gives cold nodes to half of the plans that have nodes to spare. There may be too few of either tier for all
 * replicas. It draws from a generator of its own, so the rest of a seed's plan stays the same.
 */
export function withTiers(plan: Plan): Plan {
  const random = seededRandom(`tiers/${plan.seed}`);
  if (plan.nodes <= plan.replicas || plan.shards > shardsMax || !random.chance(0.5)) return plan;
  const count = Math.min(plan.nodes - 1, pick(random, [1, 2, 3, 3, 3]));
  const first = random.below(plan.nodes);
  const coldQps = pick(random, [1, 5, 20, 100]);
  const tier = (): KeyspaceTier => pick(random, ["auto", ...keyspaceTiers]);
  const times = Array.from({ length: random.below(3) }, () => random.below(plan.faultMs)).sort(
    (a, b) => a - b,
  );
  return {
    ...plan,
    tiers: {
      coldNodes: Array.from({ length: count }, (_, i) => `n${1 + ((first + i) % plan.nodes)}`),
      coldSyncMs: plan.timing.slowSyncMs * pick(random, [0.1, 0.5]),
      coldQps,
      warmQps: 2 * coldQps,
      changes: [
        { atMs: 0, tier: pick(random, ["cold", "auto"]) },
        ...times.map((atMs) => ({ atMs, tier: tier() })),
      ],
    },
  };
}
