import { encodePlacementCommand, founderReplica, type Placement, spreadShards } from "#placement";
import {
  type AdminResponse,
  addressOf,
  adminMethod,
  adminRequestCodec,
  adminResponseCodec,
  evenBoundaries,
  type GroupId,
  type NodeId,
  placementGroup,
  type Settings,
  type ShardDescriptor,
} from "#proto";
import { invariant, type Random, seededRandom, VirtualClock } from "#runtime";
import type { Change } from "./change.ts";
import { Copies } from "./copies.ts";
import { ModelledCpus } from "./cpu.ts";
import { ModelledGroup, type World } from "./group.ts";
import { type Endpoint, Network } from "./network.ts";
import { build, clusterId, ModelledNode, type NodeSpec } from "./node.ts";
import { PlacementLog } from "./placement-log.ts";
import { RouteSinks } from "./route-sink.ts";

export interface ModelledClusterOptions {
  readonly seed?: number;
  /** Nodes get the ids 1, 2, … and the names n1, n2, … */
  readonly nodes: number | readonly NodeSpec[];
  /** The shards of the default range keyspace: a number up to 65,536, or the nodes of each, leader first. */
  readonly shards: number | readonly (readonly NodeId[])[];
  /** The default is 64 MiB. */
  readonly bytesOf?: (shard: GroupId) => number;
  readonly settings?: Partial<Settings>;
  readonly clock?: VirtualClock;
}

const pollMs = 50;
const adminTimeoutMs = 5_000;
/** A large cluster repeats the initial placement of this many shards per node. */
const plannedShardsPerNode = 30;

/**
 * Real placement on modelled nodes, under a virtual clock. The leader, the state machine, the agents and
 * their messages are the product's. Raft groups, data, disks and CPUs are numbers.
 */
export class ModelledCluster implements World {
  readonly clock: VirtualClock;
  readonly random: Random;
  readonly network: Network;
  readonly log: PlacementLog = new PlacementLog();
  readonly routes: RouteSinks = new RouteSinks();
  readonly copies: Copies = new Copies(this);
  readonly cpus: ModelledCpus;
  readonly nodes: Map<NodeId, ModelledNode> = new Map();
  /** The true state of all groups, including group 0. */
  readonly groups: Map<GroupId, ModelledGroup> = new Map();
  readonly listeners: ((change: Change) => void)[] = [];
  readonly #operator: Endpoint;

  /** All shards exist and have leaders, and n1 leads placement. No time has passed. */
  constructor(options: ModelledClusterOptions) {
    const { nodes, shards, settings = {}, bytesOf = () => 64 * 2 ** 20 } = options;
    this.clock = options.clock ?? new VirtualClock();
    this.random = seededRandom(options.seed ?? 1);
    this.cpus = new ModelledCpus(this.clock);
    this.network = new Network(this.clock);
    this.#operator = this.network.connect("operator");
    for (const spec of typeof nodes === "number" ? Array.from({ length: nodes }, () => ({})) : nodes)
      this.#add(spec);
    this.#found();
    // Modelled shards have no rows to scrub.
    this.#apply({ name: "config.set", changes: { scrub_interval_ms: 0, ...settings } });
    this.#createKeyspace(typeof shards === "number" ? this.#spread(shards) : shards);
    for (const { descriptor } of this.log.state.shards.values())
      this.#open(descriptor, bytesOf(descriptor.id));
  }

  /** The node that leads group 0. */
  get leader(): ModelledNode | undefined {
    const { leader } = this.group(placementGroup);
    return leader && this.node(leader.node.id);
  }

  /** The placement leader's view. */
  get model(): Placement["model"] {
    return this.leader?.placement?.model;
  }

  get shards(): ModelledGroup[] {
    return [...this.groups.values()].filter(({ id }) => id !== placementGroup);
  }

  node(id: NodeId): ModelledNode {
    const node = this.nodes.get(id);
    invariant(node !== undefined, `node ${id} exists`);
    return node;
  }

  group(id: GroupId): ModelledGroup {
    const group = this.groups.get(id);
    invariant(group !== undefined, `group ${id} exists`);
    return group;
  }

  record(change: Change): void {
    for (const listener of this.listeners) listener(change);
  }

