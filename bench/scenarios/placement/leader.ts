/** Measures the placement leader of a modelled cluster. @module */

import { clusterView } from "#placement";
import { addressOf, placementGroup, placementMethods } from "#proto";
import { ModelledCluster } from "#sim";
import { median } from "../../report/statistics.ts";
import { MeteredClock } from "./metered-clock.ts";

export interface Size {
  readonly nodes: number;
  readonly shards: number;
}

export interface Phase {
  readonly name: string;
  readonly seconds: number;
  readonly coreShare: number;
  readonly longestPauseMs: number;
  /** The median, because one garbage collection would dominate the mean. */
  readonly reportUs: number;
}

export interface LeaderResult {
  readonly phases: readonly Phase[];
  readonly healthy: Phase;
  readonly nodeDown: Phase;
  readonly repair: Phase;
  readonly lostReplicas: number;
  readonly repairedReplicas: number;
}

const zones = 3;
/** The shards are small, so that placement limits the speed of a repair, and copying does not. */
const shardBytes = 2 ** 20;
const downAfterMs = 5_000;
const phaseMs = 10_000;
const repairMs = 30_000;
/** One shard in this many has requests. */
const loadedEvery = 50;

export function measureLeader(size: Size, log: (line: string) => void): LeaderResult {
  const clock = new MeteredClock();
  const cluster = startCluster(size, clock);
  const phases: Phase[] = [];
  const measure = (name: string, work: () => void): Phase => {
    const phase = { name, ...meterLeader(cluster, clock, work) };
    log(`${name}: the longest pause was ${Math.round(phase.longestPauseMs)} ms`);
    phases.push(phase);
    return phase;
  };
  measure("status requests", () => {
    for (const operation of ["cluster.get", "nodes.list", "keyspaces.list"]) request(cluster, operation);
    request(cluster, "shards.why", { id: 1 });
    request(cluster, "nodes.canStop", { name: cluster.node(1).name });
  });
  measure("metrics", () => {
    const placement = cluster.leader?.placement;
    clock.meter(() => {
      const model = placement?.recentModel;
      return [model && clusterView(model), placement?.tiers, placement?.keyspaces, placement?.scrubs];
    });
    cluster.run(1_000);
  });
  measure("an election", () => {
    const placement = cluster.group(placementGroup);
    placement.elect(placement.on.find((node) => node !== cluster.leader?.id));
    request(cluster, "config.get");
    cluster.run(phaseMs);
  });
  const healthy = measure("all nodes up", () => cluster.run(phaseMs));
  measure("the plan of a decommission", () => {
    request(cluster, "nodes.decommission", { name: cluster.node(1).name, dry_run: true });
    cluster.run(1_000);
  });
  measure("a join", () => {
    const { id } = cluster.join({ labels: { zone: "z1", host: "joined" } });
    cluster.run(2 * phaseMs);
    if (!cluster.shards.some(({ on }) => on.includes(id))) throw new Error("the new node has no replica");
  });
  measure("the plan of a rebalance", () => request(cluster, "rebalance", { dry_run: true }));
  // A drained node is down but not repaired, which separates the cost of its absence from that of a repair.
  const victim = cluster.node(Math.ceil(size.nodes / 2));
  const replicasOnVictim = (): number => cluster.shards.filter(({ on }) => on.includes(victim.id)).length;
  measure("a drain, and the node's death", () => {
    request(cluster, "nodes.drain", { name: victim.name, for: "1h" });
    victim.kill();
    cluster.run(2 * downAfterMs);
  });
  if (cluster.model?.nodes.get(victim.id)?.liveness !== "down") throw new Error(`${victim.name} is not down`);
  const nodeDown = measure("one node down", () => cluster.run(phaseMs));
  const lostReplicas = replicasOnVictim();
  const repair = measure("its repair", () => {
    request(cluster, "nodes.undrain", { name: victim.name });
    for (let ms = 0; ms < repairMs && replicasOnVictim() > 0; ms += 2_000) cluster.run(2_000);
  });
  const repairedReplicas = lostReplicas - replicasOnVictim();
  for (const [name, change] of Object.entries(changesOfAllShards)) measure(name, () => change(cluster));
  return { phases, healthy, nodeDown, repair, lostReplicas, repairedReplicas };
}

const changesOfAllShards: Readonly<Record<string, (cluster: ModelledCluster) => void>> = {
  "all shards due for a scrub": (cluster) => {
    request(cluster, "config.set", { changes: { scrub_interval_ms: 60_000 } });
    cluster.run(phaseMs);
    request(cluster, "config.set", { changes: { scrub_interval_ms: 0 } });
  },
  "automatic tiers": (cluster) => {
    request(cluster, "keyspaces.patch", { name: "default", tier: "auto" });
    cluster.run(phaseMs);
    request(cluster, "keyspaces.patch", { name: "default", tier: "warm" });
  },
  "a change of the replica count": (cluster) => {
    request(cluster, "config.set", { changes: { replicas: 5 } });
    cluster.run(phaseMs);
    request(cluster, "config.set", { changes: { replicas: 3 } });
  },
  "the loss of a zone": (cluster) => {
    const zone = cluster.leader?.labels["zone"] === "z0" ? "z2" : "z0";
    for (const node of cluster.nodes.values()) if (node.labels["zone"] === zone) node.kill();
    cluster.run(downAfterMs + phaseMs);
    request(cluster, "cluster.get");
  },
};

function startCluster({ nodes, shards }: Size, clock: MeteredClock): ModelledCluster {
  const specs = Array.from({ length: nodes }, (_, at) => ({
    labels: { zone: `z${at % zones}`, host: `h${at}` },
  }));
  const cluster = new ModelledCluster({
    nodes: specs,
    shards,
    clock,
    bytesOf: () => shardBytes,
    settings: { down_after_ms: downAfterMs },
  });
  // The modelled disk copies all rows of a cursor, where RocksDB takes a snapshot.
  const { engine } = cluster.log;
  const openCursor = engine.cursor.bind(engine);
  engine.cursor = (...parameters) => clock.exclude(() => openCursor(...parameters));
  for (const shard of cluster.shards.filter(({ id }) => id % loadedEvery === 0)) {
    shard.load = { ...shard.load, writes: 10, reads: 40 };
    shard.update();
  }
  cluster.run(phaseMs);
  return cluster;
}

function request(
  cluster: ModelledCluster,
  operation: string,
  parameters: Record<string, unknown> = {},
): void {
  let response = cluster.admin(operation, parameters);
  cluster.until(`the result of ${operation}`, () => {
    if (response.kind === "pending") response = cluster.admin(operation, parameters);
    return response.kind !== "pending";
  });
  if (response.kind === "error") throw new Error(`${operation}: ${response.detail}`);
}

function meterLeader(cluster: ModelledCluster, clock: MeteredClock, work: () => void): Omit<Phase, "name"> {
  const reportsMs: number[] = [];
  cluster.network.around = (at, cause, run) => {
    if (at !== addressOf(cluster.leader?.id ?? 0)) return run();
    const tookMs = clock.meter(run);
    if (cause === placementMethods.report) reportsMs.push(tookMs);
  };
  clock.busyMs = 0;
  clock.longestPauseMs = 0;
  const startMs = clock.nowMs();
  work();
  const elapsedMs = clock.nowMs() - startMs;
  return {
    seconds: elapsedMs / 1_000,
    coreShare: clock.busyMs / elapsedMs,
    longestPauseMs: clock.longestPauseMs,
    reportUs: 1_000 * median(reportsMs),
  };
}
