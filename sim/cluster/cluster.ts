import {
  compareBytes,
  encodeKey,
  type GroupId,
  hexOf,
  placementGroup,
  type ShardDescriptor,
  tiles,
} from "#proto";
import { invariant } from "#runtime";
import { calmLink, type SimLink } from "#transport/testing";
import { entryOf } from "../checker/entry-of.ts";
import { Violation } from "../checker/violation.ts";
import { AdminDriver } from "../faults/admin-driver.ts";
import { DirectoryCopies } from "../faults/directory-copies.ts";
import { FaultInjector } from "../faults/injector.ts";
import { Links } from "../faults/links.ts";
import type { Endpoint } from "./endpoint.ts";
import { SimNode } from "./sim-node.ts";
import { SimRouter } from "./sim-router.ts";
import type { World } from "./world.ts";

/** A node that exited by itself restarts after this delay. `kvorum dev` does the same, but later. */
const restartAfterMs = 300;

/** All machines of a run, with cluster-wide queries and checks. */
export class SimCluster {
  readonly world: World;
  readonly nodes: SimNode[] = [];
  readonly routers: SimRouter[] = [];
  readonly links: Links;
  readonly copies: DirectoryCopies;
  readonly faults: FaultInjector;
  readonly admin: AdminDriver;
  /** The names of nodes that lost their disk. The cluster must reject them if they return. */
  readonly #wiped = new Set<string>();
  #replacements = 0;
  /** Whether all initial shards have been seen. */
  #isFormed = false;
  #stopping = false;

  constructor(world: World) {
    this.world = world;
    const { network, plan } = world;
    const hosts = (): string[] => this.endpoints.map((host) => host.name);
    this.links = new Links(network, calmLink, hosts);
    this.copies = new DirectoryCopies({
      world,
      links: this.links,
      nodes: () => this.nodes,
      count: (kind) => this.faults.count(kind),
    });
    for (let i = 1; i <= plan.nodes; i++) this.#addNode(`n${i}`, i === 1);
    for (let i = 1; i <= plan.statelessRouters; i++) this.routers.push(new SimRouter(world, `r${i}`));
    this.links.refresh();
    this.admin = new AdminDriver(world, {
      nodes: () => this.nodes,
      shardAt: (number) => this.groupAt(number + 1),
    });
    this.faults = new FaultInjector({
      world,
      links: this.links,
      copies: this.copies,
      nodes: () => this.nodes,
      routers: this.routers,
      leaderOf: (shard) => this.leaderOf(this.groupAt(shard)),
      canLose: (node) => this.#canLose(node),
      replace: (gone) => this.#replace(gone),
      reshape: (reshape) => this.admin.begin(reshape),
      transferLeader: (shard, to) => this.#transferLeader(this.groupAt(shard + 1), to),
    });
  }

