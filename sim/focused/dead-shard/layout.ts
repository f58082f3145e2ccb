/** Arranges a cluster in which the loss of two nodes takes the quorum of two chosen shards. @module */
import type { Kvorum } from "#client";
import { type GroupId, supportedClusterVersion } from "#proto";
import { invariant } from "#runtime";
import type { SimNode } from "../../cluster/sim-node.ts";
import { calmPlan } from "../../mutants/calm-plan.ts";
import type { Plan } from "../../plan.ts";
import type { FocusedRun } from "../run.ts";

export const inflightBytes: number = 2 ** 20;
/** The limit of a router's requests. The healthy load stays well below it. */
export const inflightRequests = 100;
/**
 * The shards of `default` start at these keys. The one from `d` loses its quorum, and the one from `e` keeps
 * the locks of the transactions that it has left undecided.
 */
const boundaries = ["d", "e", "q"];

export function plan(seed: number): Plan {
  return { ...calmPlan(seed), nodes: 6, partition: "range" };
}

export interface Layout {
  /** The nodes that hold placement and all healthy shards. Clients call these. */
  readonly stable: readonly SimNode[];
  /** The nodes that fail. */
  readonly failing: readonly SimNode[];
  /** A node without replicas. */
  readonly spare: SimNode;
  /** The failing shard of `default`. One of the two shards of the hash keyspace `spread` fails too. */
  readonly shard: GroupId;
  /** The node of its only remaining replica. */
  readonly survivor: SimNode;
}

/**
 * Forms the cluster from three nodes, so that the others hold nothing but what is moved there.
 * @param movedShards - the shards that get a majority on the failing nodes
 */
export async function arrange(
  run: FocusedRun,
  open: (nodes: readonly SimNode[]) => Kvorum,
  movedShards: () => readonly GroupId[] = () => [shardOf(run, "d"), shardOf(run, "", "spread")],
): Promise<Layout> {
  const { cluster } = run;
  const stable = cluster.nodes.slice(0, 3);
  const failing = cluster.nodes.slice(3, 5);
  const [survivor, ...leaving] = stable;
  const spare = cluster.nodes.at(-1);
  invariant(survivor !== undefined && spare !== undefined, "the plan has six nodes");
  for (const node of stable) node.start();
  await run.until("the cluster forms", 90_000, () => {
    const placement = cluster.admin.placement();
    const isFormed = stable.every(({ process }) => process?.ready()) && placement?.own.replicas.length === 3;
    return isFormed && placement.running === 0 ? undefined : cluster.describeReadiness();
  });
  const kv = open(stable);
  const { admin } = kv;
  await insist(run, "the limits are scaled down", () =>
    admin.changeSettings({ rebalance_enabled: false, merge_empty: false, max_inflight_bytes: inflightBytes }),
  );
  await insist(run, "the keyspaces exist", () =>
    admin.createKeyspace({ name: "spread", partition: "hash", shards: 2 }),
  );
  await insist(run, "the keyspaces exist", () =>
    admin.createKeyspace({ name: "other", partition: "hash", shards: 2 }),
  );
  await insist(run, "a first lease creates `_system`", async () => (await kv.lease({ ttl: "30s" })).revoke());
  for (const at of boundaries)
    await operate(run, admin, "a shard splits", () => admin.splitShard(shardOf(run, at), { at }));

  for (const node of cluster.nodes) node.start();
  await run.untilReady("the other nodes join");
  const shard = shardOf(run, "d");
  for (const id of movedShards())
    for (const [i, { name: from }] of leaving.entries())
      await operate(run, admin, "a replica moves", () =>
        admin.moveReplica(id, { from, to: failing[i]?.name ?? "" }),
      );
  await run.until("the cluster version rises", 30_000, () =>
    stable.every(({ process }) => process?.clusterVersion() === supportedClusterVersion)
      ? undefined
      : "a node lacks it",
  );
  for (const { process } of stable)
    process?.router.setLimits({ requests: inflightRequests, bytes: inflightBytes });
  return { stable, failing, spare, shard, survivor };
}

export function shardOf({ cluster }: FocusedRun, key: string, keyspace?: string): GroupId {
  const shard = cluster.shardOf(key, keyspace);
  invariant(shard !== undefined, "every key has a route");
  return shard;
}

/** Repeats a request that placement may reject while an earlier operation ends. */
export async function insist(run: FocusedRun, what: string, request: () => Promise<unknown>): Promise<void> {
  await run.complete(what, 30_000, () =>
    request().then(
      () => true,
      (error: unknown) => void run.note(`${what}: ${error}`),
    ),
  );
}

/** Starts an operation of placement, and waits until it is done. */
export function operate(
  run: FocusedRun,
  admin: Kvorum["admin"],
  what: string,
  begin: () => Promise<{ readonly operation: string }>,
): Promise<void> {
  return insist(run, what, async () => admin.waitForOperation((await begin()).operation));
}
