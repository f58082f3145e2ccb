import {
  type AdminResponse,
  addressOf,
  adminMethod,
  adminRequestCodec,
  adminResponseCodec,
  type ClusterId,
  confContextCodec,
  decode,
  descriptorFields,
  encode,
  type GroupId,
  groupRow,
  metaTags,
  type NodeId,
  placementGroup,
  previousClusterVersion,
  type ReplicaDescriptor,
  type RouteDelta,
  type RouteTable,
  type RouteVersion,
  readDescriptor,
  replicasOfConf,
  routeDeltaCodec,
  type ShardDescriptor,
} from "#proto";
import type { ConfChange, ConfState, Entry } from "#raft/core";
import { defaultLimits, defaultTiming, type GroupView, Host, type StateMachine } from "#raft/host";
import { VirtualCluster } from "#raft/host/testing";
import { silentLogger } from "#runtime";
import type { Engine, OverlayBatch, Range } from "#storage";
import { MemoryDisk, openMemory } from "#storage/testing";
import { JoinExchange, Mesh, Rpc } from "#transport";
import { jobView, operationView } from "../admin/views/views.ts";
import { type JoinOutcome, requestToJoin } from "../agent/join.ts";
import type { PlacementDependencies } from "../dependencies.ts";
import { Placement } from "../placement.ts";
import type { KeyspaceSpec } from "../state/records.ts";
import { bootstrapNodeId, bootstrapReplica } from "./sole-founder.ts";

/**
 * Runs several nodes with real Raft hosts, transports and placement in one process, under a virtual clock.
 * Shards are stubs that hold only their descriptor.
 * @module
 */

const clusterName = "test";
const clusterId: ClusterId = "c".repeat(32);

class BareShard implements StateMachine {
  readonly #engine: Engine;
  readonly #row: Uint8Array;
  readonly #group: GroupId;
  descriptor: ShardDescriptor | undefined;

  constructor(engine: Engine, group: GroupId) {
    this.#engine = engine;
    this.#group = group;
    this.#row = groupRow(metaTags.shardState, group);
  }

  encodeEntry(): Uint8Array {
    return new Uint8Array(1);
  }

  apply(): readonly unknown[] {
    return [undefined];
  }