  #addNode(name: string, bootstrap: boolean): SimNode {
    const node = new SimNode({
      world: this.world,
      name,
      bootstrap,
      onExit: () => this.#onExit(node),
    });
    this.nodes.push(node);
    return node;
  }

  /** Called when a node exits by itself. */
  #onExit(node: SimNode): void {
    if (this.#stopping) return;
    if (this.#wiped.has(node.name)) {
      this.faults.count("wipedNodeRejected");
      return;
    }
    this.world.clock.after(restartAfterMs, () => node.start());
  }

  #replace(gone: SimNode): void {
    gone.kill({ keep: "all" });
    this.#wiped.add(gone.name);
    this.nodes.splice(this.nodes.indexOf(gone), 1);
    this.#replacements += 1;
    const fresh = this.#addNode(`m${this.#replacements}`, false);
    this.links.refresh();
    fresh.start();
  }

  /**
   * Whether every group keeps a quorum without the disk of `lost`. A voter without data votes too, but cannot
   * lead (R5).
   */
  #canLose(lost: SimNode): boolean {
    const shards = this.nodes
      .map(({ process }) => process?.placement()?.shards)
      .find((seen) => seen !== undefined);
    // A new shard may start with a vacancy, and then survives the loss of no other voter (R31).
    if (shards === undefined || this.admin.mayBeCreating) return false;
    const others = this.nodes.filter((node) => node !== lost);
    if (!this.#placementKeepsQuorum(others)) return false;
    return shards.every(({ id, replicas }) => {
      const voters = replicas.filter(({ role }) => role === "voter" || role === "incoming");
      const left = others.filter((node) => voters.some(({ nodeId }) => nodeId === node.nodeId));
      return left.length * 2 > voters.length && left.some((node) => node.holds(id));
    });
  }

  /**
   * Whether the placement group, which is not a shard, has a quorum on these nodes. It starts with a single
   * voter.
   */
  #placementKeepsQuorum(others: readonly SimNode[]): boolean {
    const conf = this.leaderOf(placementGroup)?.process?.host.view(placementGroup)?.conf;
    if (conf === undefined) return false;
    const held = new Set(others.map((node) => node.process?.host.view(placementGroup)?.replica));
    return [conf.voters, conf.outgoing].every(
      (half) => half.length === 0 || half.filter((replica) => held.has(replica)).length * 2 > half.length,
    );
  }

  #transferLeader(group: GroupId, to: SimNode): void {
    const host = this.leaderOf(group)?.process?.host;
    const view = host?.view(group);
    const id = to.process?.nodeId;
    const target = view?.conf.voters.find(
      (replica) => id !== undefined && to.process?.host.view(group)?.replica === replica,
    );
    if (host !== undefined && target !== undefined) host.transferLeader(group, target);
  }

  /** Whether a machine has lost its disk permanently and been replaced. */
  get hasLostMachines(): boolean {
    return this.#replacements > 0;
  }

  // ---- queries

  get endpoints(): readonly Endpoint[] {
    return [...this.nodes, ...this.routers, ...this.copies.running];
  }

  /** The calls to shards that the routers of the running processes have made. */
  get shardCalls(): number {
    return [...this.nodes, ...this.routers].reduce(
      (sum, { process }) => sum + (process?.router.stats.attempts ?? 0),
      0,
    );
  }

  /** Returns the group at this position, where 0 is placement. Positions past the last group wrap around. */
  groupAt(number: number): GroupId {
    const groups = this.groups;
    return groups[number % Math.max(1, groups.length)] ?? placementGroup;
  }

  get groups(): readonly GroupId[] {
    const all = new Set<GroupId>();
    for (const node of this.nodes) for (const group of node.process?.host.groups() ?? []) all.add(group);
    return [...all].sort((a, b) => a - b);
  }

  leaderOf(group: GroupId): SimNode | undefined {
    let leader: SimNode | undefined;
    let term = -1;
    for (const node of this.nodes) {
      const view = node.process?.host.view(group);
      if (view?.role !== "leader" || view.term <= term) continue;
      leader = node;
      term = view.term;
    }
    return leader;
  }

  shardOf(key: string, name = "default"): GroupId | undefined {
    for (const endpoint of [...this.nodes, ...this.routers]) {
      const routes = endpoint.process?.routes;
      const keyspace = routes?.keyspace(name);
      if (routes === undefined || keyspace === undefined) continue;
      const { partition, slots } = keyspace.descriptor;
      const entry = routes.lookup(
        keyspace,
        encodeKey(new Uint8Array(Buffer.from(key, "latin1")), partition, slots),
      );
      if (entry !== undefined) return entry.shard.id;
    }
    return undefined;
  }

  /** Whether every process is running and ready, and every group has a leader. */
  get isReady(): boolean {
    if (!this.#allProcesses((process) => process.ready())) return false;
    const { groups } = this;
    // After the initial shards exist, splits and merges may change their number.
    this.#isFormed ||= groups.length > this.world.fewestShards;
    return this.#isFormed && groups.every((group) => this.leaderOf(group) !== undefined);
  }

  #allProcesses(holds: (process: { ready(): boolean }) => boolean): boolean {
    return [...this.nodes, ...this.routers].every(({ process }) => process !== undefined && holds(process));
  }

  /** Describes the state of each process and lists the leaderless groups, for failure messages. */
  describeReadiness(): string {
    const processes = [...this.nodes, ...this.routers].map(({ name, process }) =>
      process === undefined ? `${name} down` : `${name} ${process.ready() ? "ready" : "not ready"}`,
    );
    const leaderless = this.groups.filter((group) => this.leaderOf(group) === undefined);
    return `${processes.join(", ")}; groups ${this.groups.join(" ")}; without leader: ${leaderless.join(" ") || "none"}`;
  }

  // ---- expensive checks, run periodically

  /** Checks that replicas of a group at the same applied index have the same, valid state (R38, R142). */
  compareStates(): void {
    const { monitor } = this.world;
    for (const node of this.nodes) {
      if (node.paused) continue;
      for (const group of node.process?.host.groups() ?? []) {
        const state = node.stateOf(group);
        if (state === undefined) continue;
        monitor.check(() => monitor.agreement.state(group, state.applied, state.hash, node.name));
        const broken = node.versionLogViolationOf(group);
        if (broken !== undefined)
          throw new Violation("version logs are whole", `shard ${group} on ${node.name}: ${broken} (R142)`);
      }
    }
  }

  /** Checks that the shards known to the placement leader cover each keyspace without gaps or overlaps. */
  checkTiling(): void {
    for (const { name, process } of this.nodes) {
      const view = process?.placement();
      if (view === undefined) continue;
      const keyspaces = new Map<number, ShardDescriptor[]>();
      for (const shard of view.shards) entryOf(keyspaces, shard.keyspace, () => []).push(shard);
      for (const shards of keyspaces.values()) {
        shards.sort((a, b) => compareBytes(a.start, b.start));
        if (tiles(shards)) continue;
        const ranges = shards.map(({ id, start, end }) => `${id} [${hexOf(start)}, ${hexOf(end)})`).join(" ");
        throw new Violation("shards tile their keyspace", `${name} has ${ranges}`);
      }
    }
  }

  /** Whether all replicas of each group have the same applied index. */
  get isCaughtUp(): boolean {
    return this.groups.every((group) => {
      const applied = new Set<number>();
      for (const node of this.nodes) {
        const view = node.process?.host.view(group);
        if (view !== undefined) applied.add(view.applied);
      }
      return applied.size === 1;
    });
  }

  // ---- phases

  start(): void {
    const random = this.world.random.fork("starts");
    for (const host of [...this.nodes, ...this.routers]) {
      this.world.clock.after(random.below(200), () => host.start());
    }
  }

  setNetwork(link: SimLink): void {
    this.links.setDefault(link);
  }

  /** Ends all faults and restarts the nodes that are down. */
  heal(): void {
    this.setNetwork(calmLink);
    this.faults.heal();
    for (const node of this.nodes) node.start();
  }

  stop(done: () => void): void {
    this.#stopping = true;
    let open = this.nodes.length + this.routers.length;
    invariant(open > 0, "a cluster has at least one node");
    for (const host of [...this.nodes, ...this.routers]) {
      host.stop((left) => {
        if (left > 0) {
          const what = `${host.name} leaked ${left} callbacks`;
          this.world.monitor.report(new Violation("no leaks", what));
        }
        open -= 1;
        if (open === 0) done();
      });
    }
  }
}
