/**
 * R133: Redis connections pipeline commands on keys of several shards, under splits, merges and failovers.
 *
 * A writer sets the keys of its *chain*, first to last, to the number of its round. No key is therefore ever
 * ahead of an earlier one, and a reader that gets them last to first must find numbers that do not fall.
 * @module
 */
import { Databases } from "#router/compat";
import { type Random, seededRandom } from "#runtime";
import { Violation } from "../checker/violation.ts";
import { replacing } from "../mutants/mutant.ts";
import type { Plan } from "../plan.ts";
import { pickOne } from "../workload/choices.ts";
import { basePlan, planClockJumps, withFailovers } from "./plan.ts";
import { RedisClient } from "./redis-client.ts";
import type { Focus, FocusedMutant, FocusedRun } from "./run.ts";

const shards = 3;
/** In a range keyspace, the digits and the letters are in different shards. */
const prefixes = ["1", "e", "2", "f", "3", "g", "7", "i", "8", "j"];
/** All connections increment these keys, so that their batches conflict. */
const counters = ["4hits", "hhits"];
/** A pipeline may wait for several timeouts, one after another. */
const pipelineMsMax = 25_000;
const notANumber = "-ERR value is not an integer or out of range";

type Request = Parameters<Databases["perform"]>[1];

/** Sends the operations of the selected batches across shards all at once. */
function racing(selects: (request: Request) => boolean): NonNullable<FocusedMutant["install"]> {
  return () =>
    replacing(
      Databases.prototype,
      "perform",
      (perform) =>
        function (this: Databases, database, request, done) {
          if (request.spansShards !== true || !selects(request))
            return perform.call(this, database, request, done);
          for (const [index, op] of request.ops.entries())
            perform.call(this, database, { ops: [op] }, (outcome) => done(outcome, index));
        },
    );
}

const isRead = ({ ops }: Request): boolean => ops.every(({ kind }) => kind === "get");

export const redisOrder: Focus = {
  name: "redis-order",
  plan,
  phases,
  mutants: [
    {
      name: "pipelined-writes-race",
      about: "R133: the commands of a batch across shards take effect in any order",
      install: racing((request) => !isRead(request)),
    },
    {
      name: "pipelined-gets-race",
      about: "R133: the gets of a batch across shards read their keys once, in any order",
      install: racing(isRead),
    },
    {
      name: "batch-passes-undecided-one",
      about: "R133: a batch across shards starts before the one ahead of it has committed",
      install: () =>
        replacing(
          Databases.prototype,
          "perform",
          (perform) =>
            function (this: Databases, database, request, done) {
              perform.call(this, database, { ...request, onCommitted: undefined }, done);
              request.onCommitted?.();
            },
        ),
    },
    {
      name: "unknown-batch-is-repeated",
      about: "R133: a batch across shards is repeated shard by shard although it may have committed",
      install: () =>
        replacing(
          Databases.prototype,
          "perform",
          (perform) =>
            function (this: Databases, database, request, done) {
              perform.call(this, database, request, (outcome, index) => {
                const isDenied = request.spansShards === true && outcome.kind === "failed";
                done(isDenied ? { ...outcome, outcome: "not_applied" } : outcome, index);
              });
            },
        ),
      runs: { plan: (seed) => withOutage(shortPlan(seed)), phases },
    },
  ],
};

function plan(seed: number): Plan {
  return seed % 3 === 0 ? withOutage(shortPlan(seed)) : shortPlan(seed);
}

function shortPlan(seed: number): Plan {
  const faultMs = 2000;
  const faults = planClockJumps(seededRandom(`redis order/${seed}`), shards, faultMs);
  const base = basePlan(seed, { shards, statelessRouters: 1, faultMs, faults });
  return withFailovers(base, shards, ["reshape", "routerCrash"]);
}

/** No shard has a quorum for longer than a request's timeout, so some commands have an unknown outcome. */
function withOutage(short: Plan): Plan {
  const outage = { kind: "isolate", atMs: short.faultMs / 2, forMs: 6000 } as const;
  const isolations = [0, 1].map((node) => ({ ...outage, target: { node } }));
  return { ...short, faultMs: outage.atMs + outage.forMs + 500, faults: [...short.faults, ...isolations] };
}

async function phases(run: FocusedRun): Promise<void> {
  await run.form();
  const clients = new Clients(run);
  run.startClients("writers", 3, 20, (own) => clients.write(own));
  run.startClients("readers", 3, 20, (own) => clients.read(own));
  await run.injectFaults();
  await run.heal();
  const random = run.world.random.fork("redis");
  for (const check of clients.finalChecks())
    await run.complete("all keys can be read", 15_000, () => check(new RedisClient(run, random)));
}

interface Chain {
  readonly keys: readonly string[];
  /** The last acknowledged number of each key. */
  readonly numbers: number[];
  /** The round whose outcome is unknown. It ends the chain, because its writes may still be applied. */
  unknownRound?: number;
}

/** The increments of one key. */
interface Counter {
  readonly counts: Set<number>;
  unknown: number;
}

