/** A split by load adds capacity, and is merged once it adds none (R145). @module */
import { equalBytes, type GroupId } from "#proto";
import { Violation } from "../../checker/violation.ts";
import type { ModelledCluster } from "../model/cluster.ts";
import { demandOf } from "../model/cpu.ts";
import type { ModelledGroup } from "../model/group.ts";
import type { Operation } from "../model/placement-log.ts";
import { isHealthy, membershipOf } from "./truth.ts";

/** The reported averages still show an earlier load for this long. */
const rememberedMs = 30_000;
/** Placement's thresholds, less the noise of its measurements. */
const splitReadShareMin = 0.55;
const mergeReadShareMax = 0.4;
const mergedBusyShareMax = 0.5;
const mergedBytesShareMax = 0.4;

/** The work that only the leaders of these shards do, and the share of reads in all their work on them. */
export function leaderWorkOf(...shards: ModelledGroup[]): { cores: number; readShare: number } {
  const sum = { cores: 0, readCores: 0, applyCores: 0 };
  for (const shard of shards) {
    if (shard.leader === undefined) continue;
    const requests = shard.requestsAt(shard.leader);
    sum.cores += demandOf(requests).leaderCores;
    sum.applyCores += demandOf(requests).applyCores;
    sum.readCores += demandOf({ ...requests, writes: 0 }).leaderCores;
  }
  return { cores: sum.cores, readShare: sum.readCores / (sum.cores + sum.applyCores || 1) };
}

function isOnEveryNode(cluster: ModelledCluster, { on }: ModelledGroup): boolean {
  const isStaying = (node: number): boolean => !membershipOf(cluster, node)?.startsWith("decommission");
  return cluster.nodes.keys().every((node) => on.includes(node) || !isStaying(node));
}

/** Judges each split by load when it begins. */
export class SplitCheck {
  readonly #cluster: ModelledCluster;
  /** When each shard last began to absorb a part of a split by load. */
  readonly #mergedMs = new Map<GroupId, number>();

  constructor(cluster: ModelledCluster) {
    this.#cluster = cluster;
  }

  /**
   * @param disturbedMs - the time of the last outside change
   * @throws Violation
   */
  onBegin({ kind, trigger, group, target, reason }: Operation, disturbedMs: number): void {
    const cluster = this.#cluster;
    const nowMs = cluster.clock.nowMs();
    if (target !== undefined && reason.includes("split by load")) this.#mergedMs.set(target, nowMs);
    if (kind !== "split" || trigger !== "load" || nowMs - disturbedMs < rememberedMs) return;
    if ((this.#mergedMs.get(group) ?? 0) > disturbedMs + rememberedMs)
      throw new Violation("R145", `a merge is undone under the same load: ${reason}`);
    const shard = cluster.group(group);
    if (shard.leader === undefined || !isOnEveryNode(cluster, shard)) return;
    if (leaderWorkOf(shard).readShare < splitReadShareMin || reason.includes("split_qps"))
      throw new Violation("R145", `a split adds no capacity: ${reason}`);
  }
}

/** Describes the boundaries of splits by load that clearly add no capacity. */
export function* needlessBoundaries(cluster: ModelledCluster): Generator<string, undefined> {
  const { settings, shards: rows } = cluster.log.state;
  for (const second of settings.merge_empty ? cluster.shards : []) {
    if (rows.get(second.id)?.isForLoad !== true || !canMerge(cluster, second)) continue;
    const { keyspace, start } = second.descriptor;
    const first = cluster.shards.find(
      ({ descriptor }) => descriptor.keyspace === keyspace && equalBytes(descriptor.end, start),
    );
    if (first === undefined || !canMerge(cluster, first)) continue;
    if (first.bytes + second.bytes > mergedBytesShareMax * settings.split_bytes) continue;
    const { cores, readShare } = leaderWorkOf(first, second);
    const haveRoom = first.on.every((node) => {
      const cpu = cluster.cpus.of(node);
      return cpu.cores + cores < mergedBusyShareMax * cpu.capacityCores;
    });
    if (haveRoom || readShare < mergeReadShareMax)
      yield `shards ${first.id} and ${second.id} gain nothing apart`;
  }
}

function canMerge(cluster: ModelledCluster, shard: ModelledGroup): boolean {
  return isOnEveryNode(cluster, shard) && shard.on.every((node) => isHealthy(cluster, cluster.node(node)));
}
