import { Placement, type PlacementDependencies } from "#placement";
import {
  addressOf,
  type DiskCondition,
  type GroupId,
  indivisibilityTexts,
  type NodeCondition,
  type NodeCpu,
  type NodeId,
  placementGroup,
  type ShardRates,
  supportedClusterVersion,
} from "#proto";
import { defaultTiming } from "#raft/host";
import { type Random, seededRandom, silentLogger } from "#runtime";
import { type FreeSpaceLevel, freeSpaceLevelOf } from "#storage";
import { demandOf } from "./cpu.ts";
import type { World } from "./group.ts";
import { ModelledHost } from "./host.ts";
import type { Endpoint } from "./network.ts";
import { averagedMs, leaderPenalties, type ModelledReplica, type Site } from "./replica.ts";
import { applyMergeStep, applySplit, splitKeys } from "./reshape.ts";

export interface NodeSpec {
  readonly labels?: Readonly<Record<string, string>>;
  /** The default is 1 TiB. */
  readonly diskBytes?: number;
  /** The default is one core. */
  readonly capacityCores?: number;
}

export const clusterId: string = "c".repeat(32);
export const build: { readonly version: string; readonly supports: number } = {
  version: "modelled",
  supports: supportedClusterVersion,
};

const bytesPerKey = 1024;
/** A sample of the CPU differs from the truth by up to this share. */
const noiseShare = 0.15;
/** The weight of the first two seconds in an average. */
const filledMin = 0.35;
const conditions = { enough: undefined, low: "low_space", none: "no_space" } as const;

/** A node that runs the real `Placement`, with its agent, on a modelled Raft host, disk and CPU. */
export class ModelledNode implements Site {
  readonly id: NodeId;
  readonly name: string;
  readonly http: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly diskBytes: number;
  readonly replicas: Map<GroupId, ModelledReplica> = new Map();
  bytes = 0;
  /** The size of other programs' files on the disk. */
  foreignBytes = 0;
  /** Whether other programs use all cores of its machine. */
  isContended = false;
  active: Set<GroupId> = new Set();
  readonly #world: World;
  #process:
    | { readonly placement: Placement; readonly host: ModelledHost; readonly endpoint: Endpoint }
    | undefined;
  readonly #noise: Random;
  #cpu = { atMs: 0, cores: 0 };
  #lostAtMs: number | undefined = 0;
  #space: FreeSpaceLevel = "enough";

  constructor(world: World, id: NodeId, { labels = {}, diskBytes = 2 ** 40, capacityCores = 1 }: NodeSpec) {
    world.cpus.add(id, capacityCores);
    this.#noise = seededRandom(`noise/${id}`);
    this.#world = world;
    this.id = id;
    this.name = `n${id}`;
    this.http = `n${id}:7401`;
    this.labels = labels;
    this.diskBytes = diskBytes;
  }

  /** Undefined while the node is dead. */
  get placement(): Placement | undefined {
    return this.#process?.placement;
  }

  get isReachable(): boolean {
    return this.#lostAtMs === undefined;
  }

  get isSuspected(): boolean {
    return (
      this.#lostAtMs !== undefined &&
      this.#world.clock.nowMs() - this.#lostAtMs >= defaultTiming.electionMinMs
    );
  }

  get acceptsCopies(): boolean {
    return this.isReachable && this.#space !== "none";
  }

  get freeBytes(): number {
    return Math.max(0, this.diskBytes - this.bytes - this.foreignBytes);
  }

