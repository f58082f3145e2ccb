/** Compares stores whose data is several times their caches, on the local disk and on a slow one. @module */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { formatNumber } from "../../report/table.ts";
import type { Run } from "../../run.ts";
import { type DiskName, diskDelays, type LargeWorkload } from "./cases.ts";
import { meter, type Turn, untilIdle } from "./meter.ts";
import { recordBytes, recordPrefix } from "./records.ts";
import { describeTurns, largeReport, type Row } from "./report.ts";
import { type Subject, startSubject } from "./subject.ts";
import type { TaskResult } from "./tasks.ts";

const loadTurns = 4;
/** The bystander makes few calls, so its turns are longer. */
const bystanderFactor = 2;
/** The wait for the compactions of a load, or for the deletion of key history. */
const backgroundWorkMsMax = 20_000;

/** The operations on all data, as arguments of `kvorum`. */
const commandLines = {
  backup: ["backup", "saved", "--keyspace", "default"],
  restore: ["restore", "saved", "--into", "copy"],
  delete: ["del", "--prefix", recordPrefix, "--yes"],
} as const;

/** Each command reports its number of keys in one of these fields. */
interface CommandResult {
  readonly keyspaces?: readonly { readonly keys: number }[];
  readonly restored?: number;
  readonly deleted?: number;
}

type CommandName = keyof typeof commandLines;
type CallWorkload = Exclude<LargeWorkload, CommandName>;

function isCommand(workload: LargeWorkload): workload is CommandName {
  return workload in commandLines;
}

export async function measureLarge(run: Run): Promise<string> {
  const stores = run.largeStores.filter((name) => name !== "baseline" || run.baseline !== undefined);
  if (stores.length === 0) throw new Error("--large-stores baseline needs --baseline DIR");
  if (run.largeWorkloads.includes("restore") && !run.largeWorkloads.includes("backup"))
    throw new Error("--large-workloads restore needs backup as well");
  const reports: string[] = [];
  for (const valueBytes of run.largeValueBytes) {
    const records = Math.ceil((run.largeDataMib * 2 ** 20) / recordBytes(valueBytes));
    const heading = `${formatNumber(records)} values of ${formatNumber(valueBytes)} bytes`;
    run.log(heading);
    const own = { ...run, directory: join(run.directory, `${valueBytes}`) };
    const subjects: Subject[] = [];
    for (const name of stores) subjects.push(await startSubject(own, name, { records, valueBytes }));
    const report = largeReport(heading, await measureDataSet(run, subjects, records));
    reports.push(report);
    if (reports.length < run.largeValueBytes.length) run.log(`${report}\n`);
    await run.scope.end();
    rmSync(own.directory, { recursive: true });
  }
  return reports.join("\n\n");
}

async function measureDataSet(
  run: Run,
  subjects: readonly Subject[],
  records: number,
): Promise<readonly Row[]> {
  const [firstDisk = "local"] = run.largeDisks;
  await prepare(subjects, false);
  const loading = { name: "load", disk: firstDisk, turns: loadTurns };
  const rows = [await compare(run, subjects, loading, (subject, turn) => load(subject, records, turn))];
  for (const name of run.largeWorkloads) {
    await prepare(subjects, name === "put-history" || name === "bystander");
    if (isCommand(name)) {
      const builds = subjects.filter(({ commands }) => commands !== undefined);
      const once = { name, disk: firstDisk, turns: 1 };
      rows.push(await compare(run, builds, once, (subject) => runCommand(subject, name, records)));
      continue;
    }
    // The first workload also has to warm the code that all calls share.
    const warmUpMs = 1000 * (rows.length === 1 ? run.largeWarmUpSeconds : run.warmUpSeconds);
    const forMs = 1000 * run.largeSeconds * (name === "bystander" ? bystanderFactor : 1);
    for (const disk of run.largeDisks) {
      // A node runs other code on a slow disk, and starts its reader threads.
      for (const subject of subjects) subject.disk.setDelays(diskDelays[disk]);
      await Promise.all(subjects.map((subject) => meter(subject, () => call(subject, name, warmUpMs))));
      const cell = { name, disk, turns: run.largeTurns };
      rows.push(await compare(run, subjects, cell, (subject) => call(subject, name, forMs)));
    }
  }
  return rows;
}

async function prepare(subjects: readonly Subject[], hasHistory: boolean): Promise<void> {
  for (const { disk } of subjects) disk.setDelays(diskDelays.local);
  await Promise.all(subjects.map((subject) => subject.prepare(hasHistory)));
  await Promise.all(subjects.map((subject) => untilIdle(subject, backgroundWorkMsMax)));
}

/** Gives the subjects their turns in alternating order, and logs the results. */
async function compare(
  { log }: Run,
  subjects: readonly Subject[],
  cell: { readonly name: string; readonly disk: DiskName; readonly turns: number },
  task: (subject: Subject, turn: number) => Promise<TaskResult>,
): Promise<Row> {
  for (const { disk } of subjects) disk.setDelays(diskDelays[cell.disk]);
  const turns = new Map(subjects.map(({ name }) => [name, [] as Turn[]]));
  for (let turn = 0; turn < cell.turns; turn++) {
    for (const subject of turn % 2 === 0 ? subjects : subjects.toReversed())
      turns.get(subject.name)?.push(await meter(subject, () => task(subject, turn)));
  }
  const title = `${cell.name}, ${cell.disk}`;
  for (const [name, own] of turns) log(`${title}, ${name}: ${describeTurns(own)}`);
  return { title, turns };
}

/** @throws Error if a batch fails, because the workloads need every record */
async function load({ name, application }: Subject, records: number, turn: number): Promise<TaskResult> {
  const boundary = (at: number): number => Math.floor((at * records) / loadTurns);
  const result = await application.run({ kind: "load", from: boundary(turn), to: boundary(turn + 1) });
  if (result.failures > 0) throw new Error(`${name}: the load failed: ${result.lastFailure}`);
  return result;
}

/** The bystander's result has the latency of its reads, and the rate of the rewritten records. */
async function call(subject: Subject, workload: CallWorkload, forMs: number): Promise<TaskResult> {
  const { application, bystander } = subject;
  if (workload === "put-history") return application.run({ kind: "put", forMs });
  if (workload !== "bystander") return application.run({ kind: workload, forMs });
  const [writes, reads] = await Promise.all([
    application.run({ kind: "rewrite", forMs }),
    bystander.run({ kind: "bystander", forMs }),
  ]);
  return {
    ...reads,
    calls: writes.calls,
    seconds: writes.seconds,
    failures: writes.failures + reads.failures,
    lastFailure: writes.lastFailure || reads.lastFailure,
  };
}

async function runCommand(subject: Subject, name: CommandName, records: number): Promise<TaskResult> {
  const startMs = performance.now();
  const result = await subject.commands?.json<CommandResult>(...commandLines[name], "--timeout", "1h");
  const calls = result?.restored ?? result?.deleted ?? result?.keyspaces?.[0]?.keys ?? 0;
  if (calls < records)
    throw new Error(`${subject.name}: ${name} of ${records} keys returned ${JSON.stringify(result)}`);
  return { calls, seconds: (performance.now() - startMs) / 1000, failures: 0, lastFailure: "" };
}
