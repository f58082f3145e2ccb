import type { GroupId, NodeId } from "#proto";
import { type Clock, type Random, seededRandom, silentLogger, VirtualClock } from "#runtime";
import type { Engine } from "#storage";
import { type ColdReads, type CrashOptions, MemoryDisk, openCold, openMemory } from "#storage/testing";
import { Mesh, type Transport } from "#transport";
import { SimNetwork } from "#transport/testing";
import { defaultLimits, defaultTiming, type HostLimits } from "../config.ts";
import { Host } from "../host.ts";
import type { HostOptions } from "../options.ts";

/** The base of the in-process test clusters: a virtual clock, a simulated network, and a disk per node. */
export class VirtualCluster<Id> {
  readonly clock: VirtualClock = new VirtualClock();
  readonly random: Random;
  readonly network: SimNetwork;
  readonly disks: Map<Id, MemoryDisk> = new Map();
  /** Fatal errors, by node. `until` and `run` throw them, so a test that expects one must remove it. */
  readonly fatal: Map<Id, Error> = new Map();
  protected boots = 0;

  constructor(seed: number | string, networkLabel = "network") {
    this.random = seededRandom(seed);
    this.network = new SimNetwork({ clock: this.clock, random: this.random.fork(networkLabel) });
  }

  disk(node: Id): MemoryDisk {
    const disk = this.disks.get(node);
    if (disk === undefined) throw new Error(`no disk for node ${node}`);
    return disk;
  }

  /** A view of the cluster's clock whose wall time is off by `skewMicros`. */
  skewedClock(skewMicros: () => number): Clock {
    const { clock } = this;
    return {
      nowMs: () => clock.nowMs(),
      wallMicros: () => clock.wallMicros() + skewMicros(),
      after: (delayMs, run) => clock.after(delayMs, run),
      soon: (run) => clock.soon(run),
      idleMs: () => clock.idleMs(),
    };
  }

  run(ms: number): void {
    this.clock.advance(ms);
    this.throwIfFatal();
  }

  /** Runs until `holds` returns true. @throws Error after `limitMs` of virtual time */
  until(what: string, holds: () => boolean, limitMs = 20_000): void {
    const endMs = this.clock.nowMs() + limitMs;
    while (!holds()) {
      this.throwIfFatal();
      if (!this.clock.step(endMs)) throw new Error(`not within ${limitMs} virtual ms: ${what}`);
    }
  }

  /** Calls `start`, runs until it calls back, and returns the result. */
  wait<T>(what: string, start: (done: (result: T) => void) => void, limitMs?: number): T {
    const results: T[] = [];
    start((result) => results.push(result));
    this.until(what, () => results.length > 0, limitMs);
    return results[0] as T;
  }

  protected throwIfFatal(): void {
    for (const error of this.fatal.values()) throw error;
  }
}

export interface HostClusterOptions {
  readonly nodes?: number;
  readonly limits?: Partial<HostLimits>;
  /** Draws the duration of each sync, in ms. */
  readonly syncDelayMs?: (random: Random) => number;
  /** Makes the reads of a node miss. The object may change while the node runs. */
  readonly coldReads?: (node: NodeId) => ColdReads;
  /** Wraps a host's transport. */
  readonly tap?: (node: NodeId, transport: Transport) => Transport;
  /** Makes the clock of a starting host and its transport. By default they use the cluster's. */
  readonly makeClock?: (node: NodeId, world: Clock) => Clock;
  readonly isCpuBound?: (node: NodeId) => boolean;
  readonly isCold?: (node: NodeId) => boolean;
}

/** Numbered nodes that each run a Raft host. The subclass supplies the state machines. */
export abstract class HostCluster<Options extends HostClusterOptions> extends VirtualCluster<NodeId> {
  /** The hosts of the running nodes. */
  readonly hosts: Map<NodeId, Host> = new Map();
  protected readonly options: Options;
  readonly #meshes: Map<NodeId, Mesh> = new Map();

  constructor(seed: number | string, options: Options) {
    super(seed);
    this.options = options;
  }

  /** Starts a node on its disk. */
  abstract boot(node: NodeId): void;

  host(node: NodeId): Host {
    const host = this.hosts.get(node);
    if (host === undefined) throw new Error(`node ${node} is down`);
    return host;
  }

  transport(node: NodeId): Mesh {
    const mesh = this.#meshes.get(node);
    if (mesh === undefined) throw new Error(`node ${node} is down`);
    return mesh;
  }

  leaderOf(group: GroupId): NodeId | undefined {
    const leaders = [...this.hosts].filter(([, host]) => host.view(group)?.role === "leader");
    leaders.sort(([, a], [, b]) => (b.view(group)?.term ?? 0) - (a.view(group)?.term ?? 0));
    return leaders[0]?.[0];
  }

  protected bootAll(): void {
    const { nodes = 3, syncDelayMs } = this.options;
    for (let node = 1; node <= nodes; node++) {
      const disk = new MemoryDisk();
      const draws = this.random.fork(`disk${node}`);
      if (syncDelayMs !== undefined) disk.faults.syncDelayMs = () => syncDelayMs(draws);
      this.disks.set(node, disk);
      this.boot(node);
    }
  }

  protected openEngine(node: NodeId): Engine {
    const { clock } = this;
    const base = openMemory(this.disk(node), { clock });
    const cold = this.options.coldReads?.(node);
    return cold === undefined ? base : openCold(base, cold, clock, this.random.fork(`reads${node}`));
  }

  /** Connects a node to the network and creates its host, which the caller starts. */
  protected createHost(
    node: NodeId,
    own: Pick<HostOptions, "engine" | "factory"> & Partial<HostOptions>,
  ): Host {
    this.boots += 1;
    const boot = `boot${this.boots}`;
    const clock = this.options.makeClock?.(node, this.clock) ?? this.clock;
    const common = { boot, clock, logger: silentLogger };
    const mesh = new Mesh({
      ...common,
      clusterName: "test",
      clusterId: "0".repeat(32),
      self: String(node),
      wire: this.network.wire(`n${node}`),
    });
    const host = new Host({
      ...common,
      nodeId: node,
      transport: this.options.tap?.(node, mesh) ?? mesh,
      random: this.random.fork(boot),
      timing: defaultTiming,
      limits: { ...defaultLimits, ...this.options.limits },
      onFatal: (error) => this.fatal.set(node, error),
      isCpuBound: () => this.options.isCpuBound?.(node) ?? false,
      isCold: () => this.options.isCold?.(node) ?? false,
      ...own,
    });
    this.#meshes.set(node, mesh);
    this.hosts.set(node, host);
    return host;
  }

  /** Simulates a power failure, which may lose unsynced writes. */
  crash(node: NodeId, keep: CrashOptions["keep"] = "random"): void {
    this.kill(node);
    this.hosts.delete(node);
    void this.transport(node).close();
    this.disk(node).crash(this.random, { keep });
  }

  /** Stops all that runs on a node. */
  protected kill(node: NodeId): void {
    this.host(node).kill();
  }
}
