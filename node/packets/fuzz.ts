import { type Partition, ProtocolError } from "#proto";
import type { OpOutcome } from "#router/routing";
import { type Logger, type Random, seededRandom, silentLogger } from "#runtime";
import type { AssembledNode } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";
import { damage, pick } from "./damage.ts";
import { type Captured, Wiretap } from "./wiretap.ts";

const names = ["n1", "n2", "n3"];
const writesPerRound = 4;
const packetsPerRound = 60;

export interface FuzzResult {
  /** The partition of the default keyspace. */
  readonly partition: Partition;
  readonly packets: number;
  /** Acknowledged writes, each read back from every node at the end. */
  readonly kept: number;
}

/**
 * Replays a cluster's own packets to it: corrupted, duplicated, delayed and reordered (R40). The seed
 * determines the run. The cluster must then become healthy with every acknowledged write, both by itself and
 * after a power failure.
 * @throws Error if it does not
 */
export function fuzzPackets(seed: number, rounds: number): FuzzResult {
  const random = seededRandom(`packets ${seed}`);
  const errors: unknown[] = [];
  const options = { logger: errorCollector(errors) };
  const partition = seed % 2 === 0 ? "range" : "hash";
  const cluster = new TestCluster(names, { shards: 4, replicas: 3, partition }, options);
  const tap = new Wiretap(cluster);
  const writes = new Writes(cluster);
  let packets = 0;
  for (let round = 0; round < rounds; round++) {
    // A captured write may be corrupted into a different one, so no checked write may be in flight during the
    // capture.
    cluster.until("no write is in flight", () => writes.inFlight === 0);
    tap.listen(200, () => generateTraffic(cluster, random));
    for (let i = 0; i < packetsPerRound; i++) {
      send(tap, pick(tap.captured, random), random);
      packets += 1;
      if (i % (packetsPerRound / writesPerRound) === 0)
        writes.start(`kept/${round}/${i}`, pick([...cluster.nodes.values()], random));
      cluster.clock.advance(random.below(8));
    }
    tap.captured.splice(0, tap.captured.length / 2);
  }
  expectHealthy(cluster, writes.acknowledged);
  for (const name of names) cluster.crash(name);
  for (const name of names) cluster.start(name, options);
  expectHealthy(cluster, writes.acknowledged);
  if (errors.length > 0) throw errors[0];
  return { partition, packets, kept: writes.acknowledged.length };
}

/** Collects the errors of handlers, which the node only logs. Any error but a ProtocolError is a bug. */
function errorCollector(errors: unknown[]): Logger {
  const logger: Logger = {
    ...silentLogger,
    error: (fields) => {
      if ("err" in fields && !(fields.err instanceof ProtocolError)) errors.push(fields.err);
    },
    child: () => logger,
  };
  return logger;
}

/** Generates traffic of every kind between the nodes. */
function generateTraffic(cluster: TestCluster, random: Random): void {
  for (const node of cluster.nodes.values()) {
    const key = `chat/${random.below(50)}`;
    cluster.write(key, random.hex(10), () => {}, node);
    const read = {
      keyspace: "default",
      key: Buffer.from(key),
      consistency: "linearizable",
      timeoutMs: 500,
    } as const;
    node.router.read(read, () => {});
    node.routes.refresh();
  }
}

function send(tap: Wiretap, { subject, data }: Captured, random: Random): void {
  const times = random.chance(0.1) ? 5 : 1;
  const packet = random.chance(0.7) ? damage(data, random) : data;
  for (let i = 0; i < times; i++) tap.send(subject, packet);
}

/** The writes that are checked. Each key is written once, with itself as the value. */
class Writes {
  readonly acknowledged: string[] = [];
  /** The number of writes in flight. */
  inFlight = 0;
  readonly #cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  start(key: string, through: AssembledNode): void {
    this.inFlight += 1;
    const done = ({ kind }: OpOutcome): void => {
      this.inFlight -= 1;
      if (kind === "put") this.acknowledged.push(key);
    };
    this.#cluster.write(key, key, done, through);
  }
}

function expectHealthy(cluster: TestCluster, kept: readonly string[]): void {
  cluster.until("healthy", () => cluster.nodes.size === names.length && cluster.isHealthy);
  for (const key of kept) {
    for (const node of cluster.nodes.values()) {
      const found = cluster.get(key, node);
      if (found.kind === "found" && Buffer.from(found.stored.value).toString() === key) continue;
      throw new Error(`${key} was acknowledged, but now reads as ${JSON.stringify(found)}`);
    }
  }
  cluster.until("all replicas have caught up", () => cluster.isCaughtUp);
}
