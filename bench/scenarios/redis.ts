/** Runs `redis-benchmark` against Kvorum, and against a Redis that is configured for durability. @module */
import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { comparisonTables } from "../report/comparison.ts";
import type { Headline } from "../report/headlines.ts";
import { pruningLeadInMs } from "../servers/history.ts";
import { cpuUs } from "../servers/proc.ts";

const commands = ["SET", "GET"] as const;
const pipelines = [1, 16] as const;
const clients = 64;
const runLimitMs = 600_000;

/** A server that speaks the Redis protocol. */
export interface RedisTarget {
  readonly system: "kvorum" | "redis";
  readonly port: number;
  /** Environment variables for redis-benchmark. */
  readonly environment: Readonly<Record<string, string>>;
  pids(): readonly number[];
  assertAlive(): void;
  /** Resolves when the work that follows writes has ended. */
  untilSettled(): Promise<unknown>;
}

export interface RedisOptions {
  readonly repetitions: number;
  /** Per measurement. */
  readonly requests: number;
  readonly keys: number;
  readonly valueBytes: number;
  readonly log: (line: string) => void;
}

interface Cell {
  readonly command: (typeof commands)[number];
  readonly pipeline: (typeof pipelines)[number];
}

export interface RedisSample extends Cell {
  readonly system: RedisTarget["system"];
  readonly perSecond: number;
  /** The latency of a whole pipeline. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly serverCpuUs: number;
}

/** Measures the servers back to back in alternating order, so that the machine's drift affects all alike. */
export async function measureRedis(
  targets: readonly RedisTarget[],
  options: RedisOptions,
): Promise<readonly RedisSample[]> {
  const samples: RedisSample[] = [];
  // Creates nearly all keys and warms the servers up.
  const filling = { ...options, requests: 2 * options.keys };
  for (const target of targets) {
    await measure(target, { command: "SET", pipeline: 16 }, filling);
    await target.untilSettled();
  }
  for (let repetition = 1; repetition <= options.repetitions; repetition++) {
    const order = repetition % 2 === 0 ? targets.toReversed() : targets;
    for (const command of commands)
      for (const pipeline of pipelines)
        for (const target of order) {
          const cell = { command, pipeline };
          if (command === "SET") await leadIn(target, cell, options);
          const sample = await measure(target, cell, options);
          await target.untilSettled();
          samples.push(sample);
          const rate = `${Math.round(sample.perSecond)}/s  p50 ${sample.p50Ms} ms`;
          options.log(
            `${repetition}/${options.repetitions} ${command} × ${pipeline} ${target.system}: ${rate}`,
          );
        }
  }
  return samples;
}

/** redis-benchmark has no time limit, so short runs follow each other. */
async function leadIn(target: RedisTarget, cell: Cell, options: RedisOptions): Promise<void> {
  const short = { ...options, requests: Math.ceil(options.requests / 10) };
  for (const endMs = performance.now() + pruningLeadInMs; performance.now() < endMs;)
    await measure(target, cell, short);
}

async function measure(target: RedisTarget, cell: Cell, options: RedisOptions): Promise<RedisSample> {
  const { system, port, environment, pids } = target;
  const { requests, keys, valueBytes } = options;
  const flags = {
    "-p": port,
    "-t": cell.command.toLowerCase(),
    "-c": clients,
    "-P": cell.pipeline,
    "-n": requests,
    "-r": keys,
    "-d": valueBytes,
  };
  const before = cpuUs(pids());
  const { stdout } = await promisify(execFile)(
    "redis-benchmark",
    [...Object.entries(flags).flat().map(String), "--csv"],
    { env: { ...process.env, ...environment }, timeout: runLimitMs },
  );
  const serverCpuUs = (cpuUs(pids()) - before) / requests;
  target.assertAlive();
  return { system, ...cell, ...figuresIn(stdout, cell.command), serverCpuUs };
}

/** @throws Error if a request failed or the figures are missing */
export function figuresIn(csv: string, command: string): Pick<RedisSample, "perSecond" | "p50Ms" | "p99Ms"> {
  const line = csv.split("\n").find((one) => one.startsWith(`"${command}"`));
  const [, perSecond, , , p50Ms, , p99Ms] = (line ?? "")
    .split(",")
    .map((field) => Number(field.slice(1, -1)));
  if (/error/i.test(csv) || perSecond === undefined || p50Ms === undefined || p99Ms === undefined)
    throw new Error(`redis-benchmark failed:\n${csv}`);
  return { perSecond, p50Ms, p99Ms };
}

export function redisReport(samples: readonly RedisSample[]): string {
  return comparisonTables(samples, {
    title: "command, pipeline",
    nameOf: ({ command, pipeline }) => `${command}, ${pipeline}`,
    figures: [{ title: "server CPU µs/call", of: ({ serverCpuUs }) => serverCpuUs }],
  });
}

/** SET without a pipeline. */
export function redisHeadlines(samples: readonly RedisSample[]): readonly Headline[] {
  const sets = samples.filter(({ command, pipeline }) => command === "SET" && pipeline === 1);
  const ratesOf = (of: RedisSample["system"]): number[] =>
    sets.filter(({ system }) => system === of).map(({ perSecond }) => perSecond);
  const peer = { name: "Redis", turns: ratesOf("redis") };
  return [{ title: "Writes through the Redis protocol", unit: "a second", turns: ratesOf("kvorum"), peer }];
}
