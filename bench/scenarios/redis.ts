/** Runs `redis-benchmark` against Kvorum, and against a Redis that is configured for durability. @module */
import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { freePorts, root } from "#test/support";
import { comparisonTables } from "../report/comparison.ts";
import type { Headline } from "../report/headlines.ts";
import type { PartResult } from "../report/page.ts";
import { checkoutsOf, type Run, start } from "../run.ts";
import { describeSplits } from "../servers/admin.ts";
import { pruningLeadInMs, setWindow, shortWindowMs, untilPruned } from "../servers/history.ts";
import type { Kvorum } from "../servers/kvorum.ts";
import { cpuUs } from "../servers/proc.ts";
import { redisVersion, startRedis, waitEnvironment } from "../servers/redis.ts";
import { measureShared, sharedReport } from "./redis-shared.ts";

const commands = ["SET", "GET"] as const;
const pipelines = [1, 16] as const;
const clients = 64;
const runLimitMs = 600_000;

/** A server that speaks the Redis protocol. */
interface RedisTarget {
  /** `kvorum`, `baseline` or `redis`. */
  readonly system: string;
  readonly port: number;
  /** Environment variables for redis-benchmark. */
  readonly environment: Readonly<Record<string, string>>;
  pids(): readonly number[];
  assertAlive(): void;
  /** Resolves when the work that follows writes has ended. */
  untilSettled(): Promise<unknown>;
}

interface RedisOptions {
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

export async function measureRedis(run: Run): Promise<PartResult> {
  const cells = commands
    .flatMap((command) => pipelines.map((pipeline) => ({ command, pipeline })))
    .filter(({ command, pipeline }) => run.redisRows.includes(`${command}-${pipeline}`));
  const result = cells.length === 0 ? { report: "" } : await compareServers(run, cells);
  await run.scope.end();
  if (!run.redisRows.includes("shared")) return result;
  return { ...result, report: `${result.report}\n\n${sharedReport(await measureShared(run))}`.trim() };
}

/** Measures each build of Kvorum, and Redis if it is installed. */
async function compareServers(run: Run, cells: readonly Cell[]): Promise<PartResult> {
  const targets: RedisTarget[] = [];
  const clusters = new Map<string, Kvorum>();
  for (const [system, checkout] of checkoutsOf(run)) {
    const port = await freePorts(1);
    const main = join(checkout, "dist/node/main.js");
    const kvorum = await start(run, system, { layout: "range", shards: 1, redisPort: port, main });
    await setWindow(kvorum, shortWindowMs);
    clusters.set(system, kvorum);
    targets.push({ ...kvorum, system, port, environment: {}, untilSettled: () => untilPruned(kvorum) });
  }
  if (redisVersion() !== undefined) {
    const redis = await startRedis(join(run.directory, "redis"), run.scope);
    const environment = waitEnvironment(root, run.directory);
    targets.push({ ...redis, system: "redis", environment, untilSettled: () => Promise.resolve() });
  }
  const samples = await measureCells(targets, cells, { ...run, requests: run.redisRequests });
  for (const [system, kvorum] of clusters) run.log(`${system}: ${await describeSplits(kvorum)}`);
  return { report: redisReport(samples), headlines: redisHeadlines(samples) };
}

/** Measures the servers back to back in alternating order, so that the machine's drift affects all alike. */
async function measureCells(
  targets: readonly RedisTarget[],
  cells: readonly Cell[],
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
    for (const cell of cells)
      for (const target of order) {
        const { command, pipeline } = cell;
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

function redisReport(samples: readonly RedisSample[]): string {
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
