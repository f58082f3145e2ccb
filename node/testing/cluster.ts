import { compareBytes, type ShardDescriptor, tiles } from "#proto";
import { VirtualCluster } from "#raft/host/testing";
import { executeOps, type OpOutcome, type ReadOutcome } from "#router/routing";
import { invariant, silentLogger } from "#runtime";
import { MemoryDisk, openMemory } from "#storage/testing";
import type { BootstrapSpec } from "../assembly/options.ts";
import { type AssembledNode, type AssembleOptions, assembleNode } from "../mod.ts";

export interface AdminResult {
  readonly kind: string;
  readonly status?: number;
  readonly code?: string;
  readonly body?: unknown;
}

/** A cluster of complete nodes in one process, with a virtual clock and a simulated network and disks. */
export class TestCluster extends VirtualCluster<string> {
  readonly nodes: Map<string, AssembledNode> = new Map();
  /** Why nodes failed to start. */
  readonly rejections: Map<string, string> = new Map();
  readonly permanentlyRejected: Set<string> = new Set();
  /** Restarted nodes that are still announcing themselves (R1). */
  readonly #restarting = new Set<string>();

  /** With `bootstrap`, starts the nodes and waits until every shard is healthy. The first node bootstraps. */
  constructor(
    names: readonly string[] = [],
    bootstrap?: BootstrapSpec,
    options: Partial<AssembleOptions> = {},
    seed = 11,
  ) {
    super(seed, "net");
    if (bootstrap === undefined) return;
    for (const [i, name] of names.entries()) this.start(name, i === 0 ? { ...options, bootstrap } : options);
    this.until("ready", () => this.nodes.size === names.length && this.isHealthy);
  }

  /** Starts a node, on its previous disk if it has one. */
  start(name: string, options: Partial<AssembleOptions> = {}): void {
    if (this.disks.has(name)) this.#restarting.add(name);
    const disk = this.disks.get(name) ?? new MemoryDisk();
    this.disks.set(name, disk);
    this.boots += 1;
    assembleNode(
      {
        name,
        cluster: "test",
        http: `127.0.0.1:74${name.slice(1).padStart(2, "0")}`,
        labels: {},
        engine: options.engine ?? openMemory(disk, { clock: this.clock }),
        wire: this.network.wire(name),
        clock: this.clock,
        random: this.random.fork(`${name}/${this.boots}`),
        logger: silentLogger,
        pid: 1,
        version: "0.0.0",
        onFatal: (error) => {
          this.nodes.delete(name);
          this.fatal.set(name, error);
        },
        ...options,
      },
      (result) => {
        this.#restarting.delete(name);
        if (result.ok) this.nodes.set(name, result.node);
        else this.rejections.set(name, result.rejection);
        if (!result.ok && result.isPermanent) this.permanentlyRejected.add(name);
      },
    );
  }

  /** Shuts a node down cleanly. */
  stop(name: string): void {
    this.wait<void>(`${name} has stopped`, (done) => this.node(name).stop({ handOver: true }, done));
    this.nodes.delete(name);
    this.disks.get(name)?.crash(this.random, { keep: "all" });
  }

  /** Simulates a power failure. */
  crash(name: string): void {
    this.node(name).kill();
    this.nodes.delete(name);
    this.disks.get(name)?.crash(this.random);
  }

  /** Checks only every 20 ms, because conditions on complete nodes are expensive. */
  override until(what: string, holds: () => boolean, limitMs = 60_000): void {
    const endMs = this.clock.nowMs() + limitMs;
    while (!holds()) {
      this.throwIfFatal();
      if (this.clock.nowMs() >= endMs) throw new Error(`not within ${limitMs} virtual ms: ${what}`);
      this.clock.advance(20);
    }
  }

  get any(): AssembledNode {
    return [...this.nodes.values()][0] as AssembledNode;
  }

  /** Waits for a node that is restarting. */
  node(name: string): AssembledNode {
    this.until(`${name} has restarted`, () => !this.#restarting.has(name));
    const node = this.nodes.get(name);
    if (node === undefined) throw new Error(`${name} is not up`);
    return node;
  }

  /** The cluster model of placement's leader. */
  get model(): AssembledNode["placement"]["model"] {
    return [...this.nodes.values()].find((node) => node.placement.leads)?.placement.model;
  }

  /** The shards of the only keyspace, in key order. They must tile it at all times. */
  shards(): readonly ShardDescriptor[] {
    const all = [...(this.model?.shards.values() ?? [])].map(({ descriptor }) => descriptor);
    all.sort((a, b) => compareBytes(a.start, b.start));
    invariant(tiles(all), "the shards do not tile the keyspace");
    return all;
  }

  get isHealthy(): boolean {
    const { model } = this;
    if (model === undefined || model.shards.size === 0 || this.#restarting.size > 0) return false;
    return (
      [...model.shards.values()].every((s) => s.health === "healthy") &&
      [...this.nodes.values()].every((node) => node.isSettled)
    );
  }

  /** Whether all replicas of each group have the same applied index. */
  get isCaughtUp(): boolean {
    const applied = new Map<number, Set<number>>();
    for (const { host } of this.nodes.values()) {
      for (const group of host.groups()) {
        const indexes = applied.get(group) ?? new Set();
        applied.set(group, indexes.add(host.view(group)?.applied ?? 0));
      }
    }
    return [...applied.values()].every((indexes) => indexes.size === 1);
  }

  admin(
    operation: string,
    parameters: Readonly<Record<string, unknown>> = {},
    through: AssembledNode = this.any,
  ): AdminResult {
    return this.wait(operation, (done) => through.router.admin({ operation, parameters }, 5_000, done));
  }

  /** Returns after every shard has applied it. A `BootstrapSpec` can have `historyMs` instead. */
  setHistory(keepMs: number, keyspace = "default"): void {
    const result = this.admin("keyspaces.patch", { name: keyspace, history_ms: keepMs });
    invariant(result.kind === "ok", `history_ms was not set: ${JSON.stringify(result)}`);
  }

  put(key: string, value: Uint8Array | string = key, through: AssembledNode = this.any): OpOutcome {
    return this.wait(`put ${key}`, (done) => this.write(key, value, done, through));
  }

  /** Starts a put without waiting for its result. */
  write(
    key: string,
    value: Uint8Array | string,
    done: (outcome: OpOutcome) => void,
    through: AssembledNode = this.any,
  ): void {
    const bytes = typeof value === "string" ? Buffer.from(value) : value;
    const put = { kind: "put", key: Buffer.from(key), value: bytes, contentType: "text/plain" } as const;
    executeOps(through.router, { keyspace: "default", ops: [put], timeoutMs: 5_000 }, done);
  }

  get(key: string, through: AssembledNode = this.any): ReadOutcome {
    return this.wait(`get ${key}`, (done) =>
      through.router.read(
        { keyspace: "default", key: Buffer.from(key), consistency: "linearizable", timeoutMs: 5_000 },
        done,
      ),
    );
  }
}
