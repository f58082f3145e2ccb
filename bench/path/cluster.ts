import { type AssembledNode, assembleNode } from "#node";
import { type GroupId, placementGroup } from "#proto";
import { invariant, seededRandom, silentLogger } from "#runtime";
import { JournaledEngine, type JournalLimits } from "#storage";
import { EventLoop } from "./event-loop.ts";
import { PathFiles } from "./journal-files.ts";
import { MapEngine } from "./map-engine.ts";
import { Network } from "./network.ts";

export interface ClusterOptions {
  /** Defaults to 3. */
  readonly nodes?: number | undefined;
  /** Defaults to hash. */
  readonly partition?: "hash" | "range";
  readonly shards: number;
  readonly syncMs: number;
  /** Whether the keyspace keeps key history. */
  readonly history?: boolean | undefined;
}

/**
 * The socket poll interval, and the network delay. It models the time that a real node is busy between polls,
 * which is what makes a turn carry more than one command.
 */
const pollMs = 0.1;

/**
 * Small limits, so that write-behind, reuse of journal files and log compaction all start before the
 * measurement. A group's log may take 1/32 of the journal, as in production.
 */
const journalLimits: JournalLimits = {
  fileBytes: 128 * 1024,
  journalBytes: 1024 * 1024,
  chunkBytes: 64 * 1024,
  lagBytes: 256 * 1024,
  stateLagBytes: 768 * 1024,
  hotLagBytes: 768 * 1024,
};
const compactLogBytes = journalLimits.journalBytes / 32;

/** The limit in virtual time for each step of forming the cluster. */
const formMsMax = 600_000;

/** One node and its simulated environment. */
export interface Member {
  readonly name: string;
  readonly loop: EventLoop;
  readonly files: PathFiles;
  /** Replaces RocksDB. */
  readonly base: MapEngine;
  readonly node: AssembledNode;
}

/** Nodes in this process, assembled as in production, on the cheapest possible clock, network and disk. */
export class PathCluster {
  readonly network: Network = new Network(pollMs);
  readonly members: readonly Member[];
  /** The CPU time of each member in `timedTurn`, µs. */
  readonly cpuMicros: number[];
  readonly #loops: readonly EventLoop[];
  readonly #options: ClusterOptions;

