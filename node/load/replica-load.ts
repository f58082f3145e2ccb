import type { GroupId, ShardRates } from "#proto";
import type { RouteCache } from "#router/routing";
import type { ShardService } from "#shard";
import type { CpuMeter } from "./cpu-meter.ts";

/**
 * A replica checks whether its load could be split if its node is this busy, and it has this share of that.
 */
const checkedShares = { node: 0.6, replica: 0.1 };

interface Parts {
  readonly shards: Pick<ShardService, "loadOf" | "machineOf">;
  readonly routes: Pick<RouteCache, "keyspaceById">;
  readonly cpu: CpuMeter;
}

/** The load that a replica reports to placement; undefined while it has none. */
export function replicaLoadOf({ shards, routes, cpu: meter }: Parts, group: GroupId): ShardRates | undefined {
  const load = shards.loadOf(group);
  const rates = load?.rates();
  const machine = shards.machineOf(group);
  if (load === undefined || rates === undefined || machine === undefined) return undefined;
  const cpu = meter.attribute(load.work(), machine.leadership.isLeader);
  const isLarge =
    cpu.leaderCores + cpu.applyCores + cpu.readCores >= checkedShares.replica * meter.average.cores;
  if (!isLarge || meter.busyShare < checkedShares.node) return { ...rates, cpu };
  const partition = routes.keyspaceById(machine.descriptor?.keyspace ?? 0)?.descriptor.partition;
  const indivisible = partition && load.indivisibility(partition);
  return { ...rates, cpu, ...(indivisible !== undefined && { indivisible }) };
}
