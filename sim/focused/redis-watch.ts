/**
 * R74: Redis transactions watch keys of several shards while other clients modify them, under splits, merges,
 * failovers and clock jumps.
 * @module
 */
import { type Random, seededRandom } from "#runtime";
import { WriteSet } from "#shard";
import {
  areRivals,
  checkWatchedKeys,
  type Modification,
  modificationsSeenBy,
  type WatchedExec,
} from "../checker/invariants/watched-keys.ts";
import { replacing, rewritingTxns } from "../mutants/mutant.ts";
import type { Plan } from "../plan.ts";
import { pickOne, pickSome, weighted } from "../workload/choices.ts";
import { basePlan, planClockJumps, withFailovers } from "./plan.ts";
import { RedisClient } from "./redis-client.ts";
import type { Focus, FocusedRun } from "./run.ts";

const logKey = "{log}";
/**
 * The keys with the tag share the log's shard, so that some transactions are a single entry. In a range
 * keyspace, the digits are in another shard.
 */
const keys = ["1", "2", "3", "4", "e", "f", "{log}g", "{log}h"];
const shards = 3;

export const redisWatch: Focus = {
  name: "redis-watch",
  plan,
  phases,
  mutants: [
    {
      name: "watch-compares-revisions",
      about: "R74: EXEC commits after a watched key was created and deleted again, or got a new TTL",
      // No change seems to have removed a mark, which leaves only the comparison of revisions.
      install: () => replacing(WriteSet.prototype, "markOf", () => () => 0),
    },
    {
      name: "exec-checks-one-key",
      about: "R74: EXEC checks only the first of its watched keys",
      node: rewritingTxns((txn) => ({ ...txn, if: txn.if.slice(0, 1) })),
    },
  ],
};

function plan(seed: number): Plan {
  const faultMs = 2500;
  const faults = planClockJumps(seededRandom(`redis watch/${seed}`), shards, faultMs);
  const base = basePlan(seed, { shards, statelessRouters: 1, faultMs, faults });
  return withFailovers(base, shards, ["reshape", "routerCrash"]);
}

async function phases(run: FocusedRun): Promise<void> {
  await run.form();
  const random = run.world.random.fork("redis");
  const clients = new Clients(run);
  run.startClients("writers", 3, 200, (own) => clients.modify(own));
  run.startClients("watchers", 5, 40, async (own) => void (await clients.transact(own)));
  await run.injectFaults();
  await run.heal();
  await run.complete("an EXEC commits if no watched key changes", 15_000, async () =>
    (await clients.transact(random)) === "committed" ? true : undefined,
  );
  const log = await run.complete("the log can be read", 15_000, async () => {
    const reply = await new RedisClient(run, random).call("GET", logKey);
    return reply?.startsWith("$") === true ? reply.split(" ") : undefined;
  });
  clients.check(log);
}

class Clients {
  readonly #run: FocusedRun;
  readonly #modifications: Modification[] = [];
  readonly #execs: WatchedExec[] = [];
  #serial = 0;

  constructor(run: FocusedRun) {
    this.#run = run;
  }

