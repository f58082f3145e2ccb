import { ProtocolError } from "#proto";
import type { StepOutcome } from "#router/routing";
import { type Logger, type Random, seededRandom, silentLogger } from "#runtime";
import type { AssembledNode } from "../mod.ts";
import { TestCluster } from "../testing/cluster.ts";
import { damage } from "./damage.ts";
import { type Heard, Wiretap } from "./wiretap.ts";

const names = ["n1", "n2", "n3"];
/** Written in one round, and said again in it. */
const writesARound = 4;
const packetsARound = 60;

export interface FuzzResult {
  readonly packets: number;
  /** Writes that were acknowledged, and read from all nodes in the end. */
  readonly kept: number;
}

/**
 * A cluster that is told its own packets again: damaged, repeated, late, in another order (R40). The seed decides all.
 * Afterwards it must be whole by itself, and whole again after its power was cut, with all that it acknowledged.
 * @throws where it is not
 */
export function fuzzPackets(seed: number, rounds: number): FuzzResult {
  const random = seededRandom(`packets ${seed}`);
  const surprises: unknown[] = [];
  const options = { logger: listening(surprises) };
  const cluster = new TestCluster(names, { shards: 4, replicas: 3, partition: "hash" }, options);
  const tap = new Wiretap(cluster);
  const writes = new Writes(cluster);
  let packets = 0;
  for (let round = 0; round < rounds; round++) {
    // What is heard and damaged may be a write, and then it is another one: none that is checked is among them.
    cluster.until("all writes are answered", () => writes.open === 0);
    tap.listen(200, () => chat(cluster, random));
    for (let i = 0; i < packetsARound; i++) {
      say(tap, pick(tap.heard, random), random);
      packets += 1;
      if (i % (packetsARound / writesARound) === 0)
        writes.begin(`kept/${round}/${i}`, pick([...cluster.nodes.values()], random));
      cluster.clock.advance(random.below(8));
    }
    tap.heard.splice(0, tap.heard.length / 2);
  }
  expectWhole(cluster, writes.acknowledged);
  for (const name of names) cluster.crash(name);
  for (const name of names) cluster.start(name, options);
  expectWhole(cluster, writes.acknowledged);
  if (surprises.length > 0) throw surprises[0];
  return { packets, kept: writes.acknowledged.length };
}

/** What a handler throws is caught and logged; but for bytes that cannot be read it is a bug. */
function listening(surprises: unknown[]): Logger {
  const logger: Logger = {
    ...silentLogger,
    error: (fields) => {
      if ("err" in fields && !(fields.err instanceof ProtocolError)) surprises.push(fields.err);
    },
    child: () => logger,
  };
  return logger;
}

/** Something of everything that nodes say to each other. */
function chat(cluster: TestCluster, random: Random): void {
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

function say(tap: Wiretap, { subject, data }: Heard, random: Random): void {
  const times = random.chance(0.1) ? 5 : 1;
  const packet = random.chance(0.7) ? damage(data, random) : data;
  for (let i = 0; i < times; i++) tap.say(subject, packet);
}

/** Writes whose fate is checked: each key once, with itself as its value. */
class Writes {
  readonly acknowledged: string[] = [];
  /** Not answered yet. */
  open = 0;
  readonly #cluster: TestCluster;

  constructor(cluster: TestCluster) {
    this.#cluster = cluster;
  }

  begin(key: string, through: AssembledNode): void {
    this.open += 1;
    const done = ({ kind }: StepOutcome): void => {
      this.open -= 1;
      if (kind === "put") this.acknowledged.push(key);
    };
    this.#cluster.write(key, key, done, through);
  }
}

function expectWhole(cluster: TestCluster, kept: readonly string[]): void {
  cluster.until("whole", () => cluster.nodes.size === names.length && cluster.isWhole);
  for (const key of kept) {
    for (const node of cluster.nodes.values()) {
      const found = cluster.get(key, node);
      if (found.kind === "found" && Buffer.from(found.stored.value).toString() === key) continue;
      throw new Error(`${key} was acknowledged, but now reads as ${JSON.stringify(found)}`);
    }
  }
  cluster.until("level", () => cluster.isLevel);
}

function pick<T>(from: readonly T[], random: Random): T {
  return from[random.below(from.length)] as T;
}