class Clients {
  readonly #run: FocusedRun;
  readonly #chains: Chain[] = [];
  readonly #counters = new Map(
    counters.map((key): [string, Counter] => [key, { counts: new Set(), unknown: 0 }]),
  );

  constructor(run: FocusedRun) {
    this.#run = run;
  }

  /** Writes a new chain through one connection, until the load ends or an outcome is unknown. */
  async write(random: Random): Promise<void> {
    const run = this.#run;
    const client = new RedisClient(run, random);
    const name = this.#chains.length;
    const chain: Chain = {
      keys: prefixes.map((prefix) => `${prefix}/${name}`),
      numbers: prefixes.map(() => 0),
    };
    this.#chains.push(chain);
    const text = `5/text${name}`;
    const hasText = (await client.call("SET", text, "x")) === "+OK";
    for (let round = 1; hasText && run.isLoading && chain.unknownRound === undefined; round++) {
      const commands = chain.keys.map((key) => ["SET", key, `${round}`]);
      const insert = (...words: string[]): unknown =>
        commands.splice(random.below(commands.length + 1), 0, words);
      for (let gets = random.below(4); gets > 0; gets--) insert("GET", pickOne(random, chain.keys));
      for (let counts = random.below(3); counts > 0; counts--) insert("INCR", pickOne(random, counters));
      if (random.chance(0.3)) insert("INCR", text);
      this.#checkRound(chain, round, commands, await client.pipeline(commands, pipelineMsMax));
      await run.sleep(random.below(30));
    }
  }

  /** @throws Violation */
  #checkRound(chain: Chain, round: number, commands: string[][], replies: string[] | undefined): void {
    let hasFailed = false;
    for (const [at, [name, key = ""]] of commands.entries()) {
      const reply = replies?.[at] ?? "-TRYAGAIN the connection has ended";
      const fail = (what: string): never => {
        throw new Violation(
          "R133",
          `${name} ${key} ${what}: ${commands.join("; ")} gave ${replies?.join("; ")}`,
        );
      };
      const link = chain.keys.indexOf(key);
      const counter = this.#counters.get(key);
      if (reply.startsWith("-TRYAGAIN")) {
        if (name === "SET") chain.unknownRound = round;
        if (counter !== undefined) counter.unknown += 1;
        this.#run.count("unknown outcomes");
      } else if (reply.startsWith("-CLUSTERDOWN")) {
        hasFailed ||= name !== "GET";
        this.#run.count("commands not applied");
      } else if (name === "GET") {
        if (chain.unknownRound === undefined && numberIn(reply) !== chain.numbers[link])
          fail("has not read the last write before it");
      } else if (hasFailed) fail("has passed a failed write");
      else if (reply === "+OK") chain.numbers[link] = round;
      else if (counter !== undefined) addCount(counter, reply);
      else if (reply !== notANumber || name !== "INCR") fail("has a wrong reply");
    }
    if (chain.numbers.at(-1) === round) this.#run.count("chains written");
  }

  /** Reads recent chains last to first through one connection, in some pipelines beside a write. */
  async read(random: Random): Promise<void> {
    const run = this.#run;
    const client = new RedisClient(run, random);
    while (run.isLoading && this.#chains.length > 0) {
      const chain = pickOne(random, this.#chains.slice(-4));
      const keys = chain.keys.toReversed();
      const acknowledged = chain.numbers.toReversed();
      const commands = keys.map((key) => ["GET", key]);
      if (random.chance(0.3)) commands.push(["SET", "6/reader", "x"]);
      const replies = await client.pipeline(commands, pipelineMsMax);
      if (replies === undefined) return;
      let highest = 0;
      for (const [at, key] of keys.entries()) {
        const number = numberIn(replies[at]);
        if (number === undefined) continue;
        if (number < Math.max(highest, acknowledged[at] ?? 0))
          throw new Violation("R133", `${key} is too old: ${keys.join("; ")} gave ${replies.join("; ")}`);
        highest = number;
      }
      if (highest > (acknowledged[0] ?? 0)) run.count("chains read during a write");
      await run.sleep(random.below(20));
    }
  }

  /** Each returns undefined if its key could not be read. */
  finalChecks(): ((client: RedisClient) => Promise<true | undefined>)[] {
    const expecting = (key: string, holds: (number: number) => boolean) => async (client: RedisClient) => {
      const number = numberIn(await client.call("GET", key));
      if (number === undefined) return undefined;
      if (!holds(number))
        throw new Violation("R133", `${key} ends as ${number}, against its writes' replies`);
      return true as const;
    };
    const links = this.#chains.flatMap(({ keys, numbers, unknownRound }) =>
      keys.map((key, at) => expecting(key, (number) => number === numbers[at] || number === unknownRound)),
    );
    const sums = [...this.#counters].map(([key, { counts, unknown }]) =>
      expecting(key, (number) => number >= counts.size && number <= counts.size + unknown),
    );
    return [...links, ...sums];
  }
}

/** @throws Violation */
function addCount({ counts }: Counter, reply: string): void {
  const count = Number(reply.slice(1));
  if (!reply.startsWith(":") || counts.has(count))
    throw new Violation("R133", `an increment has the reply ${reply}, which is no new count`);
  counts.add(count);
}

/** The number that a `GET` has read: 0 for an absent key, and undefined after an error. */
function numberIn(reply: string | undefined): number | undefined {
  return reply?.startsWith("$") === true ? Number(reply.split(" ")[1] ?? 0) : undefined;
}