  /** All values are equal, and keys are often absent, so that most modifications restore an earlier state. */
  async modify(random: Random): Promise<void> {
    const client = new RedisClient(this.#run, random);
    const key = pickOne(random, keys);
    const ttlMs = `${20 + random.below(300)}`;
    const send = async (what: string, success: string, name: string, ...rest: string[]): Promise<void> => {
      const fromMs = this.#run.nowMs;
      if ((await client.call(name, key, ...rest)) === success) this.#record(key, what, fromMs);
    };
    const kind = weighted(random, {
      set: 2,
      setWithTtl: 3,
      remove: 1,
      createAndRemove: 3,
      newTtl: 1,
      persist: 1,
    });
    if (kind === "set" || kind === "createAndRemove") await send("a write", "+OK", "SET", "v");
    if (kind === "remove" || kind === "createAndRemove") await send("a deletion", ":1", "DEL");
    if (kind === "setWithTtl") await send("a write", "+OK", "SET", "v", "PX", ttlMs);
    if (kind === "newTtl") await send("a change of the TTL", ":1", "PEXPIRE", ttlMs, "NX");
    if (kind === "persist") await send("a change of the TTL", ":1", "PERSIST");
  }

  async transact(random: Random): Promise<WatchedExec["outcome"] | undefined> {
    const run = this.#run;
    const client = new RedisClient(run, random);
    const watched = pickSome(random, keys, 1 + random.below(3));
    if ((await client.call("WATCH", ...watched)) !== "+OK") return undefined;
    const [watchedMs, placesBefore] = [run.nowMs, this.#placesOf(watched)];
    await this.#predictExpiry(client, pickOne(random, watched));
    await run.sleep(random.below(pickOne(random, [5, 50, 200, 600])));

    const name = `x${++this.#serial}`;
    const written = random.chance(0.5) ? [pickOne(random, random.chance(0.7) ? watched : keys)] : [];
    await client.call("MULTI");
    for (const key of written) await client.call("SET", key, "v");
    if ((await client.call("APPEND", logKey, `${name} `)) !== "+QUEUED") return undefined;
    const [calledMs, places] = [run.nowMs, this.#placesOf(watched)];
    const outcome = outcomeOf(await client.call("EXEC"));
    run.note(
      `${name} watched ${watched.join(" ")} from ${watchedMs.toFixed(1)} to ${calledMs.toFixed(1)}: ${outcome}`,
    );
    this.#execs.push({ name, watched, written, watchedMs, calledMs, outcome });
    if (outcome === "committed") for (const key of written) this.#record(key, "a write", calledMs);
    if (outcome === "unknown") return outcome;
    if (new Set(places.shards).size > 1) run.count(`EXECs ${outcome} with watched keys in several shards`);
    if (`${places.shards}` !== `${placesBefore.shards}`) run.count(`EXECs ${outcome} after a split or merge`);
    else if (`${places.leaders}` !== `${placesBefore.leaders}`)
      run.count(`EXECs ${outcome} after a failover`);
    return outcome;
  }

  /** @throws Violation */
  check(log: readonly string[]): void {
    checkWatchedKeys(this.#execs, this.#modifications, log);
    for (const exec of this.#execs.filter(({ outcome }) => outcome === "aborted")) {
      const causes = modificationsSeenBy(exec, this.#modifications).map(({ what }) => what);
      for (const what of new Set(causes)) this.#run.count(`EXECs aborted after ${what}`);
      if (this.#execs.some((other) => other.outcome === "committed" && areRivals(exec, other)))
        this.#run.count("EXECs aborted by a rival");
    }
  }

  /** A key that has a TTL has expired after that time, unless it was modified in another way. */
  async #predictExpiry(client: RedisClient, key: string): Promise<void> {
    const run = this.#run;
    const fromMs = run.nowMs;
    const leftMs = /^:(\d+)$/.exec((await client.call("PTTL", key)) ?? "")?.[1];
    // A shorter TTL may have ended before the `WATCH`.
    if (leftMs === undefined || Number(leftMs) <= run.clockErrorMs) return;
    const toMs = run.nowMs + Number(leftMs) + run.clockErrorMs;
    this.#modifications.push({ key, what: "an expiry", fromMs, toMs });
  }

  #record(key: string, what: string, fromMs: number): void {
    this.#modifications.push({ key, what, fromMs, toMs: this.#run.nowMs });
  }

  #placesOf(watched: readonly string[]): { readonly shards: unknown[]; readonly leaders: unknown[] } {
    const { cluster } = this.#run;
    const groups = watched.map((key) => cluster.shardOf(key));
    return { shards: groups, leaders: groups.map((group) => group && cluster.leaderOf(group)?.name) };
  }
}

/** An error says nothing about the watched keys. */
function outcomeOf(reply: string | undefined): WatchedExec["outcome"] {
  if (reply === "*-1") return "aborted";
  return reply?.startsWith("*") === true ? "committed" : "unknown";
}