  get condition(): DiskCondition | undefined {
    return conditions[this.#space];
  }

  get leaderPenalty(): number {
    return leaderPenalties[this.placement?.status.membership === "draining" ? "draining" : this.#space];
  }

  /** Starts a process, unless one is running. */
  start(): void {
    if (this.#process !== undefined) return;
    const endpoint = this.#world.network.connect(addressOf(this.id));
    const host = new ModelledHost(this.#world, this, endpoint.clock);
    const placement = new Placement(this.#dependencies(endpoint, host));
    this.#process = { placement, host, endpoint };
    this.reconnect();
    placement.start();
  }

  kill(): void {
    this.#process?.endpoint.close();
    this.#process = undefined;
    this.isolate();
  }

  /** Cuts the node off from all others. */
  isolate(): void {
    this.#world.network.isolated.add(addressOf(this.id));
    this.#lostAtMs ??= this.#world.clock.nowMs();
    this.#updateGroups();
  }

  reconnect(): void {
    if (this.#process === undefined) return;
    this.#world.network.isolated.delete(addressOf(this.id));
    this.#lostAtMs = undefined;
    this.#updateGroups();
  }

  leadershipChanged(group: GroupId): void {
    const view = this.#process?.host.view(group);
    if (this.placement === undefined || view === undefined) return;
    if (group === placementGroup && view.role === "leader") this.#world.log.beginTerm(this.placement, view);
    this.placement.leadershipChanged(view);
  }

  #updateGroups(): void {
    for (const group of this.#world.groups.values()) if (group.on.includes(this.id)) group.update();
  }

  #dependencies(endpoint: Endpoint, host: ModelledHost): PlacementDependencies {
    const world = this.#world;
    const { name, http, labels } = this;
    return {
      clusterId,
      nodeId: this.id,
      boot: endpoint.boot,
      systemMicros: () => endpoint.clock.wallMicros(),
      steppedMs: () => 0,
      host: () => host,
      engine: world.log.engine,
      transport: endpoint,
      rpc: endpoint,
      joins: { serve: () => {} },
      clock: endpoint.clock,
      logger: silentLogger,
      info: {
        name,
        http,
        labels,
        ...build,
        pid: 1,
        startedAtMs: Math.floor(world.clock.wallMicros() / 1000),
      },
      clusterVersion: build.supports,
      condition: () => this.#measure(),
      shards: this.#shardReporter(),
      orders: {
        initialRows: () => () => {},
        split: (id, split, done) => host.commit(id, (group) => applySplit(world, group, split), done),
        shortenHistory: () => {},
        markScrub: () => {},
        merge: (id, step, done) => host.commit(id, (group) => applyMergeStep(world, group, step), done),
      },
      routes: world.routes.subscribe(endpoint),
      seeds: () => (world.groups.get(placementGroup)?.on ?? [1]).map(addressOf),
      events: {
        onReportDue: () => {},
        onMayWithdraw: () => {},
        onSettings: () => {},
        onClusterVersion: () => {},
        onNodeStatus: () => world.clock.soon(() => this.#updateGroups()),
        onRemoved: () => world.clock.soon(() => this.kill()),
      },
    };
  }

  #measure(): NodeCondition {
    const { freeBytes, diskBytes, bytes } = this;
    const space = freeSpaceLevelOf({ freeBytes, totalBytes: diskBytes }, this.#space);
    if (space !== this.#space) this.#world.clock.soon(() => this.#updateGroups());
    this.#space = space;
    return {
      diskFreeBytes: freeBytes,
      diskTotalBytes: diskBytes,
      bytes,
      fsyncP99Ms: 1,
      ...(this.condition && { ailment: this.condition }),
      cpu: this.#measureCpu(),
    };
  }

  #measureCpu(): NodeCpu {
    const { cores: present, capacityCores } = this.#world.cpus.of(this.id);
    const atMs = this.#world.clock.nowMs();
    const kept = averagedMs / (averagedMs + atMs - this.#cpu.atMs);
    const sample = Math.min(capacityCores, present * (1 + noiseShare * (this.#noise.below(201) / 100 - 1)));
    this.#cpu = { atMs, cores: kept * this.#cpu.cores + (1 - kept) * sample };
    return { cores: this.#cpu.cores, capacityCores, ...(this.isContended && { isContended: true }) };
  }

  /** Like a real replica, it reports its CPU time at the full level soon after a split. */
  ratesOf(replica: ModelledReplica): ShardRates | undefined {
    const { clock, cpus } = this.#world;
    const served = replica.served(clock.nowMs(), cpus.servedShare(this.id));
    if (served === undefined) return undefined;
    return {
      version: replica.group.descriptor.epoch.version,
      writesPerSecond: served.writes,
      readsPerSecond: served.reads,
      sustainedPerSecond: served.sustained,
      cpu: demandOf({ ...served, cost: served.cost / Math.max(filledMin, served.filled) }),
      ...(this.#world.groups.get(replica.group.id)?.load.isOneKey && { indivisible: "one_key" as const }),
    };
  }

  #shardReporter(): PlacementDependencies["shards"] {
    const { replicas } = this;
    return {
      descriptorOf: (id) => replicas.get(id)?.descriptor,
      statsOf: (id) => {
        const { descriptor, bytes = 0 } = replicas.get(id) ?? {};
        return descriptor && { descriptor, bytes, keys: Math.ceil(bytes / bytesPerKey) };
      },
      ratesOf: (id) => {
        const replica = replicas.get(id);
        return replica && this.ratesOf(replica);
      },
      hasSizeLimit: () => false,
      cutsOf: () => undefined,
      historySerialOf: () => undefined,
      historyOf: () => undefined,
      frozenOf: (id) => replicas.get(id)?.group.frozen,
      suggestSplit: (id, request, done) => {
        if (request.by === "load" && this.#world.groups.get(id)?.load.isOneKey === true)
          return done({ kind: "blocked", reason: indivisibilityTexts.one_key });
        const descriptor = replicas.get(id)?.descriptor;
        const boundaries = descriptor === undefined ? [] : splitKeys(descriptor, request);
        done(
          boundaries.length > 0
            ? { kind: "at", boundaries }
            : { kind: "blocked", reason: "the range is too narrow" },
        );
      },
    };
  }
}
