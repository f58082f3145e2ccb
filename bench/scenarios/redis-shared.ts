/** One Redis connection that a Node server shares among its requests, in one shard and in four. @module */
import { join } from "node:path";
import { Redis } from "ioredis";
import { freePorts } from "#test/support";
import { ratioText } from "../report/comparison.ts";
import { median } from "../report/statistics.ts";
import { formatNumber, markdownTable } from "../report/table.ts";
import { checkoutsOf, type Run, start } from "../run.ts";
import { disableSplits } from "../servers/admin.ts";

const callers = 64;
const writeShare = 0.2;
const warmUpMs = 10_000;
const keysPerFill = 100;

/** The calls per second of each turn. */
export interface SharedRates {
  readonly system: string;
  readonly oneShard: readonly number[];
  readonly fourShards: readonly number[];
}

/** @throws Error if a call fails */
export async function measureShared(run: Run): Promise<readonly SharedRates[]> {
  const results: SharedRates[] = [];
  for (const [system, checkout] of checkoutsOf(run)) {
    const one = await connect(run, system, checkout, 1);
    const four = await connect(run, system, checkout, 4);
    const oneShard: number[] = [];
    const fourShards: number[] = [];
    for (let turn = 1; turn <= run.repetitions; turn++) {
      oneShard.push(await rateOf(one, run, run.seconds * 1000));
      fourShards.push(await rateOf(four, run, run.seconds * 1000));
      const rates = [oneShard, fourShards].map((turns) => `${formatNumber(turns.at(-1) ?? 0)}/s`);
      run.log(`${turn}/${run.repetitions} shared connection ${system}: ${rates.join(", ")}`);
    }
    results.push({ system, oneShard, fourShards });
    await run.scope.end();
  }
  return results;
}

/** Starts a cluster that keeps its shards, writes all keys and warms it up. */
async function connect(run: Run, system: string, checkout: string, shards: number): Promise<Redis> {
  const redisPort = await freePorts(1);
  const shape = { shards, redisPort, main: join(checkout, "dist/node/main.js") };
  await disableSplits(await start(run, `${system}-shared-${shards}`, shape));
  const redis = new Redis(redisPort, "127.0.0.1");
  run.scope.defer(() => redis.disconnect());
  const value = "x".repeat(run.valueBytes);
  for (let first = 0; first < run.clientKeys; first += keysPerFill) {
    const length = Math.min(keysPerFill, run.clientKeys - first);
    await redis.mset(new Map(Array.from({ length }, (_, at) => [`key:${first + at}`, value])));
  }
  await rateOf(redis, run, warmUpMs);
  return redis;
}

/** Each caller keeps one call in flight. */
async function rateOf(redis: Redis, { clientKeys, valueBytes }: Run, durationMs: number): Promise<number> {
  const value = "x".repeat(valueBytes);
  const startMs = performance.now();
  let calls = 0;
  const call = async (): Promise<void> => {
    while (performance.now() < startMs + durationMs) {
      const key = `key:${Math.floor(Math.random() * clientKeys)}`;
      const reply = await (Math.random() < writeShare ? redis.set(key, value) : redis.get(key));
      if (reply === null) throw new Error(`${key} is absent`);
      calls += 1;
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
  return calls / ((performance.now() - startMs) / 1000);
}

export function sharedReport(results: readonly SharedRates[]): string {
  const titles = ["calls/s in one shard", "in four", "ratio (range)"];
  return markdownTable(
    [{ title: "one shared connection", align: "left" }, ...titles.map((title) => ({ title }))],
    results.map(({ system, oneShard, fourShards }) => [
      system,
      formatNumber(median(oneShard)),
      formatNumber(median(fourShards)),
      ratioText(fourShards, oneShard),
    ]),
  );
}
