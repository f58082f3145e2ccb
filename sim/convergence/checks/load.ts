import type { GroupId, NodeId } from "#proto";
import { Violation } from "../../checker/violation.ts";
import type { ModelledCluster } from "../model/cluster.ts";
import { demandOf } from "../model/cpu.ts";
import { leaderWorkOf } from "./splits.ts";
import { isHealthy } from "./truth.ts";

/** Placement's threshold, less the noise of its measurement. */
const busyShareMin = 0.72;
/** A node's reported average still shows a saturation for this long. */
const rememberedMs = 20_000;
/** A load that alternates for minutes may move a shard this often. */
const relocationsMax = 6;
/** A fifth of the least relief for which placement plans. */
const reliefShareMin = 0.01;

export function busyShare(cluster: ModelledCluster, node: NodeId, addedCores = 0): number {
  const { cores, capacityCores } = cluster.cpus.of(node);
  return (cores + addedCores) / capacityCores;
}

/** Nothing moves for load unless a node is saturated, and no shard moves again and again (R124). */
export class LoadCheck {
  /** The jobs for load in this episode. */
  jobs = 0;
  readonly #cluster: ModelledCluster;
  readonly #seenJobs = new Set<number>();
  readonly #relocations = new Map<GroupId, number>();
  #saturatedMs = Number.NEGATIVE_INFINITY;

  constructor(cluster: ModelledCluster) {
    this.#cluster = cluster;
  }

  beginEpisode(): void {
    this.#relocations.clear();
    this.jobs = 0;
  }

  /**
   * @param disturbedMs - the time of the last outside change
   * @throws Violation
   */
  poll(disturbedMs: number): void {
    const cluster = this.#cluster;
    const nowMs = cluster.clock.nowMs();
    if ([...cluster.nodes.keys()].some((node) => busyShare(cluster, node) >= busyShareMin))
      this.#saturatedMs = nowMs;
    for (const { id, trigger, tasks, reason } of cluster.log.state.jobs.values()) {
      if (trigger !== "load" || this.#seenJobs.has(id)) continue;
      this.#seenJobs.add(id);
      this.jobs += 1;
      if (nowMs - this.#saturatedMs > rememberedMs)
        throw new Violation("R124", `no node is saturated: ${reason}`);
      if (nowMs - disturbedMs > rememberedMs && tasks.every(({ action }) => action === "transfer_leader"))
        this.#checkRelief(tasks, reason);
      for (const shard of new Set(tasks.map((task) => task.shard))) {
        const count = (this.#relocations.get(shard) ?? 0) + 1;
        this.#relocations.set(shard, count);
        if (count > relocationsMax)
          throw new Violation("R124", `shard ${shard} moves for load ${count} times`);
      }
    }
  }

  /** The leadership must really be work. Reads that a node serves from its own replica stay there. */
  #checkRelief(
    transfers: readonly { readonly shard: GroupId; readonly from: NodeId }[],
    reason: string,
  ): void {
    const cluster = this.#cluster;
    let share = 0;
    for (const { shard, from } of transfers) {
      const group = cluster.groups.get(shard);
      // The transfer may have ended since the last poll, and the work of a leader is the same on every node.
      if (group?.leader === undefined) return;
      // A move that has followed it may have taken the reads to another replica.
      const isMoving = cluster.log.operations.some(
        (one) => one.group === shard && one.kind === "move_replica",
      );
      if (isMoving || !group.members.some(({ node }) => node.id === from)) return;
      share += demandOf(group.requestsAt(group.leader)).leaderCores / cluster.cpus.of(from).capacityCores;
    }
    if (share < reliefShareMin) throw new Violation("R124", `a transfer relieves no node: ${reason}`);
  }
}

/** Describes the saturated nodes that a transfer, after a split if need be, would clearly relieve. */
export function* overloadedNodes(cluster: ModelledCluster): Generator<string> {
  const healthy = [...cluster.nodes.values()].filter((node) => isHealthy(cluster, node)).map(({ id }) => id);
  const cpus = healthy.map((node) => cluster.cpus.of(node));
  const mean =
    cpus.reduce((sum, { cores }) => sum + cores, 0) / cpus.reduce((sum, cpu) => sum + cpu.capacityCores, 0);
  for (const shard of cluster.shards) {
    const from = shard.leader?.node.id;
    if (shard.leader === undefined || from === undefined || !healthy.includes(from)) continue;
    const busy = busyShare(cluster, from);
    if (busy < 0.92 || busy < 1.35 * mean) continue;
    const cores = cluster.cpus.servedShare(from) * demandOf(shard.requestsAt(shard.leader)).leaderCores;
    const share = cores / cluster.cpus.of(from).capacityCores;
    const isLarge = share >= 0.3 && shard.load.reads + shard.load.writes > 50;
    // Only reads justify a split whose parts stay on the same nodes (R145).
    const isDivisible = isLarge && shard.load.isOneKey !== true && leaderWorkOf(shard).readShare >= 0.75;
    const part = isDivisible ? cores / 4 : cores;
    const to = shard.on.find((node) => healthy.includes(node) && busyShare(cluster, node, part) <= 0.7);
    if (share >= 0.1 && to !== undefined)
      yield `n${from} is saturated, and n${to} has room to lead shard ${shard.id}`;
  }
}