  /** Returns when every shard has its replicas and the leaders are spread evenly. */
  constructor(options: ClusterOptions) {
    this.#options = options;
    this.#loops = Array.from({ length: options.nodes ?? 3 }, () => new EventLoop(pollMs));
    this.cpuMicros = this.#loops.map(() => 0);
    const members: Member[] = [];
    for (const [at, loop] of this.#loops.entries()) this.#start(`n${at + 1}`, loop, members);
    this.runUntil(() => members.length === this.#loops.length, "every node has joined");
    this.members = members;
    this.runUntil(() => this.#isFormed(), "every shard has its replicas");
    this.#configure();
    this.#spreadLeaders();
  }

  get syncMs(): number {
    return this.#options.syncMs;
  }

  get nowMs(): number {
    return this.#loops[0]?.nowMs() ?? 0;
  }

  /** Runs one iteration of each node's event loop. @returns whether any has run a callback */
  turn(): boolean {
    let hasRun = false;
    for (const loop of this.#loops) if (loop.turn()) hasRun = true;
    return hasRun;
  }

  /** Like `turn`, and charges the process's CPU time to the member whose event loop is running. */
  timedTurn(): void {
    let before = processMicros();
    for (const [at, { loop }] of this.members.entries()) {
      loop.turn();
      const after = processMicros();
      this.cpuMicros[at] = (this.cpuMicros[at] ?? 0) + after - before;
      before = after;
    }
  }

  runFor(durationMs: number): void {
    const untilMs = this.nowMs + durationMs;
    while (this.nowMs < untilMs) this.turn();
  }

  runUntil(holds: () => boolean, what: string): void {
    const untilMs = this.nowMs + formMsMax;
    while (!holds()) {
      invariant(this.nowMs < untilMs, `within ${formMsMax} ms ${what}`);
      for (let i = 0; i < 100; i++) this.turn();
    }
  }

  #start(name: string, loop: EventLoop, members: Member[]): void {
    const { shards, partition = "hash", syncMs, history } = this.#options;
    const kept = history === true ? { historyMs: 86_400_000 } : {};
    const files = new PathFiles(loop, syncMs);
    const base = new MapEngine(loop, syncMs);
    const random = seededRandom(`path/${name}`);
    const engine = new JournaledEngine(base, { files, clock: loop, random, limits: journalLimits });
    const options = {
      name,
      cluster: "path",
      http: `${name}:80`,
      labels: { host: name },
      ...(name === "n1" ? { bootstrap: { shards, replicas: 3, partition, ...kept } } : {}),
      engine,
      wire: this.network.wire(loop),
      clock: loop,
      random,
      logger: silentLogger,
      limits: { compactLogBytes },
      pid: 1,
      version: "0.0.0",
      onFatal: (error: Error) => {
        throw error;
      },
    };
    assembleNode(options, (result) => {
      invariant(result.ok, `${name} is admitted`);
      members.push({ name, loop, files, base, node: result.node });
    });
  }

  /** The members that hold each shard, in the order of the shards' ids. */
  #shards(): (readonly [GroupId, readonly Member[]])[] {
    const holders = new Map<GroupId, Member[]>();
    for (const member of this.members) {
      for (const group of member.node.host.groups())
        holders.set(group, [...(holders.get(group) ?? []), member]);
    }
    return [...holders].filter(([group]) => group !== placementGroup).sort(([a], [b]) => a - b);
  }

  #isFormed(): boolean {
    const isHealthy = ({ node }: Member): boolean =>
      node.ready() && node.host.groups().every((group) => node.host.view(group)?.conf.voters.length === 3);
    if (!this.members.every(isHealthy)) return false;
    const shards = this.#shards();
    return shards.length === this.#options.shards && shards.every(([, holders]) => holders.length === 3);
  }

  /** Disables automatic moves and splits. */
  #configure(): void {
    let taken = false;
    const changes = { rebalance_enabled: false, split_bytes: 2 ** 40, split_qps: 10_000_000 };
    this.members[0]?.node.router.admin(
      { operation: "config.set", parameters: { changes } },
      10_000,
      (outcome) => {
        taken = outcome.kind === "ok";
      },
    );
    this.runUntil(() => taken, "the settings are applied");
  }

  #spreadLeaders(): void {
    const counts = new Map<Member | undefined, number>();
    const wanted = this.#shards().map(([group, holders]) => {
      const [to] = holders.toSorted((a, b) => (counts.get(a) ?? 0) - (counts.get(b) ?? 0));
      counts.set(to, (counts.get(to) ?? 0) + 1);
      return { group, to };
    });
    let askedMs = 0;
    this.runUntil(() => {
      const left = wanted.filter(({ group, to }) => to?.node.host.view(group)?.role !== "leader");
      if (this.nowMs - askedMs < 1_000) return left.length === 0;
      askedMs = this.nowMs;
      for (const { group, to } of left) this.#transfer(group, to);
      return left.length === 0;
    }, "each shard has its assigned leader");
  }

  #transfer(group: GroupId, to: Member | undefined): void {
    const replica = to?.node.host.view(group)?.replica;
    const leader = this.members.find(({ node }) => node.host.view(group)?.role === "leader");
    if (replica !== undefined) leader?.node.host.transferLeader(group, replica);
  }

  /** Stops the nodes, so that their memory can be collected. */
  close(): void {
    for (const { node, base } of this.members) {
      node.kill();
      void base.close();
    }
  }
}

function processMicros(): number {
  const { user, system } = process.cpuUsage();
  return user + system;
}
