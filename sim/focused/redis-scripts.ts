/**
 * R127: Redis scripts move amounts between keys of several shards and count on a hot key, through all
 * processes, under splits, merges and failovers.
 * @module
 */
import { type Random, seededRandom } from "#runtime";
import { Violation } from "../checker/violation.ts";
import { rewritingTxns } from "../mutants/mutant.ts";
import type { Plan } from "../plan.ts";
import { pickSome } from "../workload/choices.ts";
import { basePlan, planClockJumps, withFailovers } from "./plan.ts";
import { RedisClient } from "./redis-client.ts";
import type { Focus, FocusedRun } from "./run.ts";

const shards = 3;
/** In a range keyspace, the digits and the letters are in different shards. */
const accounts = ["1", "2", "e", "f"];

/** An absent account has 0, so the sum is always 0. The second account is not declared. */
const transfer = `
local from, to = tonumber(redis.call("GET", KEYS[1]) or 0), tonumber(redis.call("GET", ARGV[1]) or 0)
redis.call("SET", KEYS[1], from - ARGV[2])
return redis.call("SET", ARGV[1], to + ARGV[2])`;
const sum = `
local sum = 0
for _, value in ipairs(redis.call("MGET", unpack(KEYS))) do sum = sum + (value or 0) end
return sum`;
const count = `
local next = (redis.call("GET", KEYS[1]) or 0) + 1
redis.call("SET", KEYS[1], next)
return next`;

export const redisScripts: Focus = {
  name: "redis-scripts",
  plan,
  phases,
  mutants: [
    {
      name: "script-commits-unchecked",
      about: "R127: a script commits although a key has changed since it was read",
      node: rewritingTxns((txn) => ({ ...txn, if: txn.then.length === 0 ? txn.if : [] })),
    },
  ],
};

function plan(seed: number): Plan {
  const faultMs = 2000;
  const faults = planClockJumps(seededRandom(`redis scripts/${seed}`), shards, faultMs);
  const base = basePlan(seed, { shards, statelessRouters: 1, faultMs, faults });
  return withFailovers(base, shards, ["reshape", "routerCrash"]);
}

async function phases(run: FocusedRun): Promise<void> {
  await run.form();
  const random = run.world.random.fork("redis");
  const counts: number[] = [];
  let unknown = 0;
  const increment = async (own: Random, ...words: string[]): Promise<void> => {
    const reply = await new RedisClient(run, own).call(...words);
    if (reply?.startsWith(":") === true) counts.push(Number(reply.slice(1)));
    else if (reply === undefined || reply.startsWith("-TRYAGAIN")) unknown += 1;
  };
  const audit = async (own: Random): Promise<true | undefined> => {
    const reply = await new RedisClient(run, own).call("EVAL", sum, `${accounts.length}`, ...accounts);
    if (reply?.startsWith(":") !== true) return undefined;
    if (reply !== ":0") throw new Violation("R127", `a script has read the sum ${reply.slice(1)}, not 0`);
    run.count("sums read by a script");
    return true;
  };
  run.startClients("counters", 6, 20, (own) => increment(own, "EVAL", count, "1", "hits"));
  run.startClients("plain counters", 1, 20, (own) => increment(own, "INCR", "hits"));
  run.startClients("auditors", 1, 100, async (own) => void (await audit(own)));
  run.startClients("transfers", 3, 100, async (own) => {
    const [from = "", to = ""] = pickSome(own, accounts, 2);
    const reply = await new RedisClient(run, own).call(
      "EVAL",
      transfer,
      "1",
      from,
      to,
      `${1 + own.below(9)}`,
    );
    if (reply === "+OK") run.count("transfers by a script");
  });
  await run.injectFaults();
  await run.heal();
  await run.complete("a script reads all accounts", 15_000, () => audit(random));
  const final = await run.complete("the counter can be read", 15_000, async () => {
    const reply = await new RedisClient(run, random).call("INCRBY", "hits", "0");
    return reply?.startsWith(":") === true ? Number(reply.slice(1)) : undefined;
  });
  if (new Set(counts).size < counts.length)
    throw new Violation("R127", "two increments have returned the same count");
  if (final < counts.length || final > counts.length + unknown)
    throw new Violation(
      "R127",
      `the count is ${final} after ${counts.length} increments and ${unknown} unknown outcomes`,
    );
}
