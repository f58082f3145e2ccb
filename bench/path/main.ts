/**
 * `npm run bench:path`: deterministic counts of what a request costs between the router and the engine.
 * @module
 */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command, CommanderError, InvalidArgumentError } from "commander";
import { root } from "#test/support";
import { count, counts, positive, someOf } from "../arguments.ts";
import { budgetsFor, measureBudgeted } from "./budgets.ts";
import { type Operation, operations, type Routing, routings } from "./clients.ts";
import { measureIdle } from "./idle.ts";
import { measureLone } from "./lone.ts";
import {
  type Counts,
  type Load,
  measureCounts,
  measureCpu,
  measureProfile,
  nameOf,
  withFullMeter,
} from "./measure.ts";
import { operationBudgetsFor } from "./operation-budgets.ts";
import { measureOperationCosts } from "./operations.ts";
import { measureRoundTrips } from "./round-trips.ts";
import { clientsPerNode, measureScale } from "./scale.ts";
import { scaleReport } from "./scale-report.ts";
import { loneTable, operationsTable, type PathRow, pathTable, roundTripsTable } from "./table.ts";

interface Settings {
  readonly shards: readonly number[];
  readonly clients: readonly number[];
  readonly only?: readonly Operation[];
  readonly nodes?: readonly number[];
  readonly routing: readonly Routing[];
  readonly rounds: number;
  readonly requests: number;
  readonly keys: number;
  readonly syncMs: number;
  readonly history: boolean;
  readonly lone: boolean;
  readonly idle: boolean;
  readonly operations: boolean;
  readonly roundTrips: boolean;
  readonly cpu: boolean;
  readonly profile: boolean;
  readonly writeBudgets: boolean;
}

function nodeCounts(text: string): readonly number[] {
  const nodes = counts(text);
  if (nodes.some((each) => each % 3 !== 0 || each > 102))
    throw new InvalidArgumentError("expected multiples of 3, up to 102");
  return nodes;
}

function parseSettings(argv: readonly string[]): Settings {
  return new Command("npm run bench:path --")
    .description("count what a request costs between the router and the engine, on nodes in one process")
    .option("--shards <N,…>", "one cluster for each count", counts, [1, 3, 16, 64, 1000])
    .option("--clients <N,…>", "clients, each with one request in flight", counts, [64, 256])
    .option("--only <OPERATIONS>", `any of ${operations.join(", ")}`, someOf(operations))
    .option("--lone", "count requests that arrive one at a time instead", false)
    .option("--idle", "count the work of each second without requests instead", false)
    .option("--operations", "count every operation of the client instead, on both layouts", false)
    .option("--round-trips", "count the round trips between nodes of calls that span shards instead", false)
    .option("--nodes <N,…>", "compare cluster sizes instead, such as 3,6,12,48", nodeCounts)
    .option("--routing <KINDS>", `with --nodes: any of ${routings.join(", ")}`, someOf(routings), routings)
    .option("--rounds <N>", "with --nodes: least number of measurements of each cell", count, 5)
    .option("--requests <N>", "requests per measurement, and per warm-up", count, 20_000)
    .option("--keys <N>", "keys, written beforehand and drawn uniformly", count, 10_000)
    .option("--sync-ms <N>", "duration of a disk sync, in virtual time", positive, 0.3)
    .option("--history", "keep key history", false)
    .option("--no-cpu", "skip the CPU measurement, which is faster")
    .option("--write-budgets", "only update the budgets that the tests enforce", false)
    .option("--profile", "print a CPU profile instead of the table", false)
    .exitOverride()
    .parse(argv, { from: "user" })
    .opts<Settings>();
}

/** Counts stabilize after few requests, and counting is slow. */
const countedMax = 5_000;

/** Writes into the source tree, where the test reads the budgets. This program itself runs from `dist/`. */
function writeBudgets(file: string, budgets: object): void {
  const path = join(root, "bench/path", file);
  writeFileSync(path, `${JSON.stringify(budgets, undefined, 2)}\n`);
  process.stdout.write(`written: ${path}\n`);
}

function runScale(settings: Settings, nodes: readonly number[]): void {
  const log = (line: string): void => void process.stderr.write(`${line}\n`);
  const { only = ["put", "get"], routing, rounds, syncMs } = settings;
  const result = measureScale({ nodes, operations: only, routings: routing, rounds, syncMs, log });
  const load = `${clientsPerNode} requests in flight per node, 16 shards per three nodes`;
  process.stdout.write(`\n${load}, median of at least ${rounds} rounds\n\n${scaleReport(result)}\n`);
}

function runLone({ syncMs }: Settings): void {
  const rows = new Map<string, Counts>();
  withFullMeter((meter) => measureLone(syncMs, meter, (name, counts) => rows.set(name, counts)));
  process.stdout.write(`\n${loneTable([...rows])}\n`);
}

function runIdle({ shards }: Settings): void {
  for (const count of shards)
    process.stdout.write(`${count} shards: ${JSON.stringify(measureIdle(count))}\n`);
}

async function runOperations(settings: Settings): Promise<void> {
  const costs = await measureOperationCosts();
  process.stdout.write(`\n${operationsTable(costs)}\n`);
  if (settings.writeBudgets) writeBudgets("operation-budgets.json", operationBudgetsFor(costs));
}

async function run(settings: Settings): Promise<void> {
  if (settings.operations) return await runOperations(settings);
  if (settings.roundTrips)
    return void process.stdout.write(`\n${roundTripsTable(await measureRoundTrips())}\n`);
  if (settings.writeBudgets) {
    writeBudgets("budgets.json", budgetsFor(measureBudgeted()));
    return await runOperations(settings);
  }
  if (settings.idle) return runIdle(settings);
  if (settings.lone) return runLone(settings);
  const { nodes, shards, only = operations, cpu, ...common } = settings;
  if (nodes !== undefined) return runScale(settings, nodes);
  const loads: readonly Load[] = shards.map((count) => ({ ...common, shards: count, operations: only }));
  if (settings.profile) {
    for (const load of loads) {
      measureProfile(load, (cell, report) => process.stdout.write(`${nameOf(cell)}\n${report}\n\n`));
    }
    return;
  }
  // Measure CPU before any counting, because the counters leave deoptimized code behind.
  const micros = new Map<string, number>();
  for (const load of cpu ? loads : []) {
    measureCpu(load, (cell, each) => {
      micros.set(nameOf(cell), each);
      process.stderr.write(`${nameOf(cell)}: ${each.toFixed(0)} µs\n`);
    });
  }
  const rows: PathRow[] = [];
  for (const load of loads) {
    const counted = { ...load, requests: Math.min(load.requests, countedMax) };
    withFullMeter((meter) =>
      measureCounts(counted, meter, (cell, counts) =>
        rows.push({ cell, counts, cpuMicros: micros.get(nameOf(cell)) }),
      ),
    );
  }
  process.stdout.write(`\n${pathTable(rows)}\n`);
}

try {
  await run(parseSettings(process.argv.slice(2)));
} catch (error) {
  if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error.exitCode;
}
