/** The cost of a request by cluster size, with the same load and number of shards per node. @module */
import { seededRandom } from "#runtime";
import { Clients, type Operation, type Routing } from "./clients.ts";
import { type Member, PathCluster } from "./cluster.ts";

export interface ScaleLoad {
  /** Multiples of three. */
  readonly nodes: readonly number[];
  readonly operations: readonly Operation[];
  readonly routings: readonly Routing[];
  /** The least number of rounds. */
  readonly rounds: number;
  readonly syncMs: number;
  readonly log: (line: string) => void;
}

export const clientsPerNode = 64;
const shardsPerThreeNodes = 16;
const keysPerNode = 1_000;
/** Per round. */
const requestsPerNode = 1_000;
/** Small clusters get more rounds, because theirs are short and vary more. */
const nodeRoundsMin = 96;
/** The least number of unmeasured requests of each kind, during which Node compiles the code. */
const warmUpRequestsMin = 24_000;
/** Idle time in virtual ms: first for the groups to quiesce, then for the measurement. */
const [quiesceMs, idleMs] = [1_500, 1_000];

export const costNames = ["cpuMicros", "packets", "turns", "syncs"] as const;
export type CostName = (typeof costNames)[number];
/** One figure for each node. A packet counts at its sender. */
export type NodeCosts = Readonly<Record<CostName, readonly number[]>>;

export interface ScaleCell {
  readonly nodes: number;
  readonly operation: Operation;
  readonly routing: Routing;
  /** Each node's cost per request of the whole cluster, for each round. */
  readonly rounds: readonly NodeCosts[];
  /** The same for each cluster of the control, and then for each round. */
  readonly control: readonly (readonly NodeCosts[])[];
}

export interface IdleCell {
  readonly nodes: number;
  /** The packets that each node sends per second. */
  readonly packetsPerSecond: readonly number[];
}

export interface ScaleResult {
  readonly cells: readonly ScaleCell[];
  readonly idle: readonly IdleCell[];
}

interface Loaded {
  readonly cluster: PathCluster;
  readonly clients: Clients;
}

/**
 * Nodes in one process share a heap and the processor's caches, so each gets slower as they get more
 * numerous, whatever they do. Every size therefore alternates with a control: as many nodes, in independent
 * clusters of three. The routing `copyset` avoids that cost instead: it loads three nodes of the cluster,
 * which include placement's leader, and its control is one cluster of three.
 */
export function measureScale(load: ScaleLoad): ScaleResult {
  const cells: ScaleCell[] = [];
  const idle: IdleCell[] = [];
  for (const nodes of load.nodes) {
    const widest = load.routings.every((routing) => routing === "copyset") ? "copyset" : "leader";
    const subject = start(nodes, widest, load.syncMs, 0);
    const small = Array.from({ length: loadedNodes(nodes, widest) / 3 }, (_, at) =>
      start(3, widest, load.syncMs, at),
    );
    for (const operation of load.operations) {
      for (const routing of load.routings) {
        load.log(`${nodes} nodes: ${operation}, sent to ${routing}`);
        const loaded = loadedNodes(nodes, routing);
        const controls = small.slice(0, loaded / 3);
        const run = (all: readonly Loaded[], perNode = requestsPerNode): NodeCosts[] =>
          runTogether(all, operation, routing, perNode);
        for (const all of [[subject], controls])
          run(all, Math.ceil(Math.max(300, warmUpRequestsMin / loaded)));
        const pairs = Array.from(
          { length: Math.max(load.rounds, Math.ceil(nodeRoundsMin / loaded)) },
          () => [run([subject]), run(controls)] as const,
        );
        const rounds = pairs.flatMap(([own]) => own);
        const control = controls.map((_, at) => pairs.flatMap(([, each]) => each[at] ?? []));
        cells.push({ nodes, operation, routing, rounds, control });
      }
    }
    idle.push({ nodes, packetsPerSecond: idlePackets(subject.cluster) });
    for (const { cluster } of [subject, ...small]) cluster.close();
  }
  return { cells, idle };
}

export function loadedNodes(nodes: number, routing: Routing): number {
  return routing === "copyset" ? 3 : nodes;
}

function start(nodes: number, routing: Routing, syncMs: number, seed: number): Loaded {
  const cluster = new PathCluster({ nodes, shards: (shardsPerThreeNodes * nodes) / 3, syncMs });
  const clients = new Clients(cluster, keysPerNode * nodes, seededRandom(`path/clients/${seed}`));
  clients.fill(routing);
  return { cluster, clients };
}

/** Runs the clusters in lockstep, each until its own requests have completed. @returns the costs of each */
function runTogether(
  all: readonly Loaded[],
  operation: Operation,
  routing: Routing,
  perNode: number,
): NodeCosts[] {
  const runs = all.map(({ cluster, clients }) => {
    const loaded = loadedNodes(cluster.members.length, routing);
    const requests = perNode * loaded;
    const isDone = clients.start(operation, clientsPerNode * loaded, requests, routing);
    return { cluster, requests, isDone, before: totalsOf(cluster) };
  });
  for (let left = runs; left.length > 0; left = left.filter(({ isDone }) => !isDone())) {
    for (const { cluster } of left) cluster.timedTurn();
  }
  return runs.map(({ cluster, requests, before }) => {
    const after = totalsOf(cluster);
    const per = (name: CostName): number[] =>
      after[name].map((value, at) => (value - (before[name][at] ?? 0)) / requests);
    return { cpuMicros: per("cpuMicros"), packets: per("packets"), turns: per("turns"), syncs: per("syncs") };
  });
}

/**
 * Counts the packets that each node of an idle cluster sends per second: heartbeats, reports and their
 * replies.
 */
export function idlePackets(cluster: PathCluster): readonly number[] {
  cluster.runFor(quiesceMs);
  const before = cluster.members.map(packetsOf);
  cluster.runFor(idleMs);
  return cluster.members.map((member, at) => ((packetsOf(member) - (before[at] ?? 0)) * 1000) / idleMs);
}

const packetsOf = ({ node }: Member): number => node.mesh.stats.packetsSent;

function totalsOf({ members, cpuMicros }: PathCluster): NodeCosts {
  return {
    cpuMicros: [...cpuMicros],
    packets: members.map(packetsOf),
    turns: members.map(({ node }) => node.host.stats.turns),
    syncs: members.map(({ files, base }) => files.syncs + base.syncs),
  };
}