  run(ms: number): void {
    this.clock.advance(ms);
  }

  /** Runs until `holds` returns true. @throws Error after `limitMs` of virtual time */
  until(what: string, holds: () => boolean, limitMs = 60_000): void {
    const endMs = this.clock.nowMs() + limitMs;
    while (!holds()) {
      if (this.clock.nowMs() >= endMs) throw new Error(`not within ${limitMs} virtual ms: ${what}`);
      this.run(pollMs);
    }
  }

  /** Adds an empty node and starts it. */
  join(spec: NodeSpec = {}): ModelledNode {
    this.until("a placement leader", () => this.leader !== undefined);
    const node = this.#add(spec);
    const { name, http, labels } = node;
    this.#apply({ name: "node.join", node: name, nonce: name, http, labels, ...build });
    return node;
  }

  /** Runs until a placement leader has responded. The operations are those of `placement/admin/admin.ts`. */
  admin(operation: string, parameters: Record<string, unknown> = {}): AdminResponse {
    let response: AdminResponse = { kind: "not_leader" };
    let isInFlight = false;
    this.until(`the response to ${operation}`, () => {
      if (isInFlight) return false;
      if (response.kind !== "not_leader") return true;
      isInFlight = true;
      this.send(operation, parameters, (result) => {
        isInFlight = false;
        response = result;
      });
      return false;
    });
    return response;
  }

  /** Sends an admin request once. Without a response, `done` receives `not_leader`. */
  send(
    operation: string,
    parameters: Record<string, unknown>,
    done: (response: AdminResponse) => void,
  ): void {
    if (this.leader === undefined) return done({ kind: "not_leader" });
    const body = adminRequestCodec.encode({ operation, parameters });
    this.#operator.call(addressOf(this.leader.id), adminMethod, body, adminTimeoutMs, (result) =>
      done(result.ok ? adminResponseCodec.decode(result.body) : { kind: "not_leader" }),
    );
  }

  #add(spec: NodeSpec): ModelledNode {
    const node = new ModelledNode(this, this.nodes.size + 1, spec);
    this.nodes.set(node.id, node);
    node.start();
    return node;
  }

  #found(): void {
    const founders = [...this.nodes.values()].map(({ id, name, http, labels }) => ({
      id,
      name,
      http,
      labels,
      nonce: name,
    }));
    const terms = { expect: founders.length, shards: 1, replicas: 3, partition: "range", ...build } as const;
    const charter = { secret: "", wallMicros: this.clock.wallMicros(), terms, founders };
    this.log.write((tx) => founderReplica({ clusterId, clusterName: "modelled" }, charter, 1)?.rows(tx));
    const own = this.node(1).placement?.createStateMachine().state.own;
    invariant(own !== undefined, "the first founder is running");
    this.#open(own, 0);
  }

  #spread(shards: number): NodeId[][] {
    const sites = [...this.nodes.values()].map(({ id, labels }) => ({ id, labels, replicas: 0 }));
    const count = Math.min(shards, plannedShardsPerNode * sites.length);
    const planned = spreadShards(sites, count, this.log.state.settings.replicas);
    return Array.from({ length: shards }, (_, at) => planned?.[at % count] ?? []);
  }

  #createKeyspace(placements: readonly (readonly NodeId[])[]): void {
    const { replicas } = this.log.state.settings;
    const bounds = evenBoundaries(2 ** 16, placements.length);
    const keyspace = { keyspace: "default", partition: "range", slots: 0, replicas } as const;
    this.#apply({ name: "keyspace.create", ...keyspace, bounds, placements, reason: "the initial shards" });
    this.#apply({ name: "shards.born", ids: [...this.log.state.shards.keys()] });
  }

  #open(descriptor: ShardDescriptor, bytes: number): void {
    const group = new ModelledGroup(this, descriptor);
    group.bytes = bytes;
    for (const node of group.on) group.createOn(node);
    group.elect(group.on[0]);
  }

  #apply(command: Parameters<typeof encodePlacementCommand>[0]): void {
    const [result] = this.log.apply([encodePlacementCommand(command)]);
    if (result?.ok !== true) throw new Error(`${command.name}: ${result?.detail}`);
  }
}
