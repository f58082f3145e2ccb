import {
  firstLogIndex,
  type GroupId,
  type MergedInto,
  type MergeStep,
  type NodeId,
  type ShardDescriptor,
} from "#proto";
import { invariant, type Random } from "#runtime";
import { validateNeighbours } from "../apply/merge.ts";
import type { ShardCluster } from "./cluster.ts";

type MergeCommand = Extract<MergeStep, { kind: "merge" }>;

interface Merge {
  readonly operation: number;
  readonly source: GroupId;
  readonly target: GroupId;
  phase: "freeze" | "merge" | "seal" | "thaw";
  /** Logged before it is sent (R32). */
  merge?: MergeCommand;
  /** The source's version, which a thaw must increase. */
  thawVersion: number;
  ticks: number;
}

const lateMax = 20;

/** The rules that placement follows in a merge. A test disables one to inject a bug. */
export interface MergeRules {
  readonly waitsForAll: boolean;
  readonly sealsFirst: boolean;
  readonly keepsSources: boolean;
}

export const goodRules: MergeRules = {
  waitsForAll: true,
  sealsFirst: true,
  keepsSources: true,
};

/** Drives merges as placement does, from the leaders' state. It repeats steps, and also sends stale ones. */
export class MergeDriver {
  readonly retired: Map<GroupId, MergedInto> = new Map();
  merged = 0;
  rolledBack = 0;
  /** Counts source replicas that were kept until the local target caught up. */
  kept = 0;
  readonly #cluster: ShardCluster;
  readonly #random: Random;
  readonly #rules: MergeRules;
  readonly #merges: Merge[] = [];
  /** The last steps sent; each may be sent again later. */
  readonly #old: { readonly group: GroupId; readonly step: MergeStep }[] = [];
  #operations = 0;

  constructor(cluster: ShardCluster, random: Random, rules: MergeRules) {
    this.#cluster = cluster;
    this.#random = random;
    this.#rules = rules;
  }

  get idle(): boolean {
    return this.#merges.length === 0;
  }

  isBusy(group: GroupId): boolean {
    return this.#merges.some(({ source, target }) => source === group || target === group);
  }

  /** The newest descriptors of the shards that still exist. */
  shards(): Map<GroupId, ShardDescriptor> {
    const shards = this.#cluster.descriptors();
    for (const id of this.retired.keys()) shards.delete(id);
    return shards;
  }