  applyConfChange(_entry: Entry, change: ConfChange, conf: ConfState, tx: OverlayBatch): boolean {
    if (this.descriptor === undefined) return false;
    const { epoch } = this.descriptor;
    const context = change.context.length === 0 ? undefined : confContextCodec.decode(change.context);
    if (context !== undefined && context.expectedConfVersion !== epoch.confVersion) return false;
    const replicas = replicasOfConf(conf, this.descriptor.replicas, context?.replicas ?? []);
    if (replicas === undefined) return false;
    const next = { ...this.descriptor, replicas, epoch: { ...epoch, confVersion: epoch.confVersion + 1 } };
    this.descriptor = next;
    tx.put("meta", this.#row, encode(descriptorFields(next)));
    return true;
  }

  snapshotRanges(): readonly Range[] {
    return [{ family: "meta", start: this.#row, end: groupRow(metaTags.shardState, this.#group + 1) }];
  }

  load(): void {
    const row = this.#engine.get("meta", this.#row);
    this.descriptor = row === undefined ? undefined : readDescriptor(decode(row));
  }

  nodeOf(replica: number): NodeId | undefined {
    return this.descriptor?.replicas.find((r: ReplicaDescriptor) => r.replicaId === replica)?.nodeId;
  }

  leadershipChanged(_view: GroupView): void {}

  closed(): void {}
}

/** A minimal route cache that applies deltas. */
class Routes {
  table: RouteTable | undefined;
  deltas = 0;

  version(): RouteVersion {
    return this.table?.version ?? { term: 0, sequence: 0 };
  }

  take({ base, table, removedShards }: RouteDelta): void {
    const { term, sequence } = this.version();
    if (base.term !== term || base.sequence !== sequence) return;
    const changed = new Set([...removedShards, ...table.routes.map((route) => route.shard.id)]);
    const kept = (this.table?.routes ?? []).filter((route) => !changed.has(route.shard.id));
    this.table = { ...table, routes: [...kept, ...table.routes].sort((a, b) => a.shard.id - b.shard.id) };
    this.deltas += 1;
  }
}

export interface OperationBody {
  readonly id: string;
  readonly kind: string;
  readonly state: string;
  readonly reason: string;
  readonly detail?: string;
  readonly blocked_by?: string;
  readonly progress: number;
  readonly eta_ms: number;
  readonly steps_done: number;
  readonly steps_total: number;
  readonly steps?: readonly { shard: number; action: string; from: string; to: string; state: string }[];
}

export interface TestNode {
  readonly name: string;
  readonly nodeId: NodeId;
  readonly host: Host;
  readonly rpc: Rpc;
  readonly mesh: Mesh;
  readonly engine: Engine;
  readonly placement: Placement;
  readonly routes: Routes;
  readonly shards: Map<GroupId, BareShard>;
  removed?: string;
}

type OwnParts = Pick<PlacementDependencies, "info" | "condition" | "shards" | "orders" | "routes">;

/** Builds the dependencies that describe a node and its shards. */
function ownPartsOf(
  name: string,
  shards: ReadonlyMap<GroupId, BareShard>,
  routes: Routes,
  supports: number,
): OwnParts {
  return {
    info: {
      name,
      http: `${name}:7401`,
      labels: {},
      pid: 1,
      version: "0.1.0",
      startedAtMs: 1_700_000_000_000,
      supports,
    },
    condition: () => ({ diskFreeBytes: 1e9, diskTotalBytes: 2e9, bytes: 100, fsyncP99Ms: 1 }),
    shards: {
      descriptorOf: (group) => shards.get(group)?.descriptor,
      statsOf: (group) => {
        const descriptor = shards.get(group)?.descriptor;
        if (descriptor === undefined) return undefined;
        return { descriptor, bytes: 1_000, keys: 10 };
      },
      ratesOf: (group) => {
        const version = shards.get(group)?.descriptor?.epoch.version;
        return version === undefined
          ? undefined
          : { version, writesPerSecond: 1, readsPerSecond: 2, sustainedPerSecond: 3 };
      },
      hasSizeLimit: () => false,
      cutsOf: () => undefined,
      historySerialOf: () => undefined,
      historyOf: () => undefined,
      frozenOf: () => undefined,
      suggestSplit: (_group, _request, done) => done({ kind: "blocked", reason: "the shard is empty" }),
    },
    orders: {
      initialRows: (shard) => (tx) =>
        tx.put("meta", groupRow(metaTags.shardState, shard.id), encode(descriptorFields(shard))),
      split: () => {},
      shortenHistory: () => {},
      markScrub: () => {},
      merge: () => {},
    },
    routes: {
      version: () => routes.version(),
      placementLeader: () => routes.table?.placementLeader,
      take: (delta) => routes.take(delta),
      published: () => routes.table?.routes ?? [],
    },
  };
}

export class PlacementHarness extends VirtualCluster<string> {
  readonly nodes: Map<string, TestNode> = new Map();
  readonly ids: Map<string, NodeId> = new Map();
  readonly wallSkewMicros: Map<string, number> = new Map();
  readonly #spec: KeyspaceSpec;
  /** The cluster version that all nodes support. */
  readonly #version: number;

  constructor(options: { seed?: number; defaultKeyspace?: Partial<KeyspaceSpec>; version?: number } = {}) {
    super(options.seed ?? 1);
    this.#spec = { shards: 16, replicas: 3, partition: "hash", ...options.defaultKeyspace };
    this.#version = options.version ?? previousClusterVersion;
  }

  /** Starts the first node of the cluster. */
  bootstrap(name: string): TestNode {
    this.disks.set(name, new MemoryDisk());
    this.ids.set(name, bootstrapNodeId);
    const node = this.start(name, true);
    const init = bootstrapReplica({
      clusterId,
      clusterName,
      defaultKeyspace: this.#spec,
      node: {
        name,
        http: `${name}:7401`,
        labels: {},
        version: "0.1.0",
        supports: this.#version,
        nonce: `nonce-${name}`,
      },
      wallMicros: this.clock.wallMicros(),
    });
    node.host.create(init, () => {});
    return node;
  }

  /** Requests to join. If the node is admitted, it is started before `outcome` is called. */
  join(name: string, nonce: string = `nonce-${name}`, outcome: (o: JoinOutcome) => void = () => {}): void {
    const wire = this.network.wire(`joiner-${name}-${this.boots++}`);
    const self = `x${this.random.hex(8)}`;
    const joins = new JoinExchange({ clusterName, self, wire, logger: silentLogger });
    const request = {
      nonce,
      name,
      http: `${name}:7401`,
      labels: {},
      version: "0.1.0",
      supports: this.#version,
    };
    requestToJoin({ joins, clock: this.clock }, request, 20_000, (result) => {
      joins.close();
      void wire.close();
      if (result.kind === "joined" && !this.nodes.has(name)) {
        this.disks.set(name, new MemoryDisk());
        this.ids.set(name, result.nodeId);
        this.start(name, true);
      }
      outcome(result);
    });
  }

  /** Starts or restarts a node that has an id. */
  start(name: string, isFirstRun = false): TestNode {
    const nodeId = this.ids.get(name);
    const disk = this.disks.get(name);
    if (nodeId === undefined || disk === undefined) throw new Error(`${name} has no id`);
    this.boots += 1;
    const boot = `boot${this.boots}`;
    const clock = this.skewedClock(() => this.wallSkewMicros.get(name) ?? 0);
    const engine = openMemory(disk, { clock });
    const wire = this.network.wire(name);
    const self = addressOf(nodeId);
    const mesh = new Mesh({ clusterName, clusterId, self, boot, wire, clock, logger: silentLogger });
    const rpc = new Rpc({ transport: mesh, boot, clock, logger: silentLogger });
    const joins = new JoinExchange({ clusterName, self, wire, logger: silentLogger });
    const shards = new Map<GroupId, BareShard>();
    const routes = new Routes();
    mesh.handle("event", (_from, body) => routes.take(routeDeltaCodec.decode(body)));
    const ref: { node?: TestNode } = {};
    const network = { transport: mesh, rpc, joins };
    const base = { clusterId, nodeId, boot, engine, clock, logger: silentLogger, ...network };
    const placement: Placement = new Placement({
      ...base,
      ...ownPartsOf(name, shards, routes, this.#version),
      clusterVersion: this.#version,
      systemMicros: () => clock.wallMicros(),
      steppedMs: () => 0,
      host: () => host,
      seeds: () => [...this.ids.values()].map(addressOf),
      events: {
        onReportDue: () => {},
        onMayWithdraw: () => {},
        onSettings: () => {},
        onClusterVersion: () => {},
        onNodeStatus: ({ membership, clockBad }) => {
          if (clockBad || membership === "draining") host.drain();
          else host.undrain();
        },
        onRemoved: (detail) => {
          if (ref.node !== undefined) ref.node.removed = detail;
        },
      },
    });
    const host: Host = new Host({
      ...base,
      random: this.random.fork(boot),
      isFirstRun,
      timing: defaultTiming,
      limits: defaultLimits,
      factory: {
        make: (group) => {
          if (group === placementGroup) return placement.createStateMachine();
          const shard = new BareShard(engine, group);
          shards.set(group, shard);
          return shard;
        },
      },
      onFatal: (error) => this.fatal.set(name, error),
      onLeadershipChange: (view) => placement.leadershipChanged(view),
    });
    host.start();
    placement.start();
    ref.node = { name, nodeId, host, rpc, mesh, engine, placement, routes, shards };
    this.nodes.set(name, ref.node);
    return ref.node;
  }

  /** Simulates a power failure. */
  crash(name: string): void {
    const node = this.node(name);
    node.placement.stop();
    node.host.kill();
    node.rpc.close();
    void node.mesh.close();
    this.disks.get(name)?.crash(this.random);
    this.nodes.delete(name);
  }

  node(name: string): TestNode {
    const node = this.nodes.get(name);
    if (node === undefined) throw new Error(`${name} is not running`);
    return node;
  }

  leader(): TestNode | undefined {
    return [...this.nodes.values()].find((node) => node.placement.leads);
  }

  /** Like `until`, but checks only every 50 ms. Use it for expensive conditions. */
  poll(what: string, holds: () => boolean, limitMs = 60_000): void {
    const endMs = this.clock.nowMs() + limitMs;
    while (!holds()) {
      if (this.clock.nowMs() >= endMs) throw new Error(`not within ${limitMs} virtual ms: ${what}`);
      this.run(50);
    }
  }

  /** Starts a cluster and waits until the default keyspace is healthy and placement has its voters. */
  cluster(names: readonly string[] = ["n1", "n2", "n3"]): void {
    const [first = "n1", ...others] = names;
    this.bootstrap(first);
    for (const name of others) this.join(name);
    this.until("a healthy cluster", () => {
      const model = this.leader()?.placement.model;
      if (model === undefined || model.shards.size === 0) return false;
      const voters = Math.min(3, names.length);
      const settled = model.placement.descriptor.replicas.filter((r) => r.role === "voter").length >= voters;
      return (
        settled && [...model.shards.values()].every((shard) => shard.health === "healthy" && !shard.creation)
      );
    });
  }

  admin(operation: string, parameters: Record<string, unknown> = {}, at?: string): AdminResponse {
    const caller = at === undefined ? this.leader() : this.node(at);
    if (caller === undefined) throw new Error("no placement leader");
    const body = adminRequestCodec.encode({ operation, parameters });
    return this.wait(`the response to ${operation}`, (done) =>
      caller.rpc.call(caller.mesh.self, adminMethod, body, 10_000, (result) => {
        if (!result.ok) throw new Error(`admin: ${result.reason}`);
        done(adminResponseCodec.decode(result.body));
      }),
    );
  }

  /** Sends an admin request and ignores the response. */
  send(operation: string, parameters: Record<string, unknown>): void {
    const caller = this.leader();
    const body = adminRequestCodec.encode({ operation, parameters });
    caller?.rpc.call(caller.mesh.self, adminMethod, body, 5_000, () => {});
  }

  /** Starts an operation and returns it after it has ended. */
  operation(operation: string, parameters: Record<string, unknown> = {}, limitMs = 60_000): OperationBody {
    const { operation: id } = this.adminOk<{ operation: string }>(operation, parameters);
    let body: OperationBody | undefined;
    this.poll(
      `the end of ${operation}`,
      () => {
        body = this.operationBody(id);
        return body !== undefined && body.state !== "running";
      },
      limitMs,
    );
    return body as OperationBody;
  }

  /** Reads an operation or job directly from the placement leader's model. */
  operationBody(id: string): OperationBody | undefined {
    const model = this.leader()?.placement.model;
    if (model === undefined) return undefined;
    const operation = model.state.operations.get(Number(id));
    if (operation !== undefined) return operationView(model, operation) as unknown as OperationBody;
    const job = model.state.jobs.get(Number(id));
    return job === undefined ? undefined : (jobView(model, job, { steps: true }) as unknown as OperationBody);
  }

  /** Whether nothing is running and every group is healthy and has only voters. */
  get isStable(): boolean {
    const model = this.leader()?.placement.model;
    if (model === undefined) return false;
    const { operations, jobs } = model.state;
    if ([...operations.values(), ...jobs.values()].some((row) => row.state === "running")) return false;
    return [model.placement, ...model.shards.values()].every(
      (group) =>
        group.health === "healthy" &&
        group.creation === undefined &&
        group.descriptor.replicas.every((r) => r.role === "voter"),
    );
  }

  /** The replicas on running nodes that no membership includes. */
  get orphans(): string[] {
    const model = this.leader()?.placement.model;
    return [...this.nodes.values()].flatMap((node) =>
      node.host.groups().flatMap((group) => {
        const descriptor = group === placementGroup ? model?.state.own : model?.shards.get(group)?.descriptor;
        const replica = node.host.view(group)?.replica;
        const belongs = descriptor?.replicas.some((r) => r.replicaId === replica && r.nodeId === node.nodeId);
        return belongs === true ? [] : [`${node.name}: replica ${replica} of ${group}`];
      }),
    );
  }

  /** Returns the names of the nodes that hold a group's replicas. */
  on(group: GroupId): string[] {
    const model = this.leader()?.placement.model;
    const descriptor = group === placementGroup ? model?.state.own : model?.shards.get(group)?.descriptor;
    const names = new Map([...this.ids].map(([name, id]) => [id, name]));
    return (descriptor?.replicas ?? []).map((r) => names.get(r.nodeId) ?? String(r.nodeId)).sort();
  }

  /** Sends an admin request that must succeed, and returns the response body. */
  adminOk<T = Record<string, unknown>>(operation: string, parameters: Record<string, unknown> = {}): T {
    const response = this.admin(operation, parameters);
    if (response.kind !== "ok") throw new Error(`${operation}: ${JSON.stringify(response)}`);
    return response.body as T;
  }
}
