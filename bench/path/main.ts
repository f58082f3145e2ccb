/** `npm run bench:path`: deterministic counts of what a request costs between the router and the engine. @module */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command, CommanderError } from "commander";
import { root } from "#test/support";
import { count, counts, positive, someOf } from "../arguments.ts";
import { budgetsFor, measureBudgeted } from "./budgets.ts";
import { type Operation, operations } from "./clients.ts";
import { type Load, measureCounts, measureCpu, measureProfile, nameOf } from "./measure.ts";
import { type PathRow, pathTable } from "./table.ts";

interface Settings {
  readonly shards: readonly number[];
  readonly clients: readonly number[];
  readonly only: readonly Operation[];
  readonly requests: number;
  readonly keys: number;
  readonly syncMs: number;
  readonly cpu: boolean;
  readonly profile: boolean;
  readonly writeBudgets: boolean;
}

function parseSettings(argv: readonly string[]): Settings {
  return new Command("npm run bench:path --")
    .description(
      "count what a request costs between the router and the engine, on three nodes in one process",
    )
    .option("--shards <N,…>", "one cluster for each count", counts, [1, 3, 16, 64, 1000])
    .option("--clients <N,…>", "clients, each with one request in flight", counts, [64, 256])
    .option("--only <OPERATIONS>", `any of ${operations.join(", ")}`, someOf(operations), operations)
    .option("--requests <N>", "requests per measurement, and per warm-up", count, 20_000)
    .option("--keys <N>", "keys, written beforehand and drawn uniformly", count, 10_000)
    .option("--sync-ms <N>", "duration of a disk sync, in virtual time", positive, 0.3)
    .option("--no-cpu", "skip the CPU measurement, which is faster")
    .option("--write-budgets", "only update the budgets that `npm test` enforces", false)
    .option("--profile", "print a CPU profile instead of the table", false)
    .exitOverride()
    .parse(argv, { from: "user" })
    .opts<Settings>();
}

/** Counts stabilize after few requests, and counting is slow. */
const countedMax = 5_000;

/** Writes into the source tree, where the test reads the budgets. This program itself runs from `dist/`. */
function writeBudgets(): void {
  const path = join(root, "bench/path/budgets.json");
  writeFileSync(path, `${JSON.stringify(budgetsFor(measureBudgeted()), undefined, 2)}\n`);
  process.stdout.write(`written: ${path}\n`);
}

function run(settings: Settings): void {
  if (settings.writeBudgets) return writeBudgets();
  const { shards, only, cpu } = settings;
  const loads: readonly Load[] = shards.map((count) => ({ ...settings, shards: count, operations: only }));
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
    measureCounts(counted, (cell, counts) =>
      rows.push({ cell, counts, cpuMicros: micros.get(nameOf(cell)) }),
    );
  }
  process.stdout.write(`\n${pathTable(rows)}\n`);
}

try {
  run(parseSettings(process.argv.slice(2)));
} catch (error) {
  if (!(error instanceof CommanderError)) throw error;
  process.exitCode = error.exitCode;
}