  /** Starts a merge of two neighbours on the same nodes, if there are any. */
  start(): void {
    const shards = [...this.shards().values()].filter(({ id }) => !this.isBusy(id));
    const pairs = shards.flatMap((source) =>
      shards.flatMap((target) =>
        validateNeighbours(source, target) === undefined ? [{ source, target }] : [],
      ),
    );
    const pair = pairs[this.#random.below(Math.max(1, pairs.length))];
    if (pair === undefined) return;
    this.#operations += 1;
    const { source, target } = pair;
    this.#merges.push({
      operation: this.#operations,
      source: source.id,
      target: target.id,
      phase: "freeze",
      thawVersion: 0,
      ticks: 0,
    });
  }

  /** @param timeoutTicks - an unfinished merge is rolled back after this many ticks */
  drive(timeoutTicks: number): void {
    for (const merge of [...this.#merges]) {
      merge.ticks += 1;
      const givenUp = this.#random.chance(merge.phase === "merge" ? 0.1 : 0.002);
      if (givenUp || merge.ticks > timeoutTicks) this.#rollBack(merge);
      this.#advance(merge);
      if (this.#random.chance(0.7)) this.#send(merge);
    }
    const late = this.#old[this.#random.below(lateMax)];
    if (late !== undefined && this.#random.chance(0.1)) this.#propose(late.group, late.step);
  }

  #rollBack(merge: Merge): void {
    if (merge.phase !== "freeze" && merge.phase !== "merge") return;
    merge.phase = merge.phase === "freeze" || !this.#rules.sealsFirst ? "thaw" : "seal";
    merge.thawVersion = this.#led(merge.source)?.shard.epoch.version ?? this.#newest(merge.source);
  }

  #newest(group: GroupId): number {
    return this.#cluster.descriptors().get(group)?.epoch.version ?? 0;
  }

  /** Advances the merge according to what the leaders would report. */
  #advance(merge: Merge): void {
    const source = this.#led(merge.source);
    const target = this.#led(merge.target)?.shard;
    const expected = merge.merge?.expected;
    const ended = merge.merge?.source;
    if (expected !== undefined && ended !== undefined && target !== undefined) {
      const past = target.epoch.version > expected.version;
      const took = past && target.epoch.version > ended.epoch.version && covers(target, ended);
      if (took) return this.#recordMerged(merge, target);
      if (past && merge.phase === "merge") this.#rollBack(merge);
      if (past && merge.phase === "seal") merge.phase = "thaw";
    }
    const frozen = source?.machine.frozen;
    if (merge.phase === "freeze" && frozen?.operation === merge.operation && target !== undefined) {
      if (source === undefined || !this.#mayMerge(merge, source.node, frozen.index)) return;
      const { operation } = merge;
      const { index, term, clockMicros } = frozen;
      merge.merge = {
        kind: "merge",
        operation,
        expected: target.epoch,
        source: source.shard,
        index,
        term,
        clockMicros,
      };
      merge.phase = "merge";
    }
    if (merge.phase !== "thaw" || source === undefined) return;
    if (frozen?.operation === merge.operation || source.shard.epoch.version <= merge.thawVersion) return;
    this.rolledBack += 1;
    this.#remove(merge);
  }

  #recordMerged(merge: Merge, target: ShardDescriptor): void {
    invariant(merge.phase !== "thaw", `shard ${merge.source} was merged after its merge was given up`);
    this.retired.set(merge.source, { group: merge.target, version: target.epoch.version });
    this.merged += 1;
    this.#remove(merge);
  }

  #remove(merge: Merge): void {
    this.#merges.splice(this.#merges.indexOf(merge), 1);
  }

  /** Whether the source's replicas have its whole log and the target's replicas are initialised. */
  #mayMerge({ source, target }: Merge, node: NodeId, index: number): boolean {
    const leads = this.#cluster.leaderOf(target);
    const rooted = leads !== undefined && this.#isEverywhere(leads, target, firstLogIndex + 1);
    return rooted && (this.#isEverywhere(node, source, index) || !this.#rules.waitsForAll);
  }

  #isEverywhere(node: NodeId, group: GroupId, index: number): boolean {
    const view = this.#cluster.node(node).host.view(group);
    const machine = this.#cluster.machine(node, group);
    if (view === undefined) return false;
    return (machine?.descriptor?.replicas ?? []).every(
      ({ replicaId }) => replicaId === view.replica || (view.progress.get(replicaId)?.match ?? 0) >= index,
    );
  }

  #led(group: GroupId) {
    const node = this.#cluster.leaderOf(group);
    const machine = node === undefined ? undefined : this.#cluster.machine(node, group);
    const shard = machine?.descriptor;
    if (node === undefined || machine === undefined || shard === undefined) return undefined;
    return { node, machine, shard };
  }

  #send(merge: Merge): void {
    const { operation, target } = merge;
    switch (merge.phase) {
      case "freeze": {
        const expected = this.#led(merge.source)?.shard.epoch;
        if (expected !== undefined)
          this.#propose(merge.source, { kind: "freeze", operation, target, expected }, true);
        return;
      }
      case "merge":
        if (merge.merge !== undefined) this.#propose(target, merge.merge, true);
        return;
      case "seal": {
        const version = merge.merge?.expected.version ?? 0;
        this.#propose(target, { kind: "seal", operation, version }, true);
        return;
      }
      default:
        this.#propose(merge.source, { kind: "thaw", operation, version: merge.thawVersion }, true);
    }
  }

  #propose(group: GroupId, step: MergeStep, keep = false): void {
    if (keep) this.#old.push({ group, step });
    if (this.#old.length > lateMax) this.#old.shift();
    const node = this.#cluster.leaderOf(group);
    if (node !== undefined) this.#cluster.node(node).service.merge(group, step, () => {});
  }

  /** Whether the node still needs its replica of a merged shard (R34). */
  mustKeep(node: NodeId, group: GroupId): boolean {
    const into = this.retired.get(group);
    if (into === undefined || !this.#rules.keepsSources) return false;
    const target = this.#cluster.machine(node, into.group)?.descriptor;
    const keep = target !== undefined && target.epoch.version < into.version;
    if (keep) this.kept += 1;
    return keep;
  }
}

function covers(shard: ShardDescriptor, { start, end }: ShardDescriptor): boolean {
  const from = Buffer.compare(shard.start, start) <= 0;
  const to = shard.end.length === 0 || (end.length > 0 && Buffer.compare(end, shard.end) <= 0);
  return from && to;
}
